#include "core/login/lookup_connection.hpp"

#include "ha/client/login_io.hpp"
#include "ha/client/probe_io.hpp"
#include "ha/view/error.hpp"

#include <fmt/format.h>

#include <utility>

namespace pgtorii::core {

lookup_connection::lookup_connection(runtime::executor home, ha::check_login login,
                                     ha::node_view node)
    : node_(std::move(node)),
      connection_(std::make_shared<runtime::control_connection>(home)),
      client_(std::move(login))
{
    client_.verify(ha::identity_check{node_});
}

runtime::awaitable<bool> lookup_connection::connect(runtime::tls_context_ptr tls)
{
    tls_ = tls;
    const auto error =
        co_await ha::connect(*connection_, node_.addresses, node_.certificate_name(), tls,
                             node_.connect_timeout, clock::now() + answer_limit);
    if (error) failure_ = fmt::format("Server {}: {}", node_.id, error.message());
    co_return !error;
}

runtime::awaitable<bool> lookup_connection::exchange()
{
    const auto deadline = clock::now() + answer_limit;
    connection_->set_deadline(deadline);
    error_code error;
    if (std::exchange(has_begun_login_, true)) {
        error = co_await ha::converse(*connection_, client_);
    } else {
        const ha::login_target target{node_.addresses,       node_.hostname, node_.port, tls_,
                                      node_.connect_timeout, node_.ssl_name};
        error = co_await ha::complete_login(*connection_, client_, target, deadline);
    }
    connection_->set_deadline(clock::time_point::max());
    if (!error) error = client_.failure();
    if (!error) co_return true;
    const auto& refusal = client_.refusal();
    failure_ = fmt::format("Server {}: {}", node_.id, refusal.empty() ? error.message() : refusal);
    co_return false;
}

bool lookup_connection::is_rejected() const
{
    const auto& code = client_.login().sqlstate();
    return code.starts_with("28") || code.starts_with("3D") || code.starts_with("42") ||
           client_.login().failure() == ha::errc::password_missing;
}

void lookup_connection::close()
{
    ha::disconnect(*connection_);
}

bool lookup_connection::may_stay(const ha::cluster_view& view) const
{
    return view.is_current(node_.id, node_.generation) &&
           !view.nodes[static_cast<std::size_t>(node_.id)].is_closed;
}

}  // namespace pgtorii::core
