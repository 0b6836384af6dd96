#include "core/session/checkout/deferred_begin.hpp"

#include "core/base/time_limits.hpp"
#include "core/session/analyze/analyze.hpp"
#include "core/session/analyze/possible_effects.hpp"
#include "core/session/checkout/setup_steps.hpp"
#include "core/session/failure/recovery.hpp"
#include "core/session/parts/internal_messages.hpp"
#include "core/session/parts/session_state.hpp"
#include "core/session/parts/statement_statistics.hpp"
#include "core/session/replies/internal_query.hpp"
#include "core/session/replies/replies.hpp"
#include "core/session/route/route.hpp"
#include "protocol/client_messages.hpp"

#include <algorithm>
#include <chrono>
#include <span>
#include <string_view>
#include <utility>

namespace pgtorii::core {

using routing::statement_kind;
using runtime::task;

namespace {

/// Returns true if `input` goes on after its first request.
bool has_several_requests(std::span<const std::byte> input)
{
    while (const auto message = protocol::whole_message(input)) {
        input = input.subspan(message->whole.size());
        if (message->type == 'Q' || message->type == 'S') return !input.empty();
    }
    return false;
}

/// Sends what the server would have sent for a transaction control statement.
void answer_transaction_control(session_state& session, server_connection& primary,
                                const request_framing& framing, const sole_statement& statement,
                                std::string_view tag)
{
    auto& client = session.client;
    auto& work = session.work();
    const char status = statement.facts->first().kind == statement_kind::begin ? 'T' : 'I';
    if (!work.request.items.empty() && client.settings->log_statement)
        client.log_statement(statement.sql);
    work.progress = {};
    work.timer.wait_time = session.now() - client.state_since;
    record_without_server(client, session.record, work, statement.sql, execution_kind::local, 0);
    session.record.tracker.sent(*statement.facts, *client.rules());
    complete_without_server(session, primary, statement.facts->first(), tag, status);

    add_completion(session, tag);
    send_ready(session);
    client.input.consume(framing.bytes);
}

/// Returns true if the standby accepts the setting whenever the primary would, despite any lag.
bool may_set_on_standby(session_state& session, routing::setting_change change,
                        std::string_view name, std::string_view sql)
{
    if (change != routing::setting_change::set_local || !session.record.settings.can_record(sql))
        return false;
    if (name == "role") {
        // The standby may lack a REVOKE that has bypassed this process.
        if (session.causal.is_cluster_wide()) return false;
        const auto& client = session.client;
        return session.cluster().roles.contains(
            {session.work().request.read_node, client.user(), client.catalog().generation, sql});
    }
    return name.contains('.') || name == "search_path" || name == "statement_timeout" ||
           name == "lock_timeout" || name == "work_mem";
}

void route_setting_to_standby(session_state& session, const request_framing& framing,
                              request_route& route)
{
    auto& checkout = session.checkout;
    const int node = session.work().request.read_node;
    if (route.choice.target != routing::target::primary || node == checkout.main_node() ||
        !can_serve_reads(session.cluster(), checkout, node) ||
        !session.record.tracker.is_shareable() || session.record.tracker.is_repeatable_read()) {
        return;
    }
    const auto statement = sole_statement_of(session.client.unread(), session.work(), framing);
    if (!statement || statement->facts->matches_query_pattern) return;

    const auto& first = statement->facts->first();
    if (!session.client.rules()->may_balance_after(first)) return;
    if (first.is_from_current) return;
    const auto may_assign = [&](const routing::assignment& each) {
        return may_set_on_standby(session, each.change, each.name, each.sql);
    };
    const bool may_set = statement->assignments.empty()
                             ? may_set_on_standby(session, first.change, first.name, statement->sql)
                             : std::ranges::all_of(statement->assignments, may_assign);
    if (may_set && possible_effects(session, statement->facts, false).state ==
                       routing::statement_effects::recorded_settings)
        route = {.node = node,
                 .choice = {routing::target::balanced, routing::reason::read_balanced}};
}

/// Returns true for a whole request with one SELECT, before which pgtorii sends no Sync of its own.
bool is_lone_select(const session_work& work, const request_framing& framing)
{
    const auto& facts = work.request.facts;
    const bool is_single =
        framing.type == request_framing::kind::query || work.request.is_single_statement;
    return is_single && framing.is_whole && facts && !facts->is_multi() &&
           facts->first().kind == statement_kind::select && !facts->uses_process_ids &&
           !facts->names_statements;
}

/// Returns true if the BEGIN of a deferred transaction has already been sent to the primary.
bool has_sent_begin(const server_connection& primary)
{
    return primary.status != 'I' || !primary.ledger.is_idle();
}

/// Sends BEGIN without waiting if the deferral expires while a standby runs a request, so that
/// idle_session_timeout does not apply. The transaction's settings follow after the request.
void begin_during_read(session_state& session)
{
    if (!has_deferral_expired(session)) return;
    auto* const primary = session.checkout.main_connection();
    if (!primary || has_sent_begin(*primary) || !may_begin_on(session.cluster(), *primary) ||
        lacks_settings(session.record, session.checkout, *primary))
        return;
    send_application_name(session, *primary);
    primary->transaction_settings = 0;
    send_internal_query(session.worker(), *primary,
                        session.record.tracker.modes().begin_statement(false));
}

std::chrono::milliseconds interval_for(const session_record& record,
                                       const server_connection* primary)
{
    const auto own = record.settings.keepalive().length();
    return primary ? std::min(own, primary->keepalive.length()) : own;
}

bool needs_keepalive(const worker_context& worker, const session_record& record,
                     const server_connection& server)
{
    return worker.loop.now() - server.last_request_at >= interval_for(record, &server);
}

/// Returns null unless the primary has begun the transaction and can take a message.
server_connection* waiting_primary(session_state& session)
{
    if (session.transaction.status() == 'I' || session.transaction.is_lost()) return nullptr;
    auto* const server = session.checkout.main_connection();
    return server && has_sent_begin(*server) && !server->residue.has(residue::lost) &&
                   server->residue.accepts_messages()
               ? server
               : nullptr;
}

void stop_timeout(session_state& session)
{
    auto* const primary = waiting_primary(session);
    if (!primary || std::exchange(session.work().is_timeout_suspended, true)) return;
    internal_messages{session.worker(), *primary}.flush().send();
}

/// Stops the timeout for a deferred BEGIN, because it may be about to expire on an idle connection.
void suspend_session_timeout(worker_context& worker, const session_record& record,
                             server_connection& primary)
{
    if (needs_keepalive(worker, record, primary)) internal_messages{worker, primary}.flush().send();
}

}  // namespace

bool is_deferrable_begin(const session_state& session, const request_framing& framing)
{
    auto& client = session.client;
    const auto& facts = session.work().request.facts;
    if (!facts || facts->first().kind != statement_kind::begin) return false;
    // Requests can be pipelined after a BEGIN only if the client would learn of its failure.
    if (has_several_requests(client.unread().subspan(framing.bytes)) &&
        !session.transaction.expects_standby_only())
        return false;
    // A pgtorii command in the same request has opened a portal, which must survive in the
    // transaction block.
    if (session.work().portals.has_named()) return false;
    const auto& begin = facts->first();
    const bool is_unpinned = !session.pinning.is_pinned() && !has_unmovable_state(session) &&
                             !session.effects.may_have_unknown_state() &&
                             !session.effects.need_review();
    if (!client.settings->defer_begin || !is_unpinned || session.transaction.status() != 'I' ||
        client.settings->log_per_node_statement || client.settings->notice_per_node_statement ||
        begin.begin_read_write || begin.begin_isolation == routing::isolation::serializable) {
        return false;
    }
    const auto statement = sole_statement_of(client.unread(), session.work(), framing);
    return statement && is_certain_to_succeed(*statement);
}

bool defer_begin(session_state& session, server_connection& server, const request_framing& framing)
{
    // The session may have changed during the checkout.
    if (server.node() != session.cluster().view->primary || !is_deferrable_begin(session, framing))
        return false;
    const auto statement = sole_statement_of(session.client.unread(), session.work(), framing);
    session.transaction.forget_ended_reads();
    suspend_session_timeout(session.worker(), session.record, server);
    answer_transaction_control(session, server, framing, *statement, tag_of_begin(*statement));
    session.transaction.defer();
    return true;
}

bool end_deferred(session_state& session, const request_framing& framing)
{
    const auto& facts = session.work().request.facts;
    const auto kind = facts ? facts->first().kind : statement_kind::unparsed;
    if (kind != statement_kind::commit && kind != statement_kind::rollback) return false;
    auto* const primary = session.checkout.main_connection();
    if (!primary || has_sent_begin(*primary) || facts->first().chain ||
        session.transaction.status() != 'T' || session.transaction.needs_primary() ||
        session.effects.need_review()) {
        return false;
    }
    const auto statement = sole_statement_of(session.client.unread(), session.work(), framing);
    if (!statement || !is_certain_to_succeed(*statement)) return false;
    session.transaction.end_deferral();
    session.work().postponed.reset();
    answer_transaction_control(session, *primary, framing, *statement,
                               kind == statement_kind::commit ? "COMMIT" : "ROLLBACK");
    return true;
}

void route_deferred(session_state& session, const request_framing& framing, request_route& route)
{
    auto& work = session.work();
    if (session.transaction.expects_standby_only())
        route_setting_to_standby(session, framing, route);
    const bool is_single = framing.type == request_framing::kind::query
                               ? work.request.facts->is_self_contained
                               : work.request.is_single_statement;
    // It must be possible to repeat the request if its server turns out to be down.
    const auto& settings = *session.client.settings;
    const bool is_first = std::cmp_less_equal(framing.bytes, settings.repair_bytes_max) &&
                          is_unstarted_transaction(session);
    work.request.sends_deferred_begin = is_first && is_single &&
                                        !routing::begins_or_ends(work.request.facts->first()) &&
                                        route.node == session.cluster().view->primary;
    work.request.may_begin_on_standby = is_first && settings.load_balance_driver_transactions &&
                                        is_lone_select(work, framing) &&
                                        !session.record.tracker.is_repeatable_read() &&
                                        session.record.settings.transaction_change_count() == 0;
}

bool is_unstarted_transaction(const session_state& session)
{
    auto& transaction = session.transaction;
    return transaction.is_deferred() && !transaction.has_read_elsewhere() &&
           !session.record.settings.has_uncommitted() &&
           std::ranges::none_of(session.checkout.connections, [&transaction](const auto& server) {
               return server->node() == transaction.node()
                          ? has_sent_begin(*server)
                          : server->residue.has(residue::read_transaction);
           });
}

bool has_deferral_expired(session_state& session)
{
    auto& work = session.work();
    if (work.postponed.is_running()) return false;
    const bool is_for_standby =
        session.transaction.has_read_elsewhere() || session.transaction.expects_standby_only();
    const auto limit = is_for_standby ? fixed_limits.deferred_read : fixed_limits.deferred_begin;
    if (session.now() - work.transaction_began >= limit) return true;
    work.postponed.reset();
    return !session.postpones(limit);
}

task<bool> begin_between_requests(session_state& session)
{
    const int node = session.transaction.node();
    auto* const server = session.checkout.main_connection();
    bool can_begin = server != nullptr;
    if (can_begin && lacks_settings(session.record, session.checkout, *server))
        can_begin = co_await replay_settings(session, *server);
    if (can_begin && co_await replay_transaction(session, *server)) co_return true;
    if (server)
        lose_idle_transaction(session, *server);
    else
        lose_transaction(session, node);
    co_return true;
}

void suspend_idle_timeout(session_state& session)
{
    const auto& postponed = session.work().postponed;
    if (session.transaction.is_deferred())
        begin_during_read(session);
    else if (!postponed.has_begun())
        (void)session.postpones(interval_for(session.record, session.checkout.main_connection()));
    if (!postponed.is_running()) stop_timeout(session);
}

void suspend_short_timeout(session_state& session)
{
    if (interval_for(session.record, session.checkout.main_connection()).count() == 0 &&
        !session.transaction.is_in_request())
        stop_timeout(session);
}

void restart_idle_timeout(session_state& session)
{
    // A client that has left may have sent only a part of a message, which nothing must follow.
    if (session.transaction.is_in_request() || session.client.is_over()) return;
    auto& worker = session.worker();
    auto* const primary = session.checkout.main_connection();
    const bool was_suspended = std::exchange(session.work().is_timeout_suspended, false);
    if (!primary || (!was_suspended && !needs_keepalive(worker, session.record, *primary))) return;
    const bool is_idle = session.transaction.status() == 'I' && primary->is_at_rest();
    if (!is_idle && !waiting_primary(session)) return;
    primary->last_request_at = worker.loop.now();
    internal_messages{worker, *primary}.sync().send();
}

}  // namespace pgtorii::core
