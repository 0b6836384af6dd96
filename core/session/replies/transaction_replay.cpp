#include "core/session/replies/transaction_replay.hpp"

#include "core/session/analyze/possible_effects.hpp"
#include "core/session/parts/connections.hpp"
#include "core/session/replies/internal_query.hpp"

#include <string>
#include <utility>

namespace pgtorii::core {

using runtime::task;

namespace {

/// Cached catalog facts showed that the transaction only read. After DDL that bypassed pgtorii they
/// may have been outdated, and a function or view may have written. Returns true if they were
/// current.
task<bool> confirm_facts(session_state& session)
{
    auto& client = session.client;
    const auto& catalog = client.catalog();
    if (!session.transaction.has_read_elsewhere() ||
        catalog.last_check() == clock::time_point::min())
        co_return true;
    constexpr std::chrono::seconds limit{10};
    const auto began = clock::now();
    while (catalog.last_check() < began) {
        if (client.is_over() || client.wants_cancel || clock::now() > began + limit)
            co_return false;
        const std::chrono::milliseconds pause{request_catalog_check(session) ? 1000 : 100};
        (void)co_await client.wait_for_event(event_catalog, pause);
    }
    co_return catalog.is_unchanged_since(session.work().transaction_began);
}

}  // namespace

bool may_begin_on(const cluster_context& cluster, const server_link& link)
{
    return link.node() == cluster.view->primary || link.node() == cluster.view->leaving;
}

task<bool> replay_transaction(session_state& session, server_link& link)
{
    auto& record = session.record;
    const bool is_standby = !session.is_main(link);
    if (!is_standby && session.transaction.is_deferred()) {
        session.transaction.end_deferral();
        if (!link.ledger.is_idle() && !co_await finish_internal(session, link)) co_return false;
        if (link.status == 'I' && !may_begin_on(session.cluster(), link)) co_return false;
        session.cluster().counters.count(link.node(), routing::statement_class::other);
    }
    const bool begins = link.status == 'I';
    if (begins && lacks_settings(record, session.checkout, link)) co_return false;
    if (begins) link.transaction_settings = 0;

    auto statements = record.settings.transaction_statements(link.transaction_settings, is_standby);
    if (begins)
        statements.insert(statements.begin(), record.tracker.modes().begin_statement(is_standby));
    // The server parses a whole Query first, so after a change of syntax or encoding each statement
    // needs its own Query.
    const bool is_one_query = !record.settings.transaction_changes_parsing();
    bool can_continue = true;
    std::string sql;
    for (const auto& each : statements) {
        // The previous statement may end with a comment.
        sql.append(sql.empty() ? "" : "\n;").append(each);
        if (is_one_query && &each != &statements.back()) continue;
        if (can_continue && !co_await run_internal(session, link, sql)) can_continue = false;
        sql.clear();
    }
    if (is_standby && link.status != 'I')
        link.residue.add(residue::read_transaction);
    else
        link.residue.remove(residue::read_transaction);
    if (record.settings.has_uncommitted()) link.custom_names.add_known(record.custom_names);
    if (!can_continue || link.status == 'I') co_return false;

    link.transaction_settings = record.settings.transaction_change_count();
    if (is_standby && link.transaction_settings > 0) {
        const auto& client = session.client;
        session.cluster().roles.add(
            {link.node(), client.user(), client.catalog().generation, record.settings.role_now()});
    }
    co_return true;
}

task<bool> begin_failed_transaction(session_state& session, server_link& link,
                                    std::string_view reason)
{
    if (!co_await run_internal(session, link,
                               session.record.tracker.modes().begin_statement(false)))
        co_return false;
    co_return co_await provoke_error(session, link, reason);
}

task<bool> provoke_error(session_state& session, server_link& link, std::string_view reason)
{
    (void)co_await run_internal(session, link,
                                fmt::format("ROLLBACK TO SAVEPOINT \"pgtorii: {}\"", reason));
    co_return !link.is_broken() && link.status == 'E';
}

task<bool> resume_displaced(session_state& session, server_link& link)
{
    if (!co_await confirm_facts(session) || !co_await replay_transaction(session, link))
        co_return false;
    // Ask for the isolation level, because it may come from the defaults of the role or the
    // database.
    const auto sql = session.work().reads.savepoint_statements() + "SHOW transaction_isolation";
    const auto level = co_await run_internal(session, link, sql);
    co_return level && (level.value() == "read committed" || level.value() == "read uncommitted");
}

}  // namespace pgtorii::core
