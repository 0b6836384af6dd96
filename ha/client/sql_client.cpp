#include "ha/client/sql_client.hpp"

#include "core/base/always_assert.hpp"
#include "ha/client/server_fault.hpp"
#include "ha/view/error.hpp"
#include "protocol/byte_reader.hpp"

#include <utility>

namespace pgtorii::ha {

sql_client::sql_client(check_login login, std::size_t reply_bytes_max)
    : reply_bytes_max_(reply_bytes_max),
      login_(std::move(login), output_)
{
}

void sql_client::query(std::string_view sql)
{
    if (begin_request()) output_.query(sql);
}

void sql_client::execute(std::initializer_list<sql_statement> statements)
{
    if (!begin_request()) return;
    for (const auto& each : statements) {
        if (each.name.empty() || (!is_prepared(each.name) && prepared_.emplace(each.name).second))
            output_.parse(each.name, each.text);
        output_.bind({}, each.name, each.parameters).execute({});
    }
    output_.sync();
}

/// Returns false if nothing can be sent.
bool sql_client::begin_request()
{
    always_assert(is_done() || (state_ == state::asking && !output_.is_empty()));
    if (is_done()) replies_.clear();
    replies_.emplace_back();
    if (state_ == state::idle) {
        state_ = state::asking;
        error_.reset();
        required_request_.reset();
        complete_count_ = reply_bytes_ = row_count_ = 0;
    }
    return state_ == state::asking;
}

void sql_client::skip_login()
{
    output_.wipe();
    state_ = state::idle;
    login_outcome_ = server_login::outcome::ready;
}

void sql_client::on_sent()
{
    if (state_ == state::asking) retry_.on_question(output_.bytes());
    output_.wipe();
}

void sql_client::on_bytes(std::span<const std::byte> bytes)
{
    if (state_ == state::failed) return;
    if (state_ != state::idle) reply_bytes_ += bytes.size();
    if (reply_bytes_ > reply_bytes_max_) return fail(errc::reply_too_big);
    const auto failure = frames_.feed(bytes, [this](char type, std::span<const std::byte> body) {
        on_message(type, body);
        return state_ != state::failed;
    });
    if (failure) fail(failure);
}

void sql_client::on_end()
{
    if (state_ != state::failed) fail(errc::connection_lost);
}

void sql_client::fail(error_code why)
{
    failure_ = why;
    state_ = state::failed;
}

void sql_client::on_message(char type, std::span<const std::byte> body)
{
    if (identity_.is_running()) return on_identity_message(type);
    if (state_ == state::logging_in) return on_login_step(login_.on_message(type, body));
    if (retry_.takes(type, body, output_) || type == 'N' || type == 'A') return;
    if (type == 'E') return on_error(body);
    if (type == 'S') {
        if (login_.on_message(type, body) == server_login::outcome::failed) fail(login_.failure());
        return;
    }
    if (state_ != state::asking) return fail(errc::reply_unexpected);
    if (const auto failure = on_reply_message(type, body)) fail(failure);
}

void sql_client::restart_login(std::string_view password, bool is_private)
{
    login_.restart(password, is_private);
    frames_ = {};
    state_ = state::logging_in;
}

void sql_client::give_up_login(const std::string& command_failure)
{
    if (!command_failure.empty()) login_.note_command_failure(command_failure);
    finish_login(server_login::outcome::refused);
}

void sql_client::on_login_step(server_login::outcome reached)
{
    // Only the last attempt has an outcome.
    if (login_.needs_other_password())
        state_ = state::failed;
    else
        finish_login(reached);
}

void sql_client::finish_login(server_login::outcome reached)
{
    if (reached == server_login::outcome::pending) return;
    if (reached == server_login::outcome::ready) return continue_verification();
    fail(login_.failure());
    login_outcome_ = reached;
}

void sql_client::continue_verification()
{
    if (const auto sql = identity_.next_query()) {
        output_.query(*sql);
    } else if (const auto failure = identity_.failure()) {
        fail(failure);
        login_outcome_ = server_login::outcome::failed;
    } else {
        state_ = state::idle;
        login_outcome_ = server_login::outcome::ready;
    }
}

void sql_client::on_identity_message(char type)
{
    if (type == 'D') identity_.on_row();
    if (type == 'E') identity_.on_error();
    if (type == 'Z') continue_verification();
}

void sql_client::on_error(std::span<const std::byte> body)
{
    const auto fields = protocol::read_error(body);
    // Without a request, an error can only announce the end of the connection.
    error_ = {.sqlstate = std::string{fields.sqlstate.value_or("")},
              .message = std::string{fields.message.value_or("")},
              .is_fatal = fields.is_fatal() || state_ != state::asking,
              .is_server_fault = is_server_fault(fields)};
    if (state_ == state::asking) replies_[complete_count_].error = error_;
    if (error_->is_fatal || required_request_ == complete_count_) fail(errc::server_refused);
}

error_code sql_client::on_reply_message(char type, std::span<const std::byte> body)
{
    switch (type) {
    case '1':
    case '2':
    case 'I': return {};
    case 'T': return on_description(body);
    case 'D': return on_row(body);
    case 'C': is_in_result_ = false; return {};
    case 'Z':
        is_in_result_ = false;
        replies_[complete_count_++].is_complete = true;
        if (complete_count_ == replies_.size()) state_ = state::idle;
        return {};
    default: return errc::reply_unexpected;
    }
}

error_code sql_client::on_description(std::span<const std::byte> body)
{
    constexpr std::size_t attribute_bytes = 18;  // the fields after each column name
    auto& columns = replies_[complete_count_].results.emplace_back().columns;
    is_in_result_ = true;
    protocol::byte_reader reader(body);
    const std::size_t count = reader.uint16();
    if (count > body.size() / attribute_bytes) return errc::reply_malformed;
    while (columns.size() < count) {
        columns.emplace_back(reader.string());
        static_cast<void>(reader.take(attribute_bytes));
    }
    if (reader.finish()) return errc::reply_malformed;
    return {};
}

error_code sql_client::on_row(std::span<const std::byte> body)
{
    if (++row_count_ > row_count_max) return errc::reply_too_big;
    auto row = sql_row::parse(body);
    if (!row) return row.error();
    auto& results = replies_[complete_count_].results;
    if (!std::exchange(is_in_result_, true)) results.emplace_back();
    results.back().rows.push_back(std::move(*row));
    return {};
}

}  // namespace pgtorii::ha
