#include "ha/client/sql_connection_io.hpp"

#include "ha/client/login_io.hpp"
#include "ha/view/error.hpp"

#include <utility>

namespace pgtorii::ha {

sql_connection::sql_connection(runtime::executor home, node_config node,
                               runtime::tls_context_ptr tls, std::chrono::milliseconds limit)
    : home_(home),
      node_(std::move(node)),
      tls_(std::move(tls)),
      deadline_(clock::now() + limit),
      connection_(std::make_shared<runtime::control_connection>(home)),
      client_(node_.login)
{
}

sql_connection::~sql_connection()
{
    disconnect(*connection_);
}

runtime::awaitable<error_code> sql_connection::log_in()
{
    const auto resolver = address_source::shared(home_, node_.hostname, node_.port);
    const auto addresses = co_await resolver->resolve(deadline_);
    if (!addresses) co_return addresses.error();
    const login_target target{*addresses, node_.hostname,        node_.port,
                              tls_,       node_.connect_timeout, node_.ssl_name,
                              preamble_};
    co_return co_await connect_and_log_in(*connection_, client_, target, deadline_);
}

runtime::awaitable<std::string> sql_connection::ask(std::string sql)
{
    if (!std::exchange(has_tried_login_, true)) failure_ = co_await log_in();
    if (!failure_) failure_ = client_.failure();
    if (!failure_) {
        client_.query(sql);
        failure_ = co_await converse(*connection_, client_);
        if (!failure_) failure_ = client_.failure();
    }
    if (connection_->is_late()) failure_ = errc::check_late;
    cause_ = !client_.refusal().empty() ? client_.refusal() : failure_ ? failure_.message() : "";
    co_return std::string{row()[0].text};
}

const sql_reply& sql_connection::reply() const
{
    static const sql_reply none;
    return failure_ || client_.replies().empty() ? none : client_.reply();
}

}  // namespace pgtorii::ha
