#include "core/session/checkout/lexical_replay.hpp"

#include "core/session/parts/internal_messages.hpp"
#include "core/session/request/client_request.hpp"
#include "core/settings/lexical_settings.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <memory>
#include <utility>

namespace pgtorii::core {

using routing::statement_kind;

namespace {

/// Returns true if the request has run something whose settings the server has yet to report.
bool may_have_run_code(const session_state& session)
{
    const auto& progress = session.work().progress;
    return session.transaction.is_in_request() && (progress.has_executed || progress.has_planned);
}

/// Returns true if user code, even unlikely or trusted code, may have changed how `server` reads
/// `sql` now.
bool may_misread(const session_state& session, const server_connection& server,
                 std::string_view sql)
{
    const auto& left = server.residue;
    if (!left.has(residue::unknown_state) &&
        !(left.has(residue::names_by_code) && left.has(residue::hidden_settings)))
        return false;
    return std::ranges::any_of(reported_lexical_names, [&](std::string_view name) {
        return (may_have_run_code(session) || session.client.changed_parameter(name)) &&
               depends_on(sql, name);
    });
}

bool takes_no_snapshot(const prepared_statement& statement)
{
    using enum statement_kind;
    const auto kind = statement.facts ? statement.facts->first().kind : unparsed;
    return depends_on_transaction_state(kind) ||
           std::ranges::contains(std::array{set, show, listen, notify}, kind);
}

/// Returns true for a statement that does not notice whether it is the first of its transaction.
bool is_data_statement(const routing::statement_facts& facts)
{
    using enum statement_kind;
    constexpr std::array kinds{select, insert, update, delete_, merge, prepare};
    return std::ranges::contains(kinds, facts.kind) ||
           (facts.kind == unparsed && !facts.effects_unknown);
}

}  // namespace

settings_by_name_ptr with_doubtful_settings(const session_state& session,
                                            const prepared_statement& wanted,
                                            settings_by_name_ptr recorded)
{
    if (wanted.facts && depends_on_transaction_state(wanted.facts->first().kind)) return recorded;
    // A server reports a change only at the end of its request. The switch takes a snapshot, so
    // that doubt is too weak for a statement that takes none.
    const bool may_be_unreported = may_have_run_code(session) && !takes_no_snapshot(wanted);
    for (const auto name : reported_lexical_names) {
        const bool may_differ = session.client.changed_parameter(name) || may_be_unreported;
        if (!may_differ || !depends_on(wanted.text, name)) continue;
        auto doubted = recorded ? *recorded : settings_by_name{};
        doubted[std::string{name}].clear();
        recorded = std::make_shared<settings_by_name>(std::move(doubted));
    }
    return recorded;
}

bool may_misread_replay(const session_state& session, const server_connection& server,
                        const prepared_statement& statement)
{
    return (routing::is_unlikely(server.residue.uncertainty()) || takes_no_snapshot(statement)) &&
           may_misread(session, server, statement.text);
}

void show_lexical_settings(session_state& session, server_connection& server,
                           const request_message& parse)
{
    using after_execute = request_progress::after_execute;
    auto& work = session.work();
    if (!parse.facts() || parse.extra().conflict) return;
    const auto& statement = *parse.statement;
    const auto state = work.progress.transaction_state;
    const bool has_unknown_code = !routing::is_unlikely(server.residue.uncertainty());
    const bool is_first = state == after_execute::none;
    // See with_reported_settings().
    if (has_unknown_code && is_first && !work.progress.has_planned) return;
    if (!may_misread(session, server, statement.text)) return;
    statement.content = 0;
    statement.shared_name.clear();
    // The next statement to run may have to be the first of its transaction.
    const bool may_begin =
        state == after_execute::may_have_ended || state == after_execute::has_ended_before_bind;
    if (!has_unknown_code || is_first ||
        (may_begin && !is_data_statement(statement.facts->first())))
        return;
    internal_messages out{session.worker(), server, consumer::replay};
    for (const auto name : reported_lexical_names) {
        if (!depends_on(statement.text, name)) continue;
        out.run(fmt::format("SHOW {}", name),
                work.pending.add(protocol::expected_kind::execute, parse.statement));
    }
    // Let the next statement be the first of its transaction again.
    if (state == after_execute::has_ended && session.is_main(server))
        out.run("BEGIN").run("COMMIT");
    out.send();
}

bool may_await_settings(const session_work& work, const prepared_ptr& statement)
{
    bool is_pending = false;
    work.pending.parses().for_each(
        [&](const prepared_ptr& each) { is_pending = is_pending || each == statement; });
    return is_pending && depends_on_lexical_settings(statement->text);
}

}  // namespace pgtorii::core
