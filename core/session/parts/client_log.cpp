#include "core/runtime/log/log.hpp"

#include "core/runtime/log/log_text.hpp"
#include "core/session/parts/client.hpp"
#include "protocol/byte_reader.hpp"
#include "protocol/client_messages.hpp"
#include "protocol/message.hpp"

#include <fmt/format.h>

#include <utility>

// Writes a client's log lines, and sends them as notices. Scripts depend on their wording.

namespace pgtorii::core {

namespace {

/// Limits the notices buffered for one client. Further notices are dropped.
constexpr std::size_t held_bytes_max = 64 * 1024;

/// Returns the string up to its zero byte, or all of `bytes` if the string is incomplete.
std::string_view text_at(std::span<const std::byte> bytes)
{
    const std::string_view all{reinterpret_cast<const char*>(bytes.data()), bytes.size()};
    return all.substr(0, all.find('\0'));
}

std::string text_of_query(std::span<const std::byte> body, bool is_whole)
{
    return is_whole ? std::string{text_at(body)} : runtime::log::beginning_of(text_at(body));
}

}  // namespace

void client::log(config::message_level level, std::string_view message, std::string_view detail,
                 std::source_location where)
{
    log(level, {.message = message, .detail = detail}, where);
}

void client::log_requested(std::string_view message, std::string_view detail,
                           std::source_location where)
{
    log(config::message_level::log, {.message = message, .detail = detail, .is_asked_for = true},
        where);
}

void client::write_log(config::message_level level, const runtime::log::entry& entry,
                       std::source_location where) const
{
    const runtime::log::origin from{.application = application_name(),
                                    .process_kind = "CHILD",
                                    .user = login_user(),
                                    .database = login_database(),
                                    .session = pid,
                                    .remote_host = peer_name(),
                                    .remote_port = peer_port};
    runtime::log::write(level, from, entry, *settings, where);
}

void client::log(config::message_level level, const runtime::log::entry& entry,
                 std::source_location where)
{
    write_log(level, entry, where);
    if (!wants_notice(level)) return;
    const auto code = level < config::message_level::warning
                          ? protocol::sqlstate::successful_completion
                          : protocol::sqlstate::warning;
    notify(level, {.sqlstate = std::string{code},
                   .message = std::string{entry.message},
                   .detail = std::string{entry.detail}});
}

/// Returns true if pgtorii may send the client a notice of this level now.
bool client::wants_notice(config::message_level level) const
{
    // Errors reach the client as ErrorResponse, not as notices.
    const bool is_wanted = level < config::message_level::error &&
                           config::is_sent_to_client(level, settings->client_min_messages);
    // Clients expect no notices during login, and a replication stream is forwarded without being
    // parsed.
    return is_wanted && is_served && !is_over() && !has_sent_fatal;
}

void client::notify(config::message_level level, protocol::pg_error notice)
{
    if (!wants_notice(level)) return;
    notice.severity = runtime::log::severity_word(level);
    protocol::message_buffer out;
    if (!is_mid_message || !held_notices_ || held_notices_->size() < held_bytes_max)
        send_between_messages(out.notice_response(notice).bytes());
}

void client::send_between_messages(std::span<const std::byte> messages)
{
    if (!is_mid_message) return send(messages);
    if (!held_notices_) held_notices_ = std::make_unique<std::string>();
    *held_notices_ += protocol::as_text(messages);
}

void client::release_notices()
{
    if (is_mid_message || !held_notices_) return;
    const auto held = std::move(held_notices_);
    send(std::as_bytes(std::span{*held}));
}

/// Logs messages for log_client_messages and log_statement. The last message is incomplete if it is
/// too long to buffer.
void client::log_messages(std::span<const std::byte> bytes)
{
    while (const auto header = protocol::peek_header(bytes)) {
        const auto available = std::min(header->total(), bytes.size());
        const auto body = bytes.first(available).subspan(protocol::frame_header::size);
        const bool is_whole = available == header->total() &&
                              std::cmp_less_equal(available, settings->analyze_bytes_max + 6);
        if (settings->log_client_messages) log_message(header->type, body, is_whole);
        if (settings->log_statement && header->type == 'Q')
            log_statement(text_of_query(body, is_whole));
        bytes = bytes.subspan(available);
    }
}

void client::log_statement(std::string_view sql)
{
    const bool is_long = std::cmp_greater(sql.size(), settings->analyze_bytes_max);
    const auto beginning = is_long ? runtime::log::beginning_of(sql) : std::string{};
    log_requested(fmt::format("statement: {}", is_long ? std::string_view{beginning} : sql));
}

void client::log_message(char type, std::span<const std::byte> body, bool is_whole)
{
    std::string detail;
    const auto named = [](char kind, std::string_view name) {
        return kind == 'P' ? fmt::format("portal: \"{}\"", name)
                           : fmt::format("statement: \"{}\"", name);
    };
    switch (type) {
    case 'Q': detail = fmt::format("query: \"{}\"", text_of_query(body, is_whole)); break;
    case 'P':
        if (const auto name = text_at(body); name.size() < body.size()) {
            detail = fmt::format("statement: \"{}\", query: \"{}\"", name,
                                 text_of_query(body.subspan(name.size() + 1), is_whole));
        }
        break;
    case 'B':
        if (const auto bind = protocol::read_bind_names(body)) {
            detail =
                fmt::format("portal: \"{}\", statement: \"{}\"", bind->portal, bind->statement);
        }
        break;
    case 'D':
        if (const auto each = protocol::read_describe(body)) detail = named(each->kind, each->name);
        break;
    case 'C':
        if (const auto each = protocol::read_close(body)) detail = named(each->kind, each->name);
        break;
    case 'E':
        if (const auto execute = protocol::read_execute(body)) detail = named('P', execute->portal);
        break;
    case 'F':
        if (const auto call = protocol::read_function_call(body))
            detail = fmt::format("oid: \"{}\"", call->function_oid);
        break;
    case 'c':
    case 'f': log_copy_data(); break;
    default: break;
    }
    log_requested(fmt::format("{} message from frontend.",
                              protocol::name_of(protocol::direction::from_client, type)),
                  detail);
}

/// Logs the number of CopyData messages at the end of a COPY.
void client::log_copy_data()
{
    const auto count = std::exchange(copy_data_count, 0);
    if (count == 0) return;
    log_requested("CopyData message from frontend.", fmt::format("count: {}", count));
}

}  // namespace pgtorii::core
