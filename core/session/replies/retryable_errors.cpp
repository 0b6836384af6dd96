#include "core/session/replies/retryable_errors.hpp"

#include "core/session/replies/forwarding.hpp"
#include "core/session/replies/loss.hpp"
#include "core/session/request/standby_error.hpp"
#include "core/session/route/remembered_writes.hpp"
#include "core/session/route/standby_transactions.hpp"

namespace pgtorii::core {

namespace {

/// Remembers the statement that a standby has refused or, if that is not known, all candidates.
void remember_refused(const client& client, const session_record& record, const session_work& work,
                      const prepared_ptr& statement)
{
    const auto facts = statement ? statement->facts : work.request.facts;
    if (facts && facts->first().kind == routing::statement_kind::cursor) {
        remember_writes(client, record,
                        work.portals.statements_on_other_nodes(client.cluster().view->primary));
    } else if (statement) {
        remember_write(client, record, statement->text);
    } else if (work.progress.is_query()) {
        const auto whole = work.retry_buffer.query_text();
        remember_write(client, record, whole.empty() ? work.running_statement() : whole);
    } else {
        for (const auto& each : work.request.items) {
            if (each.type == 'E' && each.statement)
                remember_write(client, record, each.statement->text);
        }
        // The Execute may have been in an earlier part of the request.
        if (const auto* const unnamed = work.portals.find({}))
            remember_writes(client, record, {unnamed->statement});
    }
}

/// Handles a cursor that the primary cannot find because it is open on a standby. Only FETCH, MOVE
/// and CLOSE are routed there, not WHERE CURRENT OF or functions that take a cursor name. The
/// cursor's query goes to the primary from now on, and the client gets a retryable error.
void report_cursor_on_standby(client& client, const session_record& record, session_work& work,
                              const server_link& link, const protocol::error_fields& fields)
{
    const auto standby_statements = work.portals.statements_on_other_nodes(link.node());
    if (standby_statements.empty() || client.settings->repair_memory_size == 0) return;
    constexpr std::size_t whole_name_bytes_max = 59;  // a longer name may have been truncated
    const auto name = last_quoted(fields.message.value_or(""));
    if (name && name->size() <= whole_name_bytes_max) {
        const auto* const opened = work.portals.find(*name);
        if (!opened || opened->node == portal::unplaced || opened->node == link.node()) return;
    }
    remember_writes(client, record, standby_statements);
    report_as_retryable(
        client, work, fields,
        "A cursor that was opened with the extended query protocol is on a standby.",
        "Retry the transaction. Its cursor will then be opened on the primary.");
}

}  // namespace

void report_as_retryable(client& client, session_work& work, const protocol::error_fields& fields,
                         std::string_view detail, std::string_view hint)
{
    auto error = fields.to_error();
    error.sqlstate = "40001";
    error.detail = detail;
    error.hint = hint;
    replace_reply(client, work, error);
}

void remember_interrupted_fetch(const client& client, const session_record& record,
                                const session_work& work)
{
    if (work.request.reason == routing::reason::portal_place)
        remember_writes(client, record,
                        work.portals.statements_on_other_nodes(client.cluster().view->primary));
}

void report_standby_error(client& client, const session_record& record, session_work& work,
                          const protocol::error_fields& fields, const prepared_ptr& statement)
{
    const auto kind =
        classify_standby_error(fields.sqlstate.value_or(""), fields.routine.value_or(""));
    if (kind == standby_error::conflict) remember_interrupted_fetch(client, record, work);
    if (kind == standby_error::none || fields.sqlstate == "40001" ||
        fields.routine == "exec_stmt_raise")
        return;
    if (kind == standby_error::conflict) {
        return report_as_retryable(client, work, fields,
                                   "The statement conflicted with recovery on a standby.",
                                   "Retry the transaction.");
    }
    const bool would_fail_again =
        client.settings->repair_bytes_max == 0 || client.settings->repair_memory_size == 0 ||
        (record.tracker.is_read_only() && fields.routine == "PreventCommandIfReadOnly");
    if (would_fail_again) return;
    remember_refused(client, record, work, statement);
    if (record.tracker.has_standby_snapshot()) remember_transaction(client, work);
    report_as_retryable(client, work, fields,
                        fmt::format("A standby refused the statement with SQLSTATE {}.",
                                    fields.sqlstate.value_or("")),
                        "Retry the transaction. The statement will then run on the primary.");
}

void report_missing_portal(client& client, const session_record& record, session_work& work,
                           const server_link& primary, const protocol::error_fields& fields)
{
    const auto lost = work.portals.lost_statements(!work.progress.is_query());
    if (lost.empty()) return report_cursor_on_standby(client, record, work, primary, fields);
    const auto& loss = work.portals.last_loss();
    // On a standby, a long export would meet the same conflict at each retry, so send its
    // statements to the primary from now on.
    if (loss.is_recovery_conflict) remember_writes(client, record, lost);
    auto error = rolled_back_error(loss.node);
    error.message = fmt::format("portal on server {} was lost", loss.node);
    error.detail = loss.cause.empty() ? "The transaction has moved to another server connection."
                                      : fmt::format("The server reported: {}.", loss.cause);
    replace_reply(client, work, error);
}

std::optional<std::string_view> last_quoted(std::string_view message)
{
    const auto end = message.rfind('"');
    const auto start = message.substr(0, end).rfind(" \"");
    if (start == std::string_view::npos) return std::nullopt;
    return message.substr(start + 2, end - start - 2);
}

}  // namespace pgtorii::core
