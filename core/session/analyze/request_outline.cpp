#include "core/session/analyze/request_outline.hpp"

#include "core/session/analyze/long_statement.hpp"
#include "core/session/analyze/named_statements.hpp"
#include "protocol/byte_reader.hpp"
#include "protocol/client_messages.hpp"

#include <string>

namespace pgtorii::core {

request_outline::entry request_outline::analyze(std::string_view sql) const
{
    if (sql.size() > inline_analysis_bytes_max)
        return {.facts = client_.home.facts.find_borrowed(sql), .long_text = sql};
    return {client_.home.facts.find_or_analyze(sql, client_.text_rules)};
}

request_outline::entry request_outline::statement_named(std::string_view name) const
{
    if (const auto parsed = statements_.find(name); parsed != statements_.end())
        return parsed->second;
    const auto known = record_.prepared.find(std::string{name});
    return {known ? facts_run_by(*known) : nullptr};
}

std::optional<request_outline::entry> request_outline::next()
{
    while (!has_ended_) {
        const auto message = protocol::whole_message(messages_.subspan(offset_));
        if (!message) break;
        offset_ += message->whole.size();
        has_ended_ = message->type == 'S' || message->type == 'Q' || message->type == 'F';
        switch (message->type) {
        case 'F': return entry{};
        case 'Q': {
            const auto text = protocol::as_text(message->body);
            return analyze(text.substr(0, text.find('\0')));
        }
        case 'P': {
            const auto parse = protocol::read_parse(message->body);
            auto found = parse ? analyze(parse->query) : entry{};
            if (parse) statements_[significant_part(parse->statement)] = found;
            found.is_executed = false;
            return found;
        }
        case 'B': {
            const auto bind = protocol::read_bind_names(message->body);
            auto found = bind ? statement_named(significant_part(bind->statement)) : entry{};
            if (bind) portals_[significant_part(bind->portal)] = found;
            found.is_executed = false;
            return found;
        }
        case 'E': {
            const auto execute = protocol::read_execute(message->body);
            return execute ? portals_[significant_part(execute->portal)] : entry{};
        }
        default: break;
        }
    }
    return std::nullopt;
}

std::optional<request_outline::entry> request_outline::next_executed()
{
    auto found = next();
    while (found && !found->is_executed) found = next();
    return found;
}

std::span<const std::byte> skip_closes(std::span<const std::byte> messages)
{
    while (const auto message = protocol::whole_message(messages)) {
        if (message->type != 'C') break;
        messages = messages.subspan(message->whole.size());
    }
    return messages;
}

bool is_close_before_query(std::span<const std::byte> messages, const request_framing& framing)
{
    if (framing.has_end || framing.bytes == 0) return false;
    const auto rest = skip_closes(messages);
    const auto next = protocol::peek_header(rest);
    return messages.size() - rest.size() == framing.bytes && next && next->type == 'Q';
}

}  // namespace pgtorii::core
