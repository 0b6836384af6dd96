#include "ha/client/server_talk.hpp"

#include "core/base/always_assert.hpp"
#include "ha/view/error.hpp"

#include <utility>

namespace pgtorii::ha {

server_talk::server_talk(check_login login, idle_input while_idle)
    : while_idle_(while_idle),
      login_(std::move(login), output_)
{
}

protocol::message_buffer& server_talk::begin_question()
{
    always_assert(state_ == state::idle);
    state_ = state::asking;
    refusal_.clear();
    return output_;
}

void server_talk::skip_login()
{
    output_.wipe();
    state_ = state::idle;
}

void server_talk::on_sent()
{
    if (state_ == state::asking) retry_.on_question(output_.bytes());
    output_.wipe();
}

void server_talk::on_bytes(std::span<const std::byte> bytes)
{
    if (!is_reading()) return;
    const auto failure = frames_.feed(bytes, [this](char type, std::span<const std::byte> body) {
        return on_message(type, body);
    });
    if (failure) fail(failure);
}

void server_talk::on_end()
{
    if (is_reading()) fail(errc::connection_lost);
}

void server_talk::fail(error_code why)
{
    failure_ = why;
    state_ = state::failed;
    on_refusal();
}

bool server_talk::on_message(char type, std::span<const std::byte> body)
{
    if (identity_.is_running())
        on_identity_message(type);
    else if (state_ == state::logging_in)
        on_login_step(login_.on_message(type, body));
    else if (!retry_.takes(type, body, output_))
        on_answer_message(type, body);
    return is_reading();
}

void server_talk::restart_login(std::string_view password, bool is_private)
{
    login_.restart(password, is_private);
    frames_ = {};
    state_ = state::logging_in;
}

void server_talk::give_up_login(const std::string& command_failure)
{
    if (!command_failure.empty()) login_.note_command_failure(command_failure);
    finish_login(server_login::outcome::refused);
}

void server_talk::on_login_step(server_login::outcome reached)
{
    // Derived classes see only the last attempt.
    if (login_.needs_other_password())
        state_ = state::failed;
    else
        finish_login(reached);
}

void server_talk::finish_login(server_login::outcome reached)
{
    switch (reached) {
    case server_login::outcome::pending: return;
    case server_login::outcome::ready: return continue_verification();
    case server_login::outcome::refused:
    case server_login::outcome::failed:
        refusal_ = login_.message();
        fail(login_.failure());
        break;
    }
    on_login_end(reached);
}

void server_talk::continue_verification()
{
    if (const auto sql = identity_.next_query()) {
        output_.query(*sql);
    } else if (const auto failure = identity_.failure()) {
        fail(failure);
        on_login_end(server_login::outcome::failed);
    } else {
        state_ = state::idle;
        on_login_end(server_login::outcome::ready);
    }
}

void server_talk::on_identity_message(char type)
{
    if (type == 'D') identity_.on_row();
    if (type == 'E') identity_.on_error();
    if (type == 'Z') continue_verification();
}

void server_talk::on_answer_message(char type, std::span<const std::byte> body)
{
    const bool is_asking = state_ == state::asking;
    switch (type) {
    case 'N':
    case 'A':
    case 'S': return;
    case 'E': {
        const auto fields = protocol::read_error(body);
        refusal_ = fields.message.value_or(std::string_view{});
        // Out of turn it can only be a goodbye.
        if (!is_asking || fields.is_fatal()) return fail(errc::server_refused);
        on_refusal();
        return;
    }
    case '1':
    case '2':
    case 'T':
    case 'C':
        if (is_asking) return;
        break;
    case 'D':
        if (!is_asking) break;
        if (const auto failure = on_row(body)) fail(failure);
        return;
    case 'Z':
        if (!is_asking) break;
        state_ = state::idle;
        return;
    default: break;
    }
    fail(errc::reply_unexpected);
}

}  // namespace pgtorii::ha
