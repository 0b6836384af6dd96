#include "core/session/checkout/setup_steps.hpp"

#include "core/catalog/database_catalog.hpp"
#include "core/session/analyze/named_statements.hpp"
#include "core/session/analyze/pin_rules.hpp"
#include "core/session/analyze/possible_effects.hpp"
#include "core/session/checkout/custom_setting_names.hpp"
#include "core/session/checkout/statement_replay.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "core/session/parts/session_state.hpp"
#include "core/session/replies/internal_query.hpp"
#include "core/session/replies/replies.hpp"
#include "protocol/writer.hpp"
#include "routing/effects/statement_effects.hpp"
#include "routing/sql/builtin_names.hpp"

#include <algorithm>
#include <array>
#include <cstdint>
#include <initializer_list>
#include <string_view>
#include <utility>

namespace pgtorii::core {

using runtime::task;

namespace {

/// When a step has to run.
enum class due : std::uint8_t {
    never,
    with_request,  ///< send_request() can send it, without a round trip of its own.
    as_reset,      ///< The same, if an inline reset is all that it takes.
    now,
};

constexpr due due_if(bool is_due, due when = due::now)
{
    return is_due ? when : due::never;
}

/// What a connection may lack or have too much of, in the order in which it is corrected.
enum class setup_step : std::uint8_t {
    foreign_custom_settings,
    stale_transaction,
    outdated_plans,
    primary_identity,
    settings,
    application_name,
    definitions,
    // The steps above give a connection the state that outlasts transactions.
    foreign_statements,
    deferred_begin,
    snapshot,
    standby_part,  ///< A standby's isolation level, and its part of the transaction.
    channels,
    sequence_values,
    prepared_statements,
    count,
};

/// Returns true if the internal ROLLBACK on a standby has failed. A recovery conflict can cancel
/// any statement, even that one.
bool is_left_in_transaction(const transaction& transaction, const checkout& checkout,
                            const server_connection& server)
{
    return server.status != 'I' && !server.residue.has(residue::read_transaction) &&
           (transaction.status() == 'I' || server.node() != checkout.main_node());
}

/// Returns true if a standby's connection can serve the request as it is. A standby rejects
/// SERIALIZABLE. With REPEATABLE READ, a transaction or request that continues elsewhere would see
/// two snapshots.
bool is_standby_ready(const session_state& session, const server_connection& server)
{
    if (session.transaction.status() != 'I') {
        return server.residue.has(residue::read_transaction) &&
               server.transaction_settings == session.record.settings.transaction_change_count();
    }
    if (server.isolation == connection_isolation::repeatable_read)
        return session.work().request.has_end;
    return server.isolation == connection_isolation::read_committed;
}

/// Returns true if BEGIN on the standby would get the isolation level that the routing has assumed.
/// A snapshot that was lost cannot be taken again.
bool may_join_transaction(const routing::session_tracker& tracker, const server_connection& server)
{
    if (!tracker.is_repeatable_read())
        return server.isolation == connection_isolation::read_committed;
    if (tracker.has_standby_snapshot() || server.isolation == connection_isolation::serializable)
        return false;
    return server.isolation == connection_isolation::repeatable_read ||
           tracker.modes().level == routing::isolation::repeatable_read;
}

/// Returns true if the snapshot must precede the request, which is a Query or a single
/// statement. Within other requests, take_snapshot_in_request() serves.
bool must_take_snapshot(session_state& session)
{
    const auto& work = session.work();
    return session.transaction.status() == 'T' && work.request.facts &&
           (work.request.items.empty() || work.request.is_single_statement) &&
           needs_earlier_snapshot(session.record, session.transaction, *work.request.facts);
}

constexpr std::string_view isolation_query = "SHOW default_transaction_isolation";

connection_isolation isolation_named(std::string_view level)
{
    if (level == "serializable") return connection_isolation::serializable;
    return level == "repeatable read" ? connection_isolation::repeatable_read
                                      : connection_isolation::read_committed;
}

/// Queries a standby's default isolation level, once for each connection and set of settings.
/// Returns false if the query fails.
task<bool> learn_isolation(session_state& session, server_connection& server)
{
    if (server.isolation != connection_isolation::unknown) co_return true;
    if (server.residue.has(residue::read_transaction)) co_return true;
    const auto level = co_await run_internal(session, server, isolation_query);
    if (level) server.isolation = isolation_named(level.value());
    co_return level.has_succeeded;
}

task<bool> join_standby(session_state& session, server_connection& server)
{
    if (!co_await learn_isolation(session, server) || server.is_broken()) co_return false;
    const bool joins = server.residue.has(residue::read_transaction) ||
                       (session.transaction.status() != 'I' &&
                        may_join_transaction(session.record.tracker, server));
    // A setting that fails on the standby keeps the rest of the transaction on the primary.
    if (joins && !co_await replay_transaction(session, server)) co_return false;
    co_return is_standby_ready(session, server);
}

bool lacks_definitions(session_state& session, const server_connection& server)
{
    return !session.checkout.is_exclusive && !server.missing_definitions(session.record).empty();
}

/// Returns the prepared statements of other sessions that the request could see.
std::vector<std::string> visible_statements(session_state& session, server_connection& server)
{
    if (!session.work().request.facts) return {};
    return foreign_statements(session.record, session.checkout, session.work(), server,
                              *session.work().request.facts);
}

// Discards a connection's cached plans after a new object has hidden one of the same name. Such a
// plan would use other objects than pgtorii's analysis assumes, and than a new session would.

/// Returns true if the standby is known to have replayed the DDL. That is tracked only with causal
/// reads or the query cache.
bool has_replayed_ddl(const client& client, server_connection& server, clock::time_point hidden_at)
{
    if (!client.cluster().cache && client.settings->causal_reads == config::causality::off)
        return false;
    auto& board = client.cluster().causal;
    const auto ticket = server.plan_age.ticket(hidden_at, [&board] { return board.request(); });
    if (board.has_replayed(server.node(), ticket))
        return client.cluster().is_position_known(server);
    board.want();
    return false;
}

/// Returns true if the plans of an idle connection must be discarded before the current request.
bool must_discard_plans(const session_state& session, server_connection& server)
{
    const auto hidden_at = session.client.catalog().name_hidden_at();
    const bool is_standby = !session.is_main(server);
    if (server.plan_age.is_current(hidden_at, is_standby)) [[likely]]
        return false;
    // DISCARD takes a snapshot, so it must not precede SET TRANSACTION or LOCK.
    const bool is_allowed =
        server.status == 'I' || (server.status == 'T' && session.work().request.facts &&
                                 routing::needs_catalog(*session.work().request.facts));
    return is_allowed && (server.plan_age.is_discard_due(hidden_at, clock::now()) ||
                          has_replayed_ddl(session.client, server, hidden_at));
}

[[gnu::always_inline]] inline due when_due(setup_step step, session_state& session,
                                           server_connection& server)
{
    auto& record = session.record;
    const auto& client = session.client;
    const auto& transaction = session.transaction;
    const auto& checkout = session.checkout;
    const auto& work = session.work();
    switch (step) {
    case setup_step::foreign_custom_settings:
        return due_if(!(server.custom_names == record.custom_names) &&
                      exposes_foreign_settings(session, server));
    case setup_step::stale_transaction:
        return due_if(is_left_in_transaction(transaction, checkout, server));
    case setup_step::outdated_plans: return due_if(must_discard_plans(session, server));
    case setup_step::primary_identity:  // A Query that only reads commits nothing.
        return due_if(lacks_primary_run(client, checkout, server) &&
                      !(work.request.plain_read && work.request.items.empty() &&
                        transaction.status() == 'I'));
    case setup_step::settings:
        return due_if(lacks_settings(record, checkout, server) && !work.request.needs_no_settings,
                      due::as_reset);
    case setup_step::application_name:  // Its Query drops the unnamed statement.
        return due_if(lacks_application_name(client, server) && !work.request.needs_no_settings,
                      work.needed_statements.empty() ? due::with_request : due::now);
    case setup_step::definitions:
        return due_if(server.status == 'I' && lacks_definitions(session, server));
    case setup_step::foreign_statements:
        return due_if(!visible_statements(session, server).empty());
    case setup_step::deferred_begin:
        return due_if(transaction.is_deferred() && server.node() == checkout.main_node(),
                      work.request.sends_deferred_begin ? due::with_request : due::now);
    case setup_step::snapshot:
        return due_if(must_take_snapshot(session) && server.node() == checkout.main_node());
    case setup_step::standby_part:
        if (server.node() == checkout.main_node() || is_standby_ready(session, server)) break;
        return joins_with_request(session, server) ? due::with_request : due::now;
    case setup_step::channels: return due_if(session.channels.must_reclaim(server.node()));
    case setup_step::sequence_values:
        return due_if(!work.request.plain_read && reads_foreign_sequences(session, server));
    case setup_step::prepared_statements:
        return due_if(!work.needed_statements.empty() && lacks_statements(record, work, server));
    case setup_step::count: break;
    }
    return due::never;
}

/// The test for a pipelined request, which cannot rely on the unanswered ones before it.
bool blocks_pipeline(setup_step step, session_state& session, server_connection& server)
{
    const auto& client = session.client;
    const auto& work = session.work();
    switch (step) {
    case setup_step::foreign_custom_settings:
        return !session.checkout.is_exclusive && !client.settings->allow_empty_custom_settings &&
               !server.custom_names.is_subset_of(session.record.custom_names);
    case setup_step::outdated_plans:
        return session.is_main(server)
                   ? !server.plan_age.is_current(client.catalog().name_hidden_at(), false)
                   : when_due(step, session, server) != due::never;
    case setup_step::definitions: return lacks_definitions(session, server);
    case setup_step::prepared_statements: {
        if (work.request.replaces_unnamed()) return false;
        const auto& statement = *work.request.items.front().statement;
        // The result type is not checked in a failed transaction, which a queued request may end.
        return (statement.name.empty() && work.pipeline->has_replaced_unnamed()) ||
               session.transaction.status() == 'E' ||
               lacks_statement(session.record, server, statement, statement.link_name()) ||
               must_check_result_type(session, {.type = request_framing::kind::extended}, server);
    }
    default: return false;  // The pipeline's first request has had it, and none undoes it.
    }
}

/// Returns false if the connection is lost.
runtime::task<bool> discard_outdated_plans(session_state& session, server_connection& server)
{
    const auto now = clock::now();
    const bool has_ddl =
        session.is_main(server) ||
        has_replayed_ddl(session.client, server, session.client.catalog().name_hidden_at());
    internal_messages{session.worker(), server}.run("DISCARD PLANS").sync().send();
    if (!co_await finish_internal(session, server)) co_return false;
    server.note_plans_discarded();
    server.plan_age.note_no_plans(now, has_ddl);
    co_return true;
}

/// Returns false if the step fails.
task<bool> run_step(setup_step step, session_state& session, server_connection& server)
{
    switch (step) {
    case setup_step::stale_transaction:
        (void)co_await run_internal(session, server, "ROLLBACK");
        co_return !server.is_broken() && server.status == 'I';
    case setup_step::outdated_plans: co_return co_await discard_outdated_plans(session, server);
    case setup_step::primary_identity: co_return co_await query_primary_run(session, server);
    case setup_step::settings: co_return co_await replay_settings(session, server);
    case setup_step::application_name:
        co_return co_await run_internal(session, server, application_name_sql(session.client));
    case setup_step::definitions: co_await replay_definitions(session, server); break;
    case setup_step::foreign_statements: {
        internal_messages out{session.worker(), server};
        for (const auto& name : visible_statements(session, server)) out.drop_statement(name);
        out.sync().send();
        co_return co_await finish_internal(session, server);
    }
    case setup_step::deferred_begin: co_return co_await replay_transaction(session, server);
    case setup_step::snapshot:
        if (co_await run_internal(session, server, "SELECT 1")) session.transaction.note_snapshot();
        co_return !server.is_broken();
    case setup_step::standby_part: co_return co_await join_standby(session, server);
    // These are left to prepare_connection(), which may take another connection or fail the
    // request.
    case setup_step::foreign_custom_settings:
    case setup_step::channels:
    case setup_step::sequence_values:
    case setup_step::prepared_statements:
    case setup_step::count: break;
    }
    co_return true;
}

constexpr auto all_steps = [] {
    std::array<setup_step, static_cast<std::size_t>(setup_step::count)> steps{};
    for (std::size_t i = 0; i < steps.size(); ++i) steps[i] = static_cast<setup_step>(i);
    return steps;
}();

/// The fold lets the compiler resolve each switch.
template <std::size_t... Index>
bool has_step_due(session_state& session, server_connection& server, due from,
                  std::index_sequence<Index...> /*all*/)
{
    return ((when_due(all_steps[Index], session, server) >= from) || ...);
}

/// Returns true if the connection will have another application_name than the client.
bool lacks_application_name_after(const client& client, const server_connection& server,
                                  const std::vector<std::string>& statements)
{
    const bool resets = std::ranges::any_of(statements, [](std::string_view each) {
        return each == "RESET ALL" || each == "DISCARD ALL";
    });
    if (!resets) return lacks_application_name(client, server);
    return std::ranges::any_of(server.parameters, [&client](const auto& at_login) {
        return at_login.first == "application_name" && at_login.second != client.application_name();
    });
}

/// Runs the statements and the rest of the session's setup in one round trip. Each is a Query of
/// its own, because it may change how the server reads the next.
task<bool> replay_in_one_batch(session_state& session, server_connection& server,
                               const std::vector<std::string>& statements)
{
    auto& worker = session.worker();
    const bool is_idle = server.status == 'I';
    const auto defining = is_idle ? server.missing_definitions(session.record) : std::string{};
    const bool asks_isolation =
        is_idle && server.isolation == connection_isolation::unknown && !session.is_main(server);
    {
        const server_connection::scoped_cork cork{server};
        for (const auto& each : statements) send_internal_query(worker, server, each);
        if (lacks_application_name_after(session.client, server, statements))
            send_internal_query(worker, server, application_name_sql(session.client));
        if (!defining.empty()) send_internal_query(worker, server, defining);
        if (asks_isolation) send_internal_query(worker, server, isolation_query);
    }
    const auto result = co_await finish_internal(session, server);
    if (!defining.empty()) server.note_defined(session.record);
    if (result && asks_isolation) server.isolation = isolation_named(result.value());
    co_return result.has_succeeded;
}

/// After a failure, starts from the defaults and awaits each statement, to find the one that the
/// server refuses. There is none if the cause was a setting of the previous session.
task<bool> replay_one_by_one(session_state& session, server_connection& server, bool discards_all)
{
    auto& settings = session.record.settings;
    server.settings = session_settings::with_unknown(server.settings);
    // The reset would destroy state that is not recorded.
    if (server.is_broken() || server.status != 'I' || !settings.is_certain() ||
        server.residue.has(residue::unknown_state))
        co_return false;
    server.settings_version = server_connection::unknown_version;
    auto statements =
        session_settings::statements_between(server.settings, settings.link_settings());
    statements.emplace(statements.begin(), discards_all ? "DISCARD ALL" : "DISCARD PLANS");
    for (const auto& each : statements) {
        if (co_await run_internal(session, server, each)) continue;
        session.work().internal.note_refused_setting(each);
        co_return false;
    }
    co_return true;
}

/// Queues the reset as a transaction of its own.
void queue_separate_reset(server_connection& server, internal_messages& out)
{
    for (const std::string_view sql :
         {"BEGIN", "RESET SESSION AUTHORIZATION", "RESET ROLE", "RESET ALL", "COMMIT"})
        out.parse({}, sql).bind({}, {}).execute({});
    out.close_statement({});
    server.statements.erase(std::string{});
    server.may_have_odd_settings = false;
}

/// Queues the reset as the start of the request's transaction.
void queue_prepared_reset(server_connection& server, internal_messages& out)
{
    for (const auto& [name, sql] : reset_statements()) {
        if (auto& entry = server.statements[name]; entry.id != catalog_statement) {
            out.close_statement(name).parse(name, sql);
            entry = {.id = catalog_statement};
        }
        out.bind({}, name).execute({});
    }
}

/// Returns true if the request could notice the prepared statements of the reset.
bool may_notice_reset_statements(const session_record& record,
                                 const routing::statement_facts& statement)
{
    return statement.effects_unknown || statement.lists_statements || statement.runs_texts ||
           std::ranges::any_of(reset_statements(), [&record](const auto& each) {
               return record.prepared.find(each.name) != nullptr;
           });
}

/// Returns true if the reset may be part of the request's transaction, which costs far less. Only
/// an error then undoes it, and nothing must read the session's state from the server afterwards.
bool may_reset_in_transaction(session_state& session, const server_connection& server)
{
    using routing::statement_effects;
    const auto& facts = session.work().request.facts;
    if (server.may_have_odd_settings || session.transaction.status() != 'I' || !facts ||
        facts->is_multi() || session.effects.facts_may_be_stale())
        return false;
    if (session.work().request.items.empty() && keeps_implicit_block(server)) return false;
    const auto& statement = facts->first();
    return (statement.kind == routing::statement_kind::select || routing::writes_rows(statement)) &&
           !may_notice_reset_statements(session.record, statement) &&
           !possible_effects(session, facts, session.is_main(server))
                .leaves(~unsigned{statement_effects::sequence_values});
}

/// Returns true for one statement before which pgtorii sends no Sync of its own.
bool is_plain_query(const routing::query_facts& facts)
{
    return facts.is_self_contained ||
           (!facts.is_multi() && facts.first().kind == routing::statement_kind::select &&
            !facts.uses_process_ids && facts.first().executed.empty());
}

/// Returns true if RESET ALL gives the connection the client's application_name.
bool keeps_application_name(const client& client, const server_connection& server)
{
    return server.application_name == client.application_name() &&
           std::ranges::none_of(server.parameters, [&server](const auto& at_login) {
               return at_login.first == "application_name" &&
                      at_login.second != server.application_name;
           });
}

}  // namespace

server_connection* ready_connection(session_state& session, int node, bool resets_inline)
{
    auto* const server = session.checkout.connection_to(node);
    const bool is_ready = server && server->ledger.is_idle() && server->cancels_under_way == 0 &&
                          !server->residue.has(residue::late_cancel) &&
                          !has_step_due(session, *server, resets_inline ? due::now : due::as_reset,
                                        std::make_index_sequence<all_steps.size()>{});
    return is_ready ? server : nullptr;
}

bool joins_with_request(const session_state& session, const server_connection& server)
{
    const auto& transaction = session.transaction;
    return transaction.is_deferred() && session.work().request.may_begin_on_standby &&
           transaction.status() == 'T' && !transaction.is_in_request() &&
           server.node() != session.checkout.main_node() && server.status == 'I' &&
           !server.residue.has(residue::read_transaction) &&
           !server.residue.has(residue::closing) &&
           server.isolation == connection_isolation::read_committed;
}

bool is_ready_for_pipelining(session_state& session, server_connection& server)
{
    return std::ranges::none_of(
        all_steps, [&](setup_step step) { return blocks_pipeline(step, session, server); });
}

task<bool> replay_session_state(session_state& session, server_connection& server)
{
    for (const auto step : all_steps) {
        if (step == setup_step::foreign_statements) break;
        if (when_due(step, session, server) != due::never &&
            !co_await run_step(step, session, server))
            co_return false;
    }
    co_return true;
}

task<connection_readiness> replay_state(session_state& session, server_connection& server)
{
    auto& work = session.work();
    auto& client = session.client;
    work.internal.forget_error();
    // Wait for pending internal work, such as a ROLLBACK or a cancel request.
    const bool serves_request = session.transaction.is_in_request() && server.ledger.awaits_sync();
    const auto is_free = [&server, serves_request] {
        const bool has_answered =
            serves_request ? server.ledger.is_settled() : server.ledger.is_idle();
        return has_answered && server.cancels_under_way == 0;
    };
    if (!is_free()) {
        bool is_connected = true;
        co_await client.wait_until([&] {
            is_connected =
                serves_request ? pump_replies(session, server) : pump_internal(session, server);
            return !is_connected || is_free();
        });
        if (!is_connected || client.is_over() || !is_free()) co_return connection_readiness::lost;
    }
    // A connection that has served a part of this request already has the session's state.
    if (serves_request) co_return connection_readiness::ready;
    for (const auto step : all_steps) {
        if (when_due(step, session, server) == due::never ||
            co_await run_step(step, session, server))
            continue;
        const bool is_healthy =
            step == setup_step::standby_part && !server.is_broken() && server.ledger.is_idle();
        co_return is_healthy ? connection_readiness::not_shareable : connection_readiness::lost;
    }
    const bool is_usable =
        session.is_main(server) || (!server.is_broken() && server.ledger.is_idle());
    co_return is_usable ? connection_readiness::ready : connection_readiness::lost;
}

task<bool> replay_settings(session_state& session, server_connection& server)
{
    auto& record = session.record;
    const auto wanted = record.settings.version();
    const auto settings = record.settings.link_settings();
    const bool needs_full_comparison =
        server.settings_version == server_connection::unknown_version ||
        (record.settings.is_certain() && !record.settings.is_in_order());
    auto statements = needs_full_comparison
                          ? session_settings::statements_between(server.settings, settings)
                          : record.settings.statements_after(server.settings_version);
    if (server.residue.has(residue::foreign_plans) &&
        (statements.empty() || statements.back() != "DISCARD PLANS"))
        statements.emplace_back("DISCARD PLANS");
    if (statements.empty()) {
        server.settings_version = wanted;
        server.settings = settings;
        co_return true;
    }
    const bool discards_plans = statements.back() == "DISCARD PLANS";
    const bool discards_all = statements.front() == "DISCARD ALL";
    if (!needs_full_comparison ||
        !session_settings::have_same_characteristics(server.settings, settings))
        server.isolation = connection_isolation::unknown;
    bool is_replayed = co_await replay_in_one_batch(session, server, statements);
    if (!is_replayed) is_replayed = co_await replay_one_by_one(session, server, discards_all);
    if (!is_replayed) co_return false;
    if (discards_all) server.forget_discarded();
    if (discards_plans) server.note_plans_discarded();
    server.settings_version = wanted;
    server.settings = settings;
    co_return true;
}

task<> replay_definitions(session_state& session, server_connection& server)
{
    const auto sql = server.missing_definitions(session.record);
    if (sql.empty() || server.status != 'I') co_return;
    (void)co_await run_internal(session, server, sql);
    server.note_defined(session.record);
}

bool may_reset_inline(session_state& session, const request_framing& framing,
                      const server_connection& server)
{
    if (server.settings_version != server_connection::unknown_version) return false;
    const auto& work = session.work();
    const bool is_single = framing.type == request_framing::kind::query
                               ? is_plain_query(*work.request.facts)
                               : work.request.is_single_statement;
    auto& settings = session.record.settings;
    return is_single && framing.is_whole && server.status == 'I' &&
           !session.transaction.is_in_request() && !server.residue.has(residue::foreign_plans) &&
           settings.is_certain() && !settings.has_uncommitted() &&
           session_settings::are_equal(settings.link_settings(), {}) &&
           session_settings::is_only_unknown(server.settings) &&
           keeps_application_name(session.client, server);
}

void queue_reset(session_state& session, server_connection& server)
{
    const bool is_in_transaction = may_reset_in_transaction(session, server);
    internal_messages out{session.worker(), server, consumer::prelude};
    if (is_in_transaction)
        queue_prepared_reset(server, out);
    else
        queue_separate_reset(server, out);
    out.queue();
    server.settings = nullptr;
    server.settings_version = session.record.settings.version();
    session.work().progress.has_sent_reset = true;
    session.work().progress.is_reset_undoable = is_in_transaction;
}

}  // namespace pgtorii::core
