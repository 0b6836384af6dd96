#include "core/session/failure/refused_begin.hpp"

#include "protocol/byte_reader.hpp"
#include "protocol/client_messages.hpp"
#include "protocol/message.hpp"

namespace pgtorii::core {

namespace {

/// Returns the facts of the text that a message carries or binds, or null.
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

}  // namespace

bool begins_pipelined_block(const client& client, const session_record& record)
{
    bool is_open = false;
    bool has_parse = false;  // it may replace the statement that a Bind finds in the record
    auto rest = client.unread();
    while (const auto header = protocol::peek_header(rest)) {
        if (header->total() < protocol::frame_header::size || header->total() >= rest.size()) break;
        const auto body = rest.subspan(protocol::frame_header::size, header->body_size());
        rest = rest.subspan(header->total());
        has_parse |= header->type == 'P';
        if (const auto facts = facts_of_message(client, record, header->type, body)) {
            for (const auto& each : facts->statements) {
                if (each.kind == routing::statement_kind::begin)
                    is_open = true;
                else if (routing::begins_or_ends(each) && !each.chain && !has_parse)
                    is_open = false;
            }
        }
        if (header->type == 'Q' || header->type == 'S') return is_open;
    }
    return false;
}

}  // namespace pgtorii::core
