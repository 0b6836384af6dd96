#include "ha/client/sql_connection_io.hpp"

#include "ha/client/login_io.hpp"
#include "ha/view/error.hpp"

#include <array>

namespace pgtorii::ha {

error_code single_row_query::on_row(std::span<const std::byte> body)
{
    std::array<reply_column, 5> columns;
    if (const auto failure = read_columns(body, columns)) return failure;
    row_.clear();
    for (const auto& each : columns) row_.emplace_back(each.text);
    return {};
}

sql_connection::sql_connection(runtime::executor home, node_config node,
                               runtime::tls_context_ptr tls, std::chrono::milliseconds limit)
    : home_(home),
      node_(std::move(node)),
      tls_(std::move(tls)),
      deadline_(clock::now() + limit),
      connection_(std::make_shared<runtime::control_connection>(home)),
      query_(node_.login)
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
    co_return co_await connect_and_log_in(*connection_, query_, target, deadline_);
}

runtime::awaitable<std::string> sql_connection::ask(std::string sql)
{
    if (!std::exchange(has_tried_login_, true)) failure_ = co_await log_in();
    if (!failure_) failure_ = query_.failure();
    if (!failure_) {
        query_.ask(sql);
        failure_ = co_await converse(*connection_, query_);
        if (!failure_) failure_ = query_.failure();
    }
    if (connection_->is_late()) failure_ = errc::check_late;
    cause_ = !query_.refusal().empty() ? query_.refusal() : failure_ ? failure_.message() : "";
    const bool has_answer = cause_.empty() && !query_.row().empty();
    co_return has_answer ? query_.row().front() : std::string{};
}

}  // namespace pgtorii::ha
