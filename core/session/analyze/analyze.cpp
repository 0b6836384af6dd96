#include "core/session/analyze/analyze.hpp"

#include "core/base/ascii.hpp"
#include "core/runtime/loop/awaited_value.hpp"
#include "core/session/analyze/extended_messages.hpp"
#include "core/session/analyze/named_statements.hpp"
#include "protocol/byte_reader.hpp"
#include "protocol/client_messages.hpp"
#include "protocol/message.hpp"
#include "routing/sql/lexer.hpp"

#include <algorithm>
#include <exception>
#include <string>
#include <utility>

namespace pgtorii::core {

namespace {

/// Returns the session's prepared statement of this name. Returns null if there is none, if PREPARE
/// created it, if its text is truncated, or if a server would parse it again.
prepared_ptr known_statement(const session_record& record, std::string_view name)
{
    auto known = record.prepared.find(std::string{significant_part(name)});
    const bool is_reusable = known && !known->is_sql && !known->is_cut &&
                             !known->is_read_anew(record.settings.search_path_now());
    return is_reusable ? std::move(known) : nullptr;
}

/// Matches messages against the sequence [Parse] Bind [Describe] Execute.
class single_statement_matcher {
public:
    explicit single_statement_matcher(bool accepts_any_text) : accepts_any_text_(accepts_any_text)
    {
    }

    const prepared_ptr& statement() const { return statement_; }
    bool has_executed() const { return last_ == 'E'; }

    /// Returns false if the message does not fit the sequence.
    bool take(const client& client, session_record& record, const checkout& checkout, char type,
              std::span<const std::byte> body)
    {
        const char before = std::exchange(last_, type);
        switch (type) {
        case 'P': return before == 0 && match_parse(client, record, checkout, body);
        case 'B': return (before == 0 || before == 'P') && match_bind(record, body);
        case 'D': return before == 'B' && describes_unnamed_portal(protocol::read_describe(body));
        case 'E': return (before == 'B' || before == 'D') && fetches_all_rows(body);
        default: return false;
        }
    }

private:
    bool match_parse(const client& client, session_record& record, const checkout& checkout,
                     std::span<const std::byte> body)
    {
        const auto parse = protocol::read_parse(body);
        if (!parse || !parse->statement.empty()) return false;
        statement_ = statement_of(client, record, checkout, *parse);
        return statement_->facts->is_self_contained || accepts_any_text_;
    }

    bool match_bind(const session_record& record, std::span<const std::byte> body)
    {
        const auto bind = protocol::read_bind_names(body);
        if (!bind || !bind->portal.empty()) return false;
        if (statement_) return bind->statement.empty();
        statement_ = known_statement(record, bind->statement);
        note_bind_formats(statement_, *bind, body);
        return statement_ && statement_->facts &&
               (statement_->facts->is_self_contained || accepts_any_text_);
    }

    static bool describes_unnamed_portal(const result<protocol::named_object>& described)
    {
        return described && described->kind == 'P' && described->name.empty();
    }

    static bool fetches_all_rows(std::span<const std::byte> body)
    {
        const auto execute = protocol::read_execute(body);
        return execute && execute->portal.empty() && execute->row_count_max == 0;
    }

    prepared_ptr statement_;
    char last_ = 0;
    bool accepts_any_text_;
};

/// Decodes a single-statement request. Returns false if the request has another form.
bool read_single_statement(session_state& session, std::size_t length,
                           bool accepts_any_text = false)
{
    auto& items = session.work().request.items;
    const auto bytes = session.client.input.bytes().first(length);
    single_statement_matcher matcher{accepts_any_text};
    prepared_ptr bound;
    for (std::size_t at = 0; at < length;) {
        const auto header = *protocol::peek_header(bytes.subspan(at));
        const auto total = header.total();
        const bool is_end = header.type == 'S' && matcher.has_executed() && at + total == length;
        const auto body = bytes.subspan(at + protocol::frame_header::size, header.body_size());
        if (!is_end &&
            !matcher.take(session.client, session.record, session.checkout, header.type, body))
            return false;
        auto& item = items.emplace_back();
        item.type = header.type;
        item.offset = static_cast<std::uint32_t>(at);
        item.total = static_cast<std::uint32_t>(total);
        item.names_portal = header.type != 'P' && !is_end;
        if (!is_end) item.statement = bound ? bound : matcher.statement();
        if (header.type == 'B' && item.facts()->first().calls_set_config) {
            bound = bind_settings(session, *item.statement, body);
            item.make_extra().bound = bound;
        }
        at += total;
    }
    return !items.empty() && items.back().type == 'S';
}

analyzed_request analyze_query(session_state& session, const request_framing& framing)
{
    const auto& client = session.client;
    auto& record = session.record;
    auto& work = session.work();
    if (!framing.is_whole) {
        work.request.facts = client.worker.unreadable_facts;
        return {analyzed_request::kind::long_query};
    }
    work.needed_statements.clear();
    work.names.clear();
    work.request.has_end = true;
    const auto sql = *whole_query_text(client.unread());
    const auto& facts = *analyze(client, work, sql);
    if (!facts.is_plain_read) {
        for (const auto& each : facts.statements)
            require_named_statements(client, record, work, each);
        if (facts.runs_hidden_code) require_sql_prepared_statements(record, work);
        if (facts.uses_process_ids) session.ids().look_up_for_query(sql);
    }
    return {analyzed_request::kind::query, sql};
}

analyzed_request analyze_extended(session_state& session, const request_framing& framing)
{
    auto& work = session.work();
    work.needed_statements.clear();
    work.request.facts = nullptr;
    work.judged = nullptr;
    work.request.is_single_statement = false;
    if (session.transaction.is_in_request()) return {analyzed_request::kind::messages};

    work.names.clear();
    work.portals.forget_journal();
    const bool is_whole =
        framing.type == request_framing::kind::extended && framing.is_whole && framing.has_end;
    if (!is_whole || session.transaction.status() == 'E' ||
        !read_single_statement(session, framing.bytes)) {
        work.request.items.clear();
        return {analyzed_request::kind::messages};
    }
    const auto& statement = *work.request.items.front().statement;
    work.request.facts = statement.facts;
    work.request.has_end = work.request.is_single_statement = true;
    work.request.is_pipeline = false;
    return {analyzed_request::kind::single_statement, statement.text};
}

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

analyzed_request analyze_request(session_state& session, const request_framing& framing)
{
    auto& work = session.work();
    work.request.items.clear();
    work.request.question = nullptr;
    work.request.plain_read = nullptr;
    work.request.is_command = false;
    return framing.type == request_framing::kind::query ? analyze_query(session, framing)
                                                        : analyze_extended(session, framing);
}

std::optional<std::string_view> analyze_ahead(session_state& session,
                                              const request_framing& framing)
{
    auto& work = session.work();
    if (framing.type == request_framing::kind::query) {
        const auto sql = *whole_query_text(session.client.unread());
        analyze(session.client, work, sql);
        return sql;
    }
    work.request.items.reserve(std::string_view{"PBDES"}.size());
    if (!read_single_statement(session, framing.bytes, true)) return std::nullopt;
    const auto& statement = *work.request.items.front().statement;
    work.request.facts = statement.facts;
    work.request.is_single_statement = true;
    return statement.text;
}

std::optional<std::string_view> whole_query_text(std::span<const std::byte> messages)
{
    const auto message = protocol::whole_message(messages);
    if (!message || message->type != 'Q') return std::nullopt;
    // Like the server, ignore everything after the first zero byte.
    const auto sql = protocol::as_text(message->body);
    return sql.substr(0, sql.find('\0'));
}

bool is_command_query(const client& client)
{
    const auto sql = whole_query_text(client.unread());
    const auto facts = sql ? client.worker.facts.find_or_analyze(*sql, client.text_rules) : nullptr;
    return facts && !facts->is_multi() && facts->first().destination == routing::destination::local;
}

const routing::query_facts_ptr& analyze(const client& client, session_work& work,
                                        std::string_view sql)
{
    work.request.facts = client.worker.facts.find_or_analyze(sql, client.text_rules);
    return work.request.facts;
}

void require_statements_of_query(session_state& session)
{
    auto& client = session.client;
    const auto sql = whole_query_text(client.unread());
    if (!sql) return;
    for (const auto& each : analyze(client, session.work(), *sql)->statements)
        require_named_statements(client, session.record, session.work(), each);
}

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
    auto& worker = client.worker;
    const auto sql = find_long_statement(client.input.bytes().first(request_bytes));
    if (sql.empty()) co_return nullptr;
    // A copy, because the session may end before the side thread does.
    const auto text = std::make_shared<routing::analyzed_text>();
    text->sql = sql;
    runtime::awaited_value<routing::query_facts_ptr> facts{worker.loop, client.events, event_login};
    const bool is_taken = worker.services.analyses.run(
        [text, bounds = worker.facts.bounds(), deliver = facts.deliver(),
         is_wanted = facts.is_wanted()] {
            try {
                if (is_wanted()) deliver(routing::fact_cache::analyze_once(text->sql, bounds));
            } catch (const std::exception&) {
                deliver(nullptr);
            }
        },
        std::to_string(worker.loop.index()));
    if (is_taken)
        co_await client.wait_until([&] { return facts.is_there(); },
                                   {.ends_at = interruption::cancel});
    if (facts.is_there()) text->facts = facts.take();
    if (!text->facts) co_return nullptr;
    worker.facts.borrow(text);
    co_return text;
}

request_outline::entry request_outline::analyze(std::string_view sql) const
{
    if (sql.size() > inline_analysis_bytes_max)
        return {.facts = client_.worker.facts.find_borrowed(sql), .long_text = sql};
    return {client_.worker.facts.find_or_analyze(sql, client_.text_rules)};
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

std::optional<sole_statement> sole_statement_of(std::span<const std::byte> input,
                                                const session_work& work,
                                                const request_framing& framing)
{
    constexpr auto header_bytes = protocol::frame_header::size;
    if (!framing.is_whole || !framing.has_end || !work.request.facts ||
        work.request.facts->is_multi())
        return std::nullopt;
    const auto bytes = input.first(framing.bytes);
    if (framing.type == request_framing::kind::query) {
        const auto text = protocol::as_text(bytes.subspan(header_bytes));
        if (text.empty() || text.find('\0') != text.size() - 1) return std::nullopt;
        return sole_statement{work.request.facts, text.substr(0, text.size() - 1),
                              work.request.facts->first().assignments};
    }
    auto next = work.request.items.begin();
    const auto take = [&](char type) -> const request_message* {
        const bool fits =
            next != work.request.items.end() && next->type == type && !next->is_broken &&
            !next->extra().conflict &&
            (type == 'P' || type == 'S' || (next->names_portal && next->name.empty()));
        return fits ? &*next++ : nullptr;
    };
    const auto* const parse = take('P');
    const auto* const bind = take('B');
    take('D');
    if (!bind || !take('E') || !take('S') || (parse && parse->statement != bind->statement))
        return std::nullopt;
    const auto& run = bind->bound_statement();
    if (!run || !run->facts || run->is_sql) return std::nullopt;
    const auto values =
        protocol::read_bind(bytes.subspan(bind->offset + header_bytes, bind->total - header_bytes));
    if (!values) return std::nullopt;
    return sole_statement{run->facts, run->text, run->assignments(),
                          values->parameter_count > 0 || !run->declared_types.empty()};
}

bool is_certain_to_succeed(const sole_statement& statement)
{
    return !statement.has_parameters && std::ranges::none_of(statement.sql, routing::is_high);
}

std::string_view tag_of_begin(const sole_statement& begin)
{
    const bool is_start = equals_ignoring_case(routing::lexer{begin.sql}.next().text, "start");
    return is_start ? "START TRANSACTION" : "BEGIN";
}

void add_completion(session_state& session, std::string_view tag)
{
    auto& work = session.work();
    auto& out = session.worker().replies;
    if (work.request.items.empty()) drop_unnamed_objects(session.record, work);
    for (const auto& item : work.request.items) {
        if (item.type == 'P') {
            session.record.prepared.add(item.statement);
            out.parse_complete();
        } else if (item.type == 'B') {
            out.bind_complete();
        } else if (item.type == 'D') {
            out.head('n', sizeof(std::uint32_t));  // NoData
        }
    }
    work.portals.clear();
    out.command_complete(tag);
}

}  // namespace pgtorii::core
