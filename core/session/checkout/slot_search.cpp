#include "core/session/checkout/check_out.hpp"

#include "core/base/time_limits.hpp"
#include "core/session/analyze/analyze.hpp"
#include "core/session/parts/session_state.hpp"
#include "core/session/route/balancer.hpp"
#include "core/session/route/route.hpp"
#include "protocol/byte_reader.hpp"
#include "routing/sql/process_ids.hpp"

#include <algorithm>
#include <vector>

namespace pgtorii::core {

using runtime::task;

namespace {

bool is_movable_read(session_state& session, const request_route& route)
{
    // Only the chosen standby is known to accept the role of a SET LOCAL.
    const auto& facts = session.work().request.facts;
    const bool is_setting = facts && (facts->first().change == routing::setting_change::set_local ||
                                      !facts->first().assignments.empty());
    return route.choice.target == routing::target::balanced && !is_setting;
}

void read_from_primary(session_state& session, request_route& route)
{
    // Later reads of the transaction must neither wait again nor see older data.
    if (session.transaction.status() != 'I') session.record.tracker.keep_transaction();
    route = resolve(session, {routing::target::primary, routing::reason::no_standby});
}

/// Returns the other standbys that may serve the read, beginning at a random one.
std::vector<int> overflow_nodes(session_state& session, const request_route& route)
{
    std::vector<int> nodes;
    if (!is_movable_read(session, route)) return nodes;
    for (const auto& node : session.cluster().view->nodes) {
        if (node.id != route.node && may_overflow_to(session, node.id)) nodes.push_back(node.id);
    }
    std::ranges::shuffle(nodes, session.worker().random);
    return nodes;
}

/// Returns true if node_connection_limit_list is why the standby has no pool slot. That limit sends
/// reads elsewhere instead of making them wait.
bool is_at_node_limit(const client& client, int node)
{
    auto& links = client.cluster().links;
    return !client.settings->node_connection_limit_list.items.empty() &&
           links.bound_of(links.account_of(*client.pool, node)).what ==
               reached_slot_limit::kind::node;
}

/// Takes an unused pool slot of the route's standby, or else of another. Otherwise returns false,
/// and leaves the route at the standby to wait for.
task<bool> take_unused_slot(session_state& session, request_route& route, std::vector<int> nodes)
{
    auto& client = session.client;
    const int chosen = route.node;
    const bool needs_proof = needs_proof_to_overflow(session);
    nodes.insert(nodes.begin(), chosen);
    // Node states may change during each attempt, so check the node again before using it.
    const auto move_to = [&](int node) {
        if (node == chosen) return true;
        if (!may_overflow_to(session, node)) return false;
        if (needs_proof) use_substitute(session, node);  // the way back needs the same proof
        route.node = session.work().request.read_node = node;
        return true;
    };
    std::vector<int> current_nodes;
    for (const int node : nodes) {
        if (needs_proof && node != chosen) {
            const bool has_caught_up = co_await catch_up(session, node, chosen);
            if (!has_caught_up) continue;
        }
        current_nodes.push_back(node);
        bool has_slot = session.checkout.has_pool_slot_for(node);
        if (!has_slot && !session.cluster().links.account_of(*client.pool, node).has_backlog())
            has_slot = co_await session.checkout.try_standby_slot(node, {});
        if (has_slot && move_to(node)) co_return true;
    }
    for (const int node : current_nodes) {
        if (!is_at_node_limit(client, node) && move_to(node)) break;
    }
    co_return false;
}

task<checkout::pool_slot_outcome> take_slot_for_standby(session_state& session,
                                                        request_route& route)
{
    using enum checkout::pool_slot_outcome;
    auto& checkout = session.checkout;
    auto& client = session.client;
    // In session pooling the primary's pool slot admits the session, which then never queues again.
    if (!checkout.shares_connections()) {
        if (const auto outcome = co_await checkout.take_primary_slot(true); outcome != taken)
            co_return outcome;
    }
    // A request that is not load-balanced may be a write whose primary was replaced while it
    // waited.
    const bool is_read = route.choice.target == routing::target::balanced;
    while (checkout.budget_of(route.node) != primary_budget) {
        if (checkout.has_pool_slot_for(route.node)) co_return taken;
        if (auto others = overflow_nodes(session, route); !others.empty()) {
            if (co_await take_unused_slot(session, route, std::move(others))) co_return taken;
        }
        if (is_read) checkout.release_unused_pool_slots();
        const bool may_wait =
            checkout.shares_connections() && !is_at_node_limit(client, route.node);
        if ((may_wait && !checkout.has_slot()) || (is_read && !checkout.can_use_primary())) {
            const auto outcome = co_await checkout.wait_for_pool_slot(route.node, true);
            if (outcome != withdrawn) co_return outcome;
            if (can_serve_reads(session.cluster(), checkout, route.node)) continue;
        } else {
            const clock::duration max_wait =
                may_wait ? fixed_limits.standby_slot : clock::duration{};
            if (co_await checkout.try_standby_slot(route.node, max_wait)) co_return taken;
        }
        if (client.is_over() || client.wants_cancel) co_return missed;
        read_from_primary(session, route);
    }
    if (checkout.has_pool_slot_for(route.node)) co_return taken;
    co_return co_await checkout.take_primary_slot(true);
}

/// Returns true for a lone call of pg_cancel_backend() or pg_terminate_backend(). Any other
/// statement could hold the extra pool slot for long, or leave state on its connection.
bool only_signals(const routing::query_facts_ptr& facts, std::string_view sql)
{
    if (!facts || facts->is_multi() || !facts->uses_process_ids) return false;
    const auto uses = routing::find_process_ids(sql);
    return uses.has_only_calls && uses.signals.size() == 1 && !uses.signals.front().timeout &&
           uses.backend_pid_calls.empty();
}

bool is_signal_request(const client& client, const session_work& work,
                       const request_framing& framing)
{
    if (!framing.is_whole || !framing.has_end) return false;
    if (framing.type == request_framing::kind::query)
        return only_signals(work.request.facts, *whole_query_text(client.unread()));
    return !work.request.items.empty() && work.request.items.back().type == 'S' &&
           std::ranges::all_of(work.request.items, [](const request_message& item) {
               return item.type == 'S' ||
                      (item.statement && only_signals(item.facts(), item.statement->text));
           });
}

}  // namespace

void avoid_congested_standby(session_state& session, request_route& route)
{
    const auto& view = *session.cluster().view;
    if (!session.checkout.shares_connections() || !is_movable_read(session, route) ||
        !view.is_valid(route.node) || session.checkout.main_node() != view.primary)
        return;
    const int node = choose_if_congested(session, route.node);
    if (node == view.primary)
        read_from_primary(session, route);
    else
        route.node = session.work().request.read_node = node;
}

task<checkout::pool_slot_outcome> take_slot(session_state& session, request_route& route)
{
    // Writes that wait for a primary may hold all of its pool slots, so a read tries a standby.
    if (route.node < 0 && is_read_for_any_standby(route.choice.reason))
        (void)reroute_to_standby(session, route);
    if (session.checkout.budget_of(route.node) == primary_budget)
        return session.checkout.take_primary_slot(true);
    return take_slot_for_standby(session, route);
}

bool take_slot_for_signal(session_state& session, const request_framing& framing)
{
    auto& checkout = session.checkout;
    if (!session.ids().has_lookups() || checkout.has_slot() || session.transaction.is_open() ||
        session.channels.is_listening() || session.pinning.is_pinned() ||
        !is_signal_request(session.client, session.work(), framing))
        return false;
    if (!checkout.try_primary_slot()) checkout.take_extra_slot();
    return checkout.has_primary_slot() || checkout.has_extra_slot();
}

void release_signal_slot(session_state& session)
{
    auto& checkout = session.checkout;
    while (!checkout.connections.empty()) drop_connection(session, *checkout.connections.back());
    session.pinning.unpin();
    checkout.release_pool_slots();
}

}  // namespace pgtorii::core
