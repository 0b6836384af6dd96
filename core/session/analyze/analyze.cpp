#include "core/session/analyze/analyze.hpp"

#include "core/session/analyze/bound_settings.hpp"
#include "core/session/analyze/named_statements.hpp"
#include "core/session/analyze/parameter_types.hpp"
#include "protocol/byte_reader.hpp"
#include "protocol/client_messages.hpp"
#include "protocol/message.hpp"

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
            bound =
                bind_settings(*item.statement, body, session.client.text_rules.ascii_safe_encoding);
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
        work.request.facts = client.home.unreadable_facts;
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
    const auto facts = sql ? client.home.facts.find_or_analyze(*sql, client.text_rules) : nullptr;
    return facts && !facts->is_multi() && facts->first().destination == routing::destination::local;
}

const routing::query_facts_ptr& analyze(const client& client, session_work& work,
                                        std::string_view sql)
{
    work.request.facts = client.home.facts.find_or_analyze(sql, client.text_rules);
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

}  // namespace pgtorii::core
