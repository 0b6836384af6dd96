#include "core/session/failure/dependent_requests.hpp"

#include "core/runtime/loop/descriptor.hpp"
#include "core/session/analyze/long_statement.hpp"
#include "protocol/byte_reader.hpp"
#include "protocol/client_messages.hpp"
#include "protocol/message.hpp"

#include <algorithm>

namespace pgtorii::core {

namespace {

/// Returns the analysis of the SQL that a message carries or binds, or null.
routing::query_facts_ptr facts_of_message(const client& client, const session_record& record,
                                          char type, std::span<const std::byte> body)
{
    auto& cache = client.home.facts;
    if (type == 'Q') {
        const auto text = protocol::as_text(body);
        return cache.find_or_analyze(text.substr(0, text.find('\0')), client.text_rules);
    }
    if (type == 'P') {
        const auto parse = protocol::read_parse(body);
        return parse ? cache.find_or_analyze(parse->query, client.text_rules) : nullptr;
    }
    if (type != 'B') return nullptr;
    const auto bind = protocol::read_bind_names(body);
    if (!bind) return nullptr;
    const auto known = record.prepared.find(std::string{significant_part(bind->statement)});
    return known ? known->facts : nullptr;
}

bool changes_session(const routing::statement_facts& statement)
{
    using enum routing::setting_change;
    return (statement.change != none && statement.change != set_local) ||
           statement.calls_set_config || statement.takes_advisory_lock || statement.creates_temp;
}

/// Returns true if the first request in `rest` may leave a transaction block open or change the
/// session's state, and more input has arrived after it.
bool has_dependent_requests(const client& client, const session_record& record,
                            std::span<const std::byte> rest)
{
    bool is_open = false;
    bool leaves_state = false;
    bool has_parse = false;  // a Parse may replace the recorded statement that a Bind names
    while (const auto message = protocol::whole_message(rest)) {
        const auto body = message->whole.subspan(protocol::frame_header::size);
        rest = rest.subspan(message->whole.size());
        has_parse |= message->type == 'P';
        if (message->type != 'B' && body.size() > inline_analysis_bytes_max) {
            leaves_state = true;
        } else if (const auto facts = facts_of_message(client, record, message->type, body)) {
            leaves_state |=
                !facts->is_parsed || std::ranges::any_of(facts->statements, changes_session);
            for (const auto& each : facts->statements) {
                if (each.kind == routing::statement_kind::begin)
                    is_open = true;
                else if (routing::begins_or_ends(each) && !each.chain && !has_parse)
                    is_open = false;
            }
        }
        if (message->type == 'Q' || message->type == 'S')
            return (is_open || leaves_state) &&
                   (!rest.empty() || runtime::has_input(client.socket.fd()));
    }
    return false;
}

}  // namespace

bool ends_after_refusal(client& client, const session_record& record,
                        std::span<const std::byte> requests)
{
    if (!has_dependent_requests(client, record, requests)) return false;
    client.send_fatal(
        {.sqlstate = "08006",
         .message =
             "terminating connection because pipelined requests depend on one that has failed",
         .detail = "None of them has taken effect."});
    return true;
}

}  // namespace pgtorii::core
