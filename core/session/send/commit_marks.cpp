#include "core/session/send/commit_marks.hpp"

#include "core/session/analyze/named_statements.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "protocol/byte_reader.hpp"
#include "routing/rules/decision.hpp"
#include "routing/sql/lexer.hpp"

namespace pgtorii::core {

using routing::statement_kind;

namespace {

bool is_plain_commit(const routing::query_facts& text)
{
    return !text.is_multi() && text.first().kind == statement_kind::commit && !text.first().chain;
}

/// Returns true if the SQL has a parameter such as $1. Parse would accept that, while a Query gets
/// error 42P02.
bool has_parameter(std::string_view sql)
{
    if (sql.find('$') == std::string_view::npos) return false;
    routing::lexer tokens{sql};
    for (auto next = tokens.next(); next.kind != routing::token_kind::end; next = tokens.next()) {
        if (next.kind == routing::token_kind::parameter) return true;
    }
    return false;
}

/// Returns whether the transaction ID query of resolve_commits must precede a COMMIT, or else the
/// end of the request.
commit_tracker::step next_step(session_state& session, const server_link& link, bool is_commit)
{
    auto& commit = session.work().commit;
    const auto& tracker = session.record.tracker;
    const bool is_main = session.is_main(link);
    if (!is_main && !is_commit) return commit_tracker::step::none;
    if (!is_main || !link.run || tracker.status() == 'E' || session.work().progress.has_failed())
        commit.give_up();
    return is_commit ? commit.before_commit()
                     : commit.before_sync(!tracker.unit_is_open() && tracker.unit_may_commit());
}

void send_mark(session_home& home, session_work& work, server_link& link, commit_tracker::step step)
{
    const bool withholds = step == commit_tracker::step::mark_and_withhold;
    internal_messages out{home, link, consumer::commit_mark};
    const std::string name = mark_statement_name;
    if (auto& entry = link.statements[name]; entry.id != mark_statement) {
        out.close_statement(name).parse(name, commit_mark::sql);
        entry = {.id = mark_statement};
        link.note_brought(name);
    }
    out.bind(name, name).execute(name).close_portal(name);
    if (withholds) out.flush();
    out.send();
    if (withholds) link.withhold();
    work.progress.has_commit_mark = true;
}

void send_as_extended(session_home& home, server_link& link, std::string_view sql)
{
    internal_messages out{home, link, consumer::converted_query};
    out.parse({}, sql).bind({}, {}).describe_portal({}).execute({});
    out.to(consumer::internal).close_portal({}).send();
    link.statements[{}] = {.id = unknown_statement};
}

}  // namespace

void track_statements(session_state& session, const routing::query_facts& text)
{
    auto& commit = session.work().commit;
    if (is_plain_commit(text)) return;
    if (text.is_multi()) commit.give_up();
    for (const auto& each : text.statements) {
        const bool is_execute = each.kind == statement_kind::execute;
        const auto named =
            is_execute ? statement_named(session.record, session.work(), each.name) : nullptr;
        commit.note_statement(named && named->facts ? routing::content_of(named->facts)->first()
                                                    : each);
    }
}

void mark_before_message(session_state& session, server_link& link, const request_message& item)
{
    auto& work = session.work();
    const auto* const facts = item.facts().get();
    const bool is_commit = facts && is_plain_commit(*facts);
    if (item.type == 'F' || item.is_broken || (item.type == 'E' && !facts)) work.commit.give_up();
    if (item.type == 'H') work.progress.has_client_flush = true;
    if (item.type == 'E') work.progress.wants_early_replies = work.progress.has_client_flush;
    if ((item.type == 'P' || item.type == 'B' || item.type == 'D') && !is_commit)
        work.commit.note_message();
    if (item.type != 'S' && !(item.type == 'E' && is_commit)) return;
    const auto step = next_step(session, link, item.type == 'E');
    if (step != commit_tracker::step::none) send_mark(session.home(), work, link, step);
}

bool send_marked_query(session_state& session, server_link& link, std::span<const std::byte> query)
{
    auto& work = session.work();
    auto& home = session.home();
    if (work.request.is_plain_read()) return false;
    auto sql = protocol::as_text(query.subspan(protocol::frame_header::size));
    const bool is_commit = is_plain_commit(*work.request.facts);
    if (sql.empty() || sql.find('\0') != sql.size() - 1 || has_parameter(sql))
        work.commit.give_up();
    const auto step = next_step(session, link, is_commit);
    if (step == commit_tracker::step::none) return false;

    sql.remove_suffix(1);
    const server_link::scoped_cork cork{link};
    if (!is_commit) send_as_extended(home, link, sql);
    send_mark(home, work, link, step);
    if (is_commit) send_as_extended(home, link, sql);
    internal_messages{home, link, consumer::client}.sync().send();
    (void)link.flush();  // the next read detects a failure
    return true;
}

}  // namespace pgtorii::core
