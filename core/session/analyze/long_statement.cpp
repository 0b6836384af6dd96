#include "core/session/analyze/long_statement.hpp"

#include "core/runtime/loop/awaited_value.hpp"
#include "protocol/byte_reader.hpp"
#include "protocol/client_messages.hpp"
#include "protocol/message.hpp"

#include <exception>
#include <string>

namespace pgtorii::core {

namespace {

std::string_view find_long_statement(std::span<const std::byte> request)
{
    while (const auto header = protocol::peek_header(request)) {
        if (header->total() > request.size()) break;
        const auto body = request.subspan(protocol::frame_header::size, header->body_size());
        request = request.subspan(header->total());
        if (body.size() <= inline_analysis_bytes_max) continue;
        const auto text = protocol::as_text(body);
        if (header->type == 'Q') return text.substr(0, text.find('\0'));
        if (header->type != 'P') continue;
        if (const auto parse = protocol::read_parse(body)) return parse->query;
    }
    return {};
}

}  // namespace

void release_long_statement(session_state& session)
{
    auto& record = session.record;
    auto& work = session.work();
    const auto unnamed = record.prepared.find({});
    const auto runs_it = [&unnamed](const request_message& item) {
        return item.type == 'E' && item.statement && item.statement->id == unnamed->id;
    };
    if (!unnamed || unnamed->text.size() <= inline_analysis_bytes_max ||
        std::ranges::none_of(work.request.items, runs_it) ||
        prepared_statements::total_size() <=
            request_memory::statement_text_limit(*session.client.settings))
        return;
    record.prepared.remove(std::string{});
    record.last_unnamed = nullptr;
    work.request.items.clear();
    work.names.clear();
    work.judged = nullptr;
    work.pending.clear();
}

runtime::task<std::shared_ptr<const routing::analyzed_text>>
analyze_long_statement(client& client, std::size_t request_bytes)
{
    auto& home = client.home;
    const auto sql = find_long_statement(client.input.bytes().first(request_bytes));
    if (sql.empty()) co_return nullptr;
    // A copy, because the session may end before the side thread does.
    const auto text = std::make_shared<routing::analyzed_text>();
    text->sql = sql;
    runtime::awaited_value<routing::query_facts_ptr> facts{home.loop, client.events, event_login};
    const bool is_taken = home.services.analyses.run(
        [text, bounds = home.facts.bounds(), deliver = facts.deliver(),
         is_wanted = facts.is_wanted()] {
            try {
                if (is_wanted()) deliver(routing::analyze(text->sql, bounds));
            } catch (const std::exception&) {
                deliver(nullptr);
            }
        },
        std::to_string(home.loop.index()));
    if (is_taken)
        co_await client.wait_until([&] { return facts.is_there(); },
                                   {.ends_at = interruption::cancel});
    if (facts.is_there()) text->facts = facts.take();
    if (!text->facts) co_return nullptr;
    home.facts.borrow(text);
    co_return text;
}

}  // namespace pgtorii::core
