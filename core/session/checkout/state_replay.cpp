#include "core/session/checkout/state_replay.hpp"

#include "core/base/sql_text.hpp"
#include "core/session/analyze/pin_rules.hpp"
#include "core/session/checkout/custom_setting_names.hpp"
#include "core/session/checkout/earlier_snapshot.hpp"
#include "core/session/checkout/outdated_plans.hpp"
#include "core/session/checkout/shared_channels.hpp"
#include "core/session/checkout/statement_replay.hpp"
#include "core/session/parts/connections.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "core/session/replies/internal_query.hpp"
#include "core/session/replies/primary_identity.hpp"
#include "core/session/replies/replies.hpp"
#include "core/session/replies/transaction_replay.hpp"
#include "routing/sql/builtin_names.hpp"

#include <cstdint>

namespace pgtorii::core {

using runtime::task;

namespace {

/// Returns true if the internal ROLLBACK on a standby has failed. A recovery conflict can cancel
/// any statement, even that one.
bool is_left_in_transaction(const transaction& transaction, const lease& lease,
                            const server_link& link)
{
    return link.status != 'I' && !link.residue.has(residue::read_transaction) &&
           (transaction.status() == 'I' || link.node() != lease.main_node());
}

/// Returns true if a standby's connection can serve the request as it is. A standby rejects
/// SERIALIZABLE. With REPEATABLE READ, a transaction or request that continues elsewhere would see
/// two snapshots.
bool is_standby_ready(const session_record& record, const transaction& transaction,
                      const unit_at_work& work, const server_link& link)
{
    if (transaction.status() != 'I') {
        return link.residue.has(residue::read_transaction) &&
               link.transaction_settings == record.settings.transaction_change_count();
    }
    if (link.isolation == link_isolation::repeatable_read) return work.way.has_end;
    return link.isolation == link_isolation::read_committed;
}

/// Returns true if BEGIN on the standby would get the isolation level that the routing has assumed.
/// A snapshot that was lost cannot be taken again.
bool may_join_transaction(const routing::session_tracker& tracker, const server_link& link)
{
    if (!tracker.is_repeatable_read()) return link.isolation == link_isolation::read_committed;
    if (tracker.has_standby_snapshot() || link.isolation == link_isolation::serializable)
        return false;
    return link.isolation == link_isolation::repeatable_read ||
           tracker.modes().level == routing::isolation::repeatable_read;
}

/// Returns true if the snapshot must precede the request, because it is sent as a whole. Within
/// other requests, take_snapshot_in_request() serves.
bool must_take_snapshot(analysis_access session)
{
    const auto& work = session.work();
    return session.transaction().status() == 'T' && work.facts &&
           (work.items.empty() || work.way.is_single_statement) &&
           needs_earlier_snapshot(session.record(), session.transaction(), *work.facts);
}

constexpr std::string_view isolation_query = "SHOW default_transaction_isolation";

link_isolation isolation_named(std::string_view level)
{
    if (level == "serializable") return link_isolation::serializable;
    return level == "repeatable read" ? link_isolation::repeatable_read
                                      : link_isolation::read_committed;
}

/// Queries a standby's default isolation level, once for each connection and set of settings.
/// Returns false if the query fails.
task<bool> learn_isolation(internal_query_access session, server_link& link)
{
    if (link.isolation != link_isolation::unknown) co_return true;
    if (link.residue.has(residue::read_transaction)) co_return true;
    const auto level = co_await run_internal(session, link, isolation_query);
    if (level) link.isolation = isolation_named(level.value());
    co_return level.has_succeeded;
}

/// Returns true if the connection will have another application_name than the client.
bool lacks_application_name_after(const client& client, const server_link& link,
                                  const std::vector<std::string>& statements)
{
    const bool resets = std::ranges::any_of(statements, [](std::string_view each) {
        return each == "RESET ALL" || each == "DISCARD ALL";
    });
    if (!resets) return lacks_application_name(client, link);
    return std::ranges::any_of(link.parameters, [&client](const auto& at_login) {
        return at_login.first == "application_name" && at_login.second != client.application_name();
    });
}

/// Runs the statements and the rest of the session's setup in one round trip. Each is a Query of
/// its own, because it may change how the server reads the next.
task<bool> replay_in_one_batch(replay_access session, server_link& link,
                               const std::vector<std::string>& statements)
{
    auto& home = session.home();
    const auto& names = session.record().custom_names;
    const bool is_idle = link.status == 'I';
    const auto defining = is_idle ? link.custom_names.statement_for(names) : std::string{};
    const bool asks_isolation = is_idle && link.isolation == link_isolation::unknown &&
                                link.node() != session.lease().main_node();
    link.is_corked = true;
    for (const auto& each : statements) send_internal_query(home, link, each);
    if (lacks_application_name_after(session.client(), link, statements))
        send_internal_query(home, link, application_name_sql(session.client()));
    if (!defining.empty()) send_internal_query(home, link, defining);
    if (asks_isolation) send_internal_query(home, link, isolation_query);
    link.is_corked = false;
    const auto result = co_await finish_internal(session, link);
    if (!defining.empty()) link.custom_names.add_known(names);
    if (result && asks_isolation) link.isolation = isolation_named(result.value());
    co_return result.has_succeeded;
}

/// After a failure, starts from the defaults and awaits each statement, to find the one that the
/// server refuses. There is none if the cause was a setting of the previous session.
task<bool> replay_one_by_one(replay_access session, server_link& link, bool discards_all)
{
    auto& settings = session.record().settings;
    link.settings = session_settings::with_unknown(link.settings);
    // The reset would destroy state that is not recorded.
    if (link.is_broken() || link.status != 'I' || !settings.is_certain() ||
        link.residue.has(residue::unknown_state))
        co_return false;
    link.settings_version = server_link::unknown_version;
    auto statements = session_settings::statements_between(link.settings, settings.link_settings());
    statements.emplace(statements.begin(), discards_all ? "DISCARD ALL" : "DISCARD PLANS");
    for (const auto& each : statements) {
        if (co_await run_internal(session, link, each)) continue;
        session.work().refused_setting = each;
        co_return false;
    }
    co_return true;
}

/// Closes other sessions' prepared statements that the request could see. Returns false if the
/// connection is lost.
task<bool> close_foreign_statements(replay_access session, server_link& link)
{
    if (!session.work().facts) co_return true;
    const auto names = foreign_statements(session.record(), session.lease(), session.work(), link,
                                          *session.work().facts);
    if (names.empty()) co_return true;
    for (const auto& name : names)
        internal_messages{session.home(), link}.drop_statement(name).send();
    internal_messages{session.home(), link}.sync().send();
    co_return co_await finish_internal(session, link);
}

}  // namespace

std::string application_name_sql(const client& client)
{
    return "SET application_name TO " + quote_literal(client.application_name());
}

server_link* ready_connection(connection_access session, int node, bool resets_inline)
{
    auto& work = session.work();
    auto& lease = session.lease();
    auto* const link = lease.connection_to(node);
    if (!link || !link->ledger.is_idle() || link->cancels_under_way > 0 ||
        link->residue.has(residue::late_cancel))
        return nullptr;
    if (lacks_settings(session.record(), lease, *link) && !work.way.needs_no_settings &&
        !resets_inline) {
        // The settings must be replayed, except on the connection that ran the SET: on_ready()
        // keeps its version current.
        return nullptr;
    }
    if (is_left_in_transaction(session.transaction(), lease, *link) ||
        !has_suitable_custom_settings(session, *link))
        return nullptr;
    if (lacks_primary_run(session.client(), lease, *link)) return nullptr;
    if (must_reclaim_channels(session, node)) return nullptr;
    if (must_discard_plans(session.client(), lease, work, *link)) return nullptr;
    if (work.facts &&
        !foreign_statements(session.record(), lease, work, *link, *work.facts).empty())
        return nullptr;
    const bool is_on_standby = link->node() != lease.main_node();
    if (is_on_standby ? !is_standby_ready(session.record(), session.transaction(), work, *link)
                      : (session.transaction().is_deferred() && !work.way.sends_deferred_begin) ||
                            must_take_snapshot(session))
        return nullptr;
    if (!work.needed_statements.empty()) {
        // The Query that sets application_name drops the unnamed statement, which may be needed.
        if (lacks_application_name(session.client(), *link) ||
            lacks_statements(session.record(), work, *link))
            return nullptr;
    }
    return link;
}

task<bool> replay_settings(replay_access session, server_link& link)
{
    auto& record = session.record();
    const auto wanted = record.settings.version();
    const auto settings = record.settings.link_settings();
    const bool needs_full_comparison =
        link.settings_version == server_link::unknown_version ||
        (record.settings.is_certain() && !record.settings.is_in_order());
    auto statements = needs_full_comparison
                          ? session_settings::statements_between(link.settings, settings)
                          : record.settings.statements_after(link.settings_version);
    if (link.residue.has(residue::foreign_plans) &&
        (statements.empty() || statements.back() != "DISCARD PLANS"))
        statements.emplace_back("DISCARD PLANS");
    if (statements.empty()) {
        link.settings_version = wanted;
        link.settings = settings;
        co_return true;
    }
    const bool discards_plans = statements.back() == "DISCARD PLANS";
    const bool discards_all = statements.front() == "DISCARD ALL";
    if (!needs_full_comparison ||
        !session_settings::have_same_characteristics(link.settings, settings))
        link.isolation = link_isolation::unknown;
    bool is_replayed = co_await replay_in_one_batch(session, link, statements);
    if (!is_replayed) is_replayed = co_await replay_one_by_one(session, link, discards_all);
    if (!is_replayed) co_return false;
    if (discards_all) link.statements.clear();
    if (discards_plans) link.note_plans_discarded();
    link.settings_version = wanted;
    link.settings = settings;
    co_return true;
}

task<connection_readiness> replay_state(replay_access session, server_link& link)
{
    auto& work = session.work();
    auto& lease = session.lease();
    auto& client = session.client();
    work.internal.take_error();
    work.refused_setting.clear();
    // Wait for pending internal work, such as a ROLLBACK or a cancel request.
    const bool serves_request = session.transaction().is_in_request() && link.ledger.awaits_sync();
    const auto is_free = [&link, serves_request] {
        const bool has_answered = serves_request ? link.ledger.is_settled() : link.ledger.is_idle();
        return has_answered && link.cancels_under_way == 0;
    };
    if (!is_free()) {
        bool is_connected = true;
        co_await client.wait_until([&] {
            is_connected =
                serves_request ? pump_replies(session, link) : pump_internal(session, link);
            return !is_connected || is_free();
        });
        if (!is_connected || client.is_over() || !is_free()) co_return connection_readiness::lost;
    }
    // A connection that has served a part of this request already has the session's state.
    if (serves_request) co_return connection_readiness::ready;
    if (is_left_in_transaction(session.transaction(), session.lease(), link)) {
        (void)co_await run_internal(session, link, "ROLLBACK");
        if (link.is_broken() || link.status != 'I') co_return connection_readiness::lost;
    }
    if (must_discard_plans(client, lease, work, link) &&
        !co_await discard_outdated_plans(session, link))
        co_return connection_readiness::lost;
    if (lacks_primary_run(client, lease, link) && !co_await query_primary_run(session, link))
        co_return connection_readiness::lost;
    if (lacks_settings(session.record(), lease, link) && !work.way.needs_no_settings &&
        !co_await replay_settings(session, link)) {
        co_return connection_readiness::lost;
    }
    if (lacks_application_name(session.client(), link) &&
        !co_await run_internal(session, link, application_name_sql(session.client())))
        co_return connection_readiness::lost;
    if (!lease.is_exclusive) co_await define_custom_settings(session, link);
    if (!co_await close_foreign_statements(session, link)) co_return connection_readiness::lost;
    if (link.node() == lease.main_node()) {
        if (session.transaction().is_deferred() && !co_await replay_transaction(session, link))
            co_return connection_readiness::lost;
        if (must_take_snapshot(session)) {
            if (co_await run_internal(session, link, "SELECT 1"))
                session.transaction().note_snapshot();
            if (link.is_broken()) co_return connection_readiness::lost;
        }
        co_return connection_readiness::ready;
    }
    const bool is_known = co_await learn_isolation(session, link);
    const bool is_healthy = !link.is_broken() && link.ledger.is_idle();
    if (!is_known || !is_healthy)
        co_return is_healthy ? connection_readiness::not_shareable : connection_readiness::lost;
    const bool may_join = may_join_transaction(session.record().tracker, link);
    // A setting that fails on the standby keeps the rest of the transaction on the primary.
    if ((link.residue.has(residue::read_transaction) ||
         (session.transaction().status() != 'I' && may_join)) &&
        !co_await replay_transaction(session, link))
        co_return link.is_broken() || !link.ledger.is_idle() ? connection_readiness::lost
                                                             : connection_readiness::not_shareable;
    if (is_standby_ready(session.record(), session.transaction(), session.work(), link))
        co_return connection_readiness::ready;
    co_return link.is_broken() || !link.ledger.is_idle() ? connection_readiness::lost
                                                         : connection_readiness::not_shareable;
}

}  // namespace pgtorii::core
