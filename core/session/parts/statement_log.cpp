#include "core/session/parts/statement_log.hpp"

#include "core/runtime/log/log_text.hpp"
#include "protocol/message.hpp"

#include <algorithm>

namespace pgtorii::core {

void log_replies(client& client, const session_work& work, server_link& link,
                 std::span<const std::byte> bytes)
{
    const auto verbosity = client.settings->log_backend_messages;
    if (verbosity == config::message_detail::none || work.internal.is_reading()) return;
    const auto name_of = [](char type) {
        return protocol::name_of(protocol::direction::from_server, type);
    };
    while (const auto header = protocol::peek_header(bytes)) {
        bytes = bytes.subspan(std::min(header->total(), bytes.size()));
        if (verbosity == config::message_detail::terse) {
            auto& repeats = link.logged_replies;
            if (repeats.try_extend(header->type)) continue;
            if (repeats.repeat_count() > 0) {
                client.log_requested(
                    fmt::format("last {} message from backend {} repeated {} times",
                                name_of(repeats.type()), link.node(), repeats.repeat_count()));
            }
            repeats.begin(header->type);
        }
        client.log_requested(
            fmt::format("{} message from backend {}", name_of(header->type), link.node()));
    }
}

void write_node_statement(client& client, const session_work& work, const server_link& link,
                          std::string_view prefix, std::string_view text)
{
    std::string beginning;
    if (std::cmp_greater(text.size(), client.settings->analyze_bytes_max))
        text = beginning = prefix.empty() ? "(statement longer than analyze_bytes_max)"
                                          : runtime::log::beginning_of(text);
    if (client.settings->log_per_node_statement) {
        client.log_requested(fmt::format("DB node id: {} backend pid: {} statement: {}{}",
                                         link.node(), link.backend_pid, prefix, text),
                             fmt::format("route: {}", routing::text_of(work.request.reason)));
    }
    if (client.settings->notice_per_node_statement) {
        const auto message =
            fmt::format("DB node id: {} statement: {}{}", link.node(), prefix, text);
        client.log(config::message_level::notice, {.message = message, .is_asked_for = true});
    }
}

}  // namespace pgtorii::core
