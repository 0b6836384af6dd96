#include "core/session/checkout/setup_steps.hpp"

#include "core/session/analyze/named_statements.hpp"
#include "core/session/checkout/custom_setting_names.hpp"
#include "core/session/checkout/earlier_snapshot.hpp"
#include "core/session/checkout/outdated_plans.hpp"
#include "core/session/checkout/state_replay.hpp"
#include "core/session/checkout/statement_preparation.hpp"
#include "core/session/checkout/statement_replay.hpp"
#include "core/session/parts/connections.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "core/session/replies/internal_query.hpp"
#include "core/session/replies/primary_identity.hpp"
#include "core/session/replies/replies.hpp"
#include "core/session/replies/transaction_replay.hpp"

#include <algorithm>
#include <array>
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
    custom_settings,
    // The steps above give a connection the state that outlasts transactions.
    foreign_statements,
    deferred_begin,
    snapshot,
    standby_part,  ///< A standby's isolation level, and its part of the transaction.
    channels,
    prepared_statements,
    count,
};

/// Returns true if the internal ROLLBACK on a standby has failed. A recovery conflict can cancel
/// any statement, even that one.
bool is_left_in_transaction(const transaction& transaction, const checkout& checkout,
                            const server_link& link)
{
    return link.status != 'I' && !link.residue.has(residue::read_transaction) &&
           (transaction.status() == 'I' || link.node() != checkout.main_node());
}

/// Returns true if a standby's connection can serve the request as it is. A standby rejects
/// SERIALIZABLE. With REPEATABLE READ, a transaction or request that continues elsewhere would see
/// two snapshots.
bool is_standby_ready(const session_state& session, const server_link& link)
{
    if (session.transaction.status() != 'I') {
        return link.residue.has(residue::read_transaction) &&
               link.transaction_settings == session.record.settings.transaction_change_count();
    }
    if (link.isolation == link_isolation::repeatable_read) return session.work().request.has_end;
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

/// Returns true if the snapshot must precede the request, which is a Query or a single
/// statement. Within other requests, take_snapshot_in_request() serves.
bool must_take_snapshot(session_state& session)
{
    const auto& work = session.work();
    return session.transaction.status() == 'T' && work.request.facts &&
           (work.request.items.empty() || work.request.is_single_statement) &&
           needs_earlier_snapshot(session.record, session.transaction, *work.request.facts);
}

task<bool> join_standby(session_state& session, server_link& link)
{
    if (!co_await learn_isolation(session, link) || link.is_broken()) co_return false;
    const bool joins =
        link.residue.has(residue::read_transaction) ||
        (session.transaction.status() != 'I' && may_join_transaction(session.record.tracker, link));
    // A setting that fails on the standby keeps the rest of the transaction on the primary.
    if (joins && !co_await replay_transaction(session, link)) co_return false;
    co_return is_standby_ready(session, link);
}

bool lacks_custom_settings(session_state& session, const server_link& link)
{
    const auto& own = session.record.custom_names;
    return !(link.custom_names == own) && !session.checkout.is_exclusive &&
           !link.custom_names.statement_for(own).empty();
}

/// Returns the prepared statements of other sessions that the request could see.
std::vector<std::string> visible_statements(session_state& session, server_link& link)
{
    if (!session.work().request.facts) return {};
    return foreign_statements(session.record, session.checkout, session.work(), link,
                              *session.work().request.facts);
}

[[gnu::always_inline]] inline due when_due(setup_step step, session_state& session,
                                           server_link& link)
{
    auto& record = session.record;
    const auto& client = session.client;
    const auto& transaction = session.transaction;
    const auto& checkout = session.checkout;
    const auto& work = session.work();
    switch (step) {
    case setup_step::foreign_custom_settings:
        return due_if(!(link.custom_names == record.custom_names) &&
                      exposes_foreign_settings(session, link));
    case setup_step::stale_transaction:
        return due_if(is_left_in_transaction(transaction, checkout, link));
    case setup_step::outdated_plans: return due_if(must_discard_plans(session, link));
    case setup_step::primary_identity:  // A Query that only reads commits nothing.
        return due_if(lacks_primary_run(client, checkout, link) &&
                      !(work.request.plain_read && work.request.items.empty() &&
                        transaction.status() == 'I'));
    case setup_step::settings:
        return due_if(lacks_settings(record, checkout, link) && !work.request.needs_no_settings,
                      due::as_reset);
    case setup_step::application_name:  // Its Query drops the unnamed statement.
        return due_if(lacks_application_name(client, link),
                      work.needed_statements.empty() ? due::with_request : due::now);
    case setup_step::custom_settings:
        return due_if(link.status == 'I' && lacks_custom_settings(session, link));
    case setup_step::foreign_statements: return due_if(!visible_statements(session, link).empty());
    case setup_step::deferred_begin:
        return due_if(transaction.is_deferred() && link.node() == checkout.main_node(),
                      work.request.sends_deferred_begin ? due::with_request : due::now);
    case setup_step::snapshot:
        return due_if(must_take_snapshot(session) && link.node() == checkout.main_node());
    case setup_step::standby_part:
        return due_if(link.node() != checkout.main_node() && !is_standby_ready(session, link));
    case setup_step::channels: return due_if(session.channels.must_reclaim(link.node()));
    case setup_step::prepared_statements:
        return due_if(!work.needed_statements.empty() && lacks_statements(record, work, link));
    case setup_step::count: break;
    }
    return due::never;
}

/// The test for a pipelined request, which cannot rely on the unanswered ones before it.
bool blocks_pipeline(setup_step step, session_state& session, server_link& link)
{
    const auto& client = session.client;
    const auto& work = session.work();
    switch (step) {
    case setup_step::foreign_custom_settings:
        return !session.checkout.is_exclusive && !client.settings->allow_empty_custom_settings &&
               !link.custom_names.is_subset_of(session.record.custom_names);
    case setup_step::outdated_plans:
        return session.is_main(link)
                   ? !link.plan_age.is_current(client.catalog().name_hidden_at(), false)
                   : when_due(step, session, link) != due::never;
    case setup_step::custom_settings: return lacks_custom_settings(session, link);
    case setup_step::prepared_statements: {
        if (work.request.replaces_unnamed()) return false;
        const auto& statement = *work.request.items.front().statement;
        // The result type is not checked in a failed transaction, which a queued request may end.
        return (statement.name.empty() && work.pipeline->has_replaced_unnamed()) ||
               session.transaction.status() == 'E' ||
               lacks_statement(session.record, link, statement, statement.link_name()) ||
               must_check_result_type(session, {.type = request_framing::kind::extended}, link);
    }
    default: return false;  // The pipeline's first request has had it, and none undoes it.
    }
}

/// Returns false if the step fails.
task<bool> run_step(setup_step step, session_state& session, server_link& link)
{
    switch (step) {
    case setup_step::stale_transaction:
        (void)co_await run_internal(session, link, "ROLLBACK");
        co_return !link.is_broken() && link.status == 'I';
    case setup_step::outdated_plans: co_return co_await discard_outdated_plans(session, link);
    case setup_step::primary_identity: co_return co_await query_primary_run(session, link);
    case setup_step::settings: co_return co_await replay_settings(session, link);
    case setup_step::application_name:
        co_return co_await run_internal(session, link, application_name_sql(session.client));
    case setup_step::custom_settings: co_await define_custom_settings(session, link); break;
    case setup_step::foreign_statements: {
        internal_messages out{session.home(), link};
        for (const auto& name : visible_statements(session, link)) out.drop_statement(name);
        out.sync().send();
        co_return co_await finish_internal(session, link);
    }
    case setup_step::deferred_begin: co_return co_await replay_transaction(session, link);
    case setup_step::snapshot:
        if (co_await run_internal(session, link, "SELECT 1")) session.transaction.note_snapshot();
        co_return !link.is_broken();
    case setup_step::standby_part: co_return co_await join_standby(session, link);
    // These are left to prepare_connection(), which may take another connection or fail the
    // request.
    case setup_step::foreign_custom_settings:
    case setup_step::channels:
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
bool has_step_due(session_state& session, server_link& link, due from,
                  std::index_sequence<Index...> /*all*/)
{
    return ((when_due(all_steps[Index], session, link) >= from) || ...);
}

}  // namespace

server_link* ready_connection(session_state& session, int node, bool resets_inline)
{
    auto* const link = session.checkout.connection_to(node);
    const bool is_ready = link && link->ledger.is_idle() && link->cancels_under_way == 0 &&
                          !link->residue.has(residue::late_cancel) &&
                          !has_step_due(session, *link, resets_inline ? due::now : due::as_reset,
                                        std::make_index_sequence<all_steps.size()>{});
    return is_ready ? link : nullptr;
}

bool is_ready_for_pipelining(session_state& session, server_link& link)
{
    return std::ranges::none_of(
        all_steps, [&](setup_step step) { return blocks_pipeline(step, session, link); });
}

task<bool> replay_session_state(session_state& session, server_link& link)
{
    for (const auto step : all_steps) {
        if (step == setup_step::foreign_statements) break;
        if (when_due(step, session, link) != due::never && !co_await run_step(step, session, link))
            co_return false;
    }
    co_return true;
}

task<connection_readiness> replay_state(session_state& session, server_link& link)
{
    auto& work = session.work();
    auto& client = session.client;
    work.internal.forget_error();
    // Wait for pending internal work, such as a ROLLBACK or a cancel request.
    const bool serves_request = session.transaction.is_in_request() && link.ledger.awaits_sync();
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
    for (const auto step : all_steps) {
        if (when_due(step, session, link) == due::never || co_await run_step(step, session, link))
            continue;
        const bool is_healthy =
            step == setup_step::standby_part && !link.is_broken() && link.ledger.is_idle();
        co_return is_healthy ? connection_readiness::not_shareable : connection_readiness::lost;
    }
    const bool is_usable = session.is_main(link) || (!link.is_broken() && link.ledger.is_idle());
    co_return is_usable ? connection_readiness::ready : connection_readiness::lost;
}

}  // namespace pgtorii::core
