#include "core/session/checkout/statement_replay.hpp"

#include "core/base/sql_text.hpp"
#include "core/session/analyze/extended_messages.hpp"
#include "core/session/failure/recovery.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "core/session/parts/session_state.hpp"
#include "core/session/replies/internal_query.hpp"
#include "core/session/replies/loss.hpp"

#include <algorithm>

namespace pgtorii::core {

using routing::statement_kind;
using runtime::task;

namespace {

using statement_id_list = std::vector<std::uint64_t>;

/// Returns true if the request also has a Describe for the statement of this Bind.
bool is_described_in_request(const session_work& work, const request_message& bind)
{
    return work.request.has_message([&bind](const request_message& item) {
        return item.type == 'D' && item.statement && item.statement->name == bind.statement->name;
    });
}

/// Returns a statement of the request whose result type on `server` may differ from the description
/// that the client received, or null. `renewed` lists the statements already prepared again for
/// this request.
const prepared_statement* find_changed_result_type(const session_work& work,
                                                   const server_connection& server,
                                                   const statement_id_list& renewed)
{
    for (const auto& item : work.request.items) {
        if (item.type != 'B' || !item.statement || item.statement->shape == 0) continue;
        const auto entry = server.statements.find(item.statement->link_name());
        if (entry == server.statements.end() || entry->second.shape == item.statement->shape)
            continue;
        const bool is_described = is_described_in_request(work, item);
        const bool is_own = item.statement->is_sql || item.statement->is_cut;
        if (entry->second.shape == 0 && (is_described || is_own)) continue;
        const bool is_new = std::ranges::contains(renewed, item.statement->id);
        if (!is_described || !is_new) return item.statement.get();
    }
    return nullptr;
}

/// Returns a statement whose result type must be verified on `server`, or null. That includes a
/// described statement that `server` lacks, because preparing it again may change its result type,
/// unless it is one of `failed`.
const prepared_statement* find_unverified_result_type(session_record& record,
                                                      const session_work& work,
                                                      server_connection& server,
                                                      const statement_id_list& renewed = {},
                                                      const statement_id_list& failed = {})
{
    for (const auto& item : work.request.items) {
        if (item.type != 'B' || !item.statement || item.statement->shape == 0) continue;
        if (item.statement->is_sql || item.statement->is_cut ||
            work.names.made(item.statement->name) ||
            std::ranges::count(failed, item.statement->id) > 0)
            continue;
        if (lacks_statement(record, server, *item.statement, item.statement->link_name()) &&
            !is_described_in_request(work, item)) {
            return item.statement.get();
        }
    }
    return find_changed_result_type(work, server, renewed);
}

/// Returns true if the request can still be sent after `statement` could not be prepared, and owes
/// the client the results of other statements before the error.
bool may_fail_in_request(session_state& session, const prepared_statement& statement)
{
    const auto& items = session.work().request.items;
    const auto first = std::ranges::find_if(items, [&statement](const request_message& item) {
        return item.type == 'E' || (item.statement && item.statement->id == statement.id);
    });
    return session.transaction.status() == 'I' && !session.transaction.is_in_request() &&
           !statement.name.empty() && first != items.end() && first->type == 'E' &&
           (!first->statement || first->statement->id != statement.id);
}

/// Prepares a statement under the client's name for it. With `is_guarded`, a savepoint keeps a
/// failure from aborting the open transaction.
void prepare_by_name(session_state& session, server_connection& server,
                     const prepared_statement& wanted, bool is_guarded)
{
    const auto switching = settings_switch_for(session, server, wanted);
    internal_messages out{session.worker(), server};
    if (is_guarded) out.run("SAVEPOINT pgtorii");
    add_preparation(out, wanted, switching);
    if (is_guarded) out.run("RELEASE pgtorii");
    out.sync().send();
}

/// Sends the client the error of an internal message that its request needed, and fails its
/// transaction as a server's error would.
task<> report_replay_failure(session_state& session)
{
    if (const auto* const failure = session.work().internal.last_error()) {
        auto error = *failure;
        error.severity = "ERROR";
        session.client.send_error(error);
    }
    co_await fail_after_local_error(session);
}

/// Returns true if the client has canceled the request, which is then refused.
bool refuse_if_canceled(client& client)
{
    if (!client.wants_cancel) return false;
    client.refuse({});
    return true;
}

/// Returns true if a replay has failed because of the client's cancel request, which is then spent.
bool take_cancel(session_state& session)
{
    const auto* const error = session.work().internal.last_error();
    return error && error->sqlstate == "57014" && std::exchange(session.client.wants_cancel, false);
}

/// Sends an internal Parse and Describe for a statement.
void prepare_and_describe(session_state& session, server_connection& server,
                          const prepared_statement& wanted)
{
    const auto& name = wanted.link_name();
    internal_messages out{session.worker(), server};
    if (!name.empty() && server.statements.contains(name)) out.drop_statement(name);
    const auto switching = settings_switch_for(session, server, wanted);
    out.run_each(switching.apply).parse(name, wanted.text, wanted.parameter_types());
    out.describe_statement(name).run_each(switching.restore).sync().send();
}

/// A failed transaction cannot run what `ROLLBACK; EXECUTE p` needs first. Returns a command that
/// ends the failure and leaves the first statement of such a Query the same effect, or an empty
/// string.
std::string recovery_for(session_state& session, server_connection& server)
{
    const auto& facts = session.work().request.facts;
    if (server.status != 'E' || !facts || !facts->is_multi() ||
        !session.work().request.items.empty() ||
        !(lacks_statements(session.record, session.work(), server) ||
          reads_foreign_sequences(session, server)))
        return {};
    const auto& first = facts->first();
    if (ends_transaction(first)) return "ROLLBACK AND CHAIN";
    const bool has_savepoint =
        first.kind == statement_kind::rollback_to_savepoint && !first.name.contains('"');
    return has_savepoint ? fmt::format(R"(ROLLBACK TO "{}")", first.name) : std::string{};
}

/// Prepares a statement under the name of one that is not needed itself, or cannot be prepared.
task<> prepare_placeholder(session_state& session, server_connection& server, std::string name,
                           std::string sql)
{
    internal_messages{session.worker(), server}.parse(name, sql).sync().send();
    if (co_await finish_internal(session, server)) server.statements[name] = {};
}

/// Returns a statement that fails with this error.
std::string statement_that_raises(const protocol::pg_error& error)
{
    return "DO " +
           quote_literal(fmt::format("BEGIN RAISE USING ERRCODE = {}, MESSAGE = {}; END",
                                     quote_literal(error.sqlstate), quote_literal(error.message)));
}

bool executes(const routing::query_facts& text, const std::string& name)
{
    return std::ranges::any_of(text.statements, [&name](const routing::statement_facts& each) {
        return each.kind == statement_kind::execute && each.name == name;
    });
}

/// Returns false if that fails. The client then has the error, in place of a wrong value.
task<bool> discard_foreign_sequences(session_state& session, server_connection& server)
{
    if (server.status == 'E' || !server.ledger.is_idle() ||
        !reads_foreign_sequences(session, server) ||
        !discard_sequences_before_request(session, server))
        co_return true;
    if (co_await finish_internal(session, server)) co_return true;
    if (!session.client.is_over() && !server.is_broken()) co_await report_replay_failure(session);
    co_return false;
}

task<bool> prepare_missing(session_state& session, server_connection& server)
{
    auto& client = session.client;
    const auto facts = session.work().request.facts;
    const bool is_single = facts && !facts->is_multi();
    const bool is_execute = is_single && facts->first().kind == statement_kind::execute;
    const bool only_names = is_single && needs_only_name(*facts);
    const auto needed = session.work().needed_statements;
    const bool are_listed = is_single && facts->first().lists_statements;
    const bool replays_all = must_replay_all(session.record, server, needed, are_listed);
    for (const auto& each : needed) {
        if (!replays_all && !lacks_statement(session.record, server, *each, each->name)) continue;
        if (refuse_if_canceled(client)) co_return false;
        internal_messages{session.worker(), server}.drop_statement(each->name).send();
        if (only_names) {
            // The real statement may no longer be valid.
            co_await prepare_placeholder(session, server, each->name, "ROLLBACK");
            if (client.is_over() || server.is_broken()) co_return true;
            continue;
        }
        // A statement that is replayed only because user code might run it must not fail the
        // client's transaction.
        const bool is_run = is_execute && each->name == facts->first().name;
        const bool is_guarded = server.status == 'T' && !is_run;
        prepare_by_name(session, server, *each, is_guarded);
        const auto prepared = co_await finish_cancelable(session, server);
        if (client.is_over() || server.is_broken()) co_return true;
        if (prepared) {
            server.statements[each->name] = placed_by_replay(session, server, *each);
            continue;
        }
        if (take_cancel(session)) {
            server.statements[each->name] = {.id = unknown_statement};
            co_await report_replay_failure(session);
            co_return false;
        }
        const auto* const error = session.work().internal.last_error();
        const bool is_executed = error && facts && executes(*facts, each->name);
        const auto failing = is_executed ? statement_that_raises(*error) : std::string{};
        if (is_guarded) {
            (void)co_await run_internal(session, server, "ROLLBACK TO pgtorii; RELEASE pgtorii");
            if (client.is_over() || server.is_broken()) co_return true;
        } else if (is_run && session.transaction.status() != 'E' && error) {
            co_await report_replay_failure(session);
            co_return false;
        }
        // In a Query with several statements, the error belongs at the EXECUTE.
        if (is_executed && server.status != 'E') {
            co_await prepare_placeholder(session, server, each->name, failing);
            if (client.is_over() || server.is_broken()) co_return true;
        }
    }
    co_return true;
}

}  // namespace

task<bool> replay_statements(session_state& session, server_connection& server)
{
    const auto recovery = recovery_for(session, server);
    if (!recovery.empty()) {
        // The command undoes settings in place of the client's own.
        session.work().internal.report_parameters(true);
        const auto has_recovered = co_await run_internal(session, server, recovery);
        session.work().internal.report_parameters(false);
        if (!has_recovered) co_return true;
        if (const auto& first = session.work().request.facts->first(); ends_transaction(first))
            session.record.settings.rolled_back();
        else
            session.record.settings.completed(first, recovery, true);
    }
    bool is_served = co_await discard_foreign_sequences(session, server);
    if (session.client.is_over() || server.is_broken()) co_return true;
    if (is_served) is_served = co_await prepare_missing(session, server);
    if (!recovery.empty() && !server.is_broken() && !session.client.is_over()) {
        (void)co_await run_internal(session, server,
                                    R"(ROLLBACK TO "pgtorii: the transaction has failed before")");
        if (server.status != 'E') server.residue.add(residue::broken);
    }
    co_return is_served;
}

task<bool> describe_sql_statements(session_state& session)
{
    const auto statements = session.record.prepared.take_undescribed();
    // The connection that ran PREPARE is still held, and has the types that it chose.
    for (const auto& statement : statements) {
        const auto& held = session.checkout.connections;
        const auto holder = std::ranges::find_if(held, [&statement](const auto& server) {
            const auto entry = server->statements.find(statement->name);
            return !server->is_broken() && entry != server->statements.end() &&
                   entry->second.id == statement->id;
        });
        if (holder == held.end() || statement->inferred.are_known()) continue;
        auto& server = **holder;
        internal_messages{session.worker(), server}
            .describe_statement(
                statement->link_name(),
                session.work().pending.add(protocol::expected_kind::describe_statement, statement))
            .sync()
            .send();
        // If its table is gone, the error follows the ParameterDescription.
        (void)co_await finish_internal(session, server);
    }
    co_return true;
}

bool must_check_result_type(session_state& session, const request_framing& framing,
                            server_connection& server)
{
    if (framing.type != request_framing::kind::extended) return false;
    const auto is_from_elsewhere = [&server](const request_message& item) {
        return item.type == 'B' && item.statement && item.statement->shape != 0 &&
               item.statement->described_on != server.connected_at;
    };
    return (session.checkout.shares_connections() ||
            session.work().request.has_message(is_from_elsewhere)) &&
           session.transaction.status() != 'E' &&
           find_unverified_result_type(session.record, session.work(), server) != nullptr;
}

task<bool> replay_and_describe(session_state& session, server_connection& server)
{
    auto& client = session.client;
    statement_id_list renewed;
    statement_id_list failed;
    while (const auto* const wanted = find_unverified_result_type(session.record, session.work(),
                                                                  server, renewed, failed)) {
        // Another session may have prepared the statement before the table changed, so prepare it
        // again once before reporting an error.
        const bool is_new = std::ranges::contains(renewed, wanted->id);
        renewed.push_back(wanted->id);
        if (is_new || wanted->is_sql || wanted->is_cut) {
            // Drivers that prepare again automatically also test the routine field.
            client.send_error(
                {.sqlstate = "0A000",
                 .message = "cached plan must not change result type",
                 .others = protocol::source_fields("plancache.c", "722", "RevalidateCachedQuery")});
            co_await fail_after_local_error(session);
            co_return false;
        }
        if (refuse_if_canceled(client)) co_return false;
        prepare_and_describe(session, server, *wanted);
        const auto statement = *wanted;  // the request stays valid even if the client disconnects
        const auto prepared = co_await finish_cancelable(session, server);
        if (client.is_over()) co_return false;
        if (server.is_broken()) co_return true;
        if (!prepared && take_cancel(session)) {
            server.statements[statement.link_name()] = {.id = unknown_statement};
            co_await report_replay_failure(session);
            co_return false;
        }
        if (!prepared && may_fail_in_request(session, statement)) {
            server.statements.erase(statement.link_name());
            failed.push_back(statement.id);
            continue;
        }
        if (!prepared) {
            co_await report_replay_failure(session);
            co_return false;
        }
        server.statements[statement.link_name()] =
            placed_by_replay(session, server, statement, prepared.shape);
    }
    session.work().unpreparable_statements = std::move(failed);
    co_return true;
}

}  // namespace pgtorii::core
