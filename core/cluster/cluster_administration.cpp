// The administrator's commands on a cluster: attach, detach, promote, recover, pause.

#include "core/cluster/cluster.hpp"

#include "core/base/counted.hpp"
#include "core/runtime/log/log.hpp"

#include <algorithm>

namespace pgtorii::core {

using runtime::awaitable;
using runtime::tuple_token;

namespace {

constexpr std::chrono::milliseconds poll_period{50};

constexpr std::chrono::milliseconds short_poll_period{5};

/// How long a forced promotion waits for open transactions.
constexpr std::chrono::milliseconds forced_promotion_limit{10'000};

/// How long a command waits for the state of the nodes to become stable.
constexpr std::chrono::seconds settling_limit{10};

/// How long the watchdog may take to agree on an administrator's request.
constexpr std::chrono::seconds decision_limit{15};

constexpr std::chrono::minutes promotion_limit{10};

/// Session state that lasts this long, such as an advisory lock, blocks a switchover.
constexpr std::chrono::milliseconds blocker_timeout{1'000};

/// How long a switchover waits for open transactions before it terminates them.
constexpr std::chrono::milliseconds termination_timeout{2'000};

/// An error message names at most this many sessions.
constexpr std::size_t named_blocker_count_max = 100;

/// Refuses the promotion if a session in `result.bound` blocks the switchover.
void refuse_for_blockers(promotion_result& result)
{
    auto blockers = result.bound.sessions;
    std::erase_if(blockers, [](const bound_session& each) { return !each.is_blocking; });
    if (blockers.empty()) return;
    result.refused = ha::not_promotable(fmt::format(
        "the switchover is blocked by {}, which \"pgtorii switchover --terminate\" would end\n{}",
        counted(blockers.size(), "session"),
        describe_bound_sessions(blockers, result.old_primary, named_blocker_count_max, "\n")));
}

}  // namespace

/// Returns when no session has a connection to the node any more.
awaitable<ha::outcome> cluster::drain(int node)
{
    monitor_->restrict(node, ha::local_restriction::draining);
    const auto until = clock::now() + settings_->recovery_timeout;
    runtime::timer pause{process_.control.get_executor()};
    for (;;) {
        pools_.links().drop_node(node);  // closes the connections released since the last pass
        if (pools_.links().link_count(node) == 0) co_return std::nullopt;
        pools_.on_each_context([node](cluster_context& context) {
            context.evict_idle_sessions(node, node_wait::connections);
        });
        if (clock::now() >= until) {
            co_return ha::refusal{
                .message = fmt::format("node {} was not detached", node),
                .detail = "Sessions still have connections to it after recovery_timeout."};
        }
        pause.expires_after(poll_period);
        static_cast<void>(co_await pause.async_wait(tuple_token));
    }
}

awaitable<ha::outcome> cluster::detach(int node, bool gracefully)
{
    using enum ha::local_restriction;
    auto refused = monitor_->state().refuses_detach(node);
    if (refused) co_return refused;
    const ha::proposal wanted{.what = ha::proposal::kind::detach, .node = node};
    if (gracefully || !process_.watchdog) {
        if (gracefully) refused = co_await drain(node);
        if (!refused) refused = co_await decide(wanted);
        if (refused && monitor_->state().restriction_of(node) == draining)
            monitor_->restrict(node, none);
        co_return refused;
    }
    // The detach applies here at once, and on the other watchdog nodes when there is a quorum.
    monitor_->restrict(node, detached);
    process_.tasks.spawn([this, node] { return detach_for_all(node); });
    const auto until = clock::now() + settling_limit;
    runtime::timer pause{process_.control.get_executor()};
    while (monitor_->state().restriction_of(node) == detached) {
        if (!process_.watchdog->has_leader() || clock::now() >= until) {
            runtime::log::write(
                config::message_level::warning, {},
                {.message = fmt::format("node {} is detached on this pgtorii only", node),
                 .detail = "The other watchdog nodes will detach it when there is a quorum."});
            break;
        }
        pause.expires_after(short_poll_period);
        static_cast<void>(co_await pause.async_wait(tuple_token));
    }
    co_return std::nullopt;
}

/// Proposes the detach to the watchdog until it is agreed, or until the node is attached again or
/// promoted.
awaitable<> cluster::detach_for_all(int node)
{
    const ha::proposal wanted{.what = ha::proposal::kind::detach, .node = node};
    const bool was_primary = failover_->may_be_primary(node);
    runtime::timer pause{process_.control.get_executor()};
    while (monitor_->state().restriction_of(node) == ha::local_restriction::detached) {
        const bool has_quorum = process_.watchdog->has_leader() && failover_->has_current_record();
        if (has_quorum && !was_primary && failover_->may_be_primary(node)) {
            runtime::log::write(
                config::message_level::warning, {},
                {.message = fmt::format("node {} is no longer detached", node),
                 .detail = "It was detached as a standby on this pgtorii only, and the other "
                           "watchdog nodes have promoted it."});
            monitor_->restrict(node, ha::local_restriction::none);
            co_return;
        }
        if (has_quorum && !co_await decide(wanted)) co_return;
        pause.expires_after(10 * poll_period);
        static_cast<void>(co_await pause.async_wait(tuple_token));
    }
}

awaitable<ha::outcome> cluster::attach(int node)
{
    if (auto refused = monitor_->state().refuses_attach(node)) co_return refused;
    const bool was_local = monitor_->state().restriction_of(node) != ha::local_restriction::none;
    monitor_->restrict(node, ha::local_restriction::none);
    if (was_local && process_.watchdog && !process_.watchdog->has_leader()) co_return std::nullopt;
    const ha::proposal wanted{.what = ha::proposal::kind::attach, .node = node};
    auto refused = co_await decide(wanted);
    if (refused && process_.watchdog && process_.watchdog->has_leader())
        refused = ha::not_attachable(node, ha::node_status::down, refused->detail);
    co_return refused;
}

awaitable<ha::outcome> cluster::set_failover_paused(bool is_paused)
{
    using kind = ha::proposal::kind;
    return decide({.what = is_paused ? kind::pause : kind::resume});
}

ha::outcome cluster::serve_alone()
{
    if (process_.watchdog && monitor_->state().config().failover.is_managed)
        return process_.watchdog->serve_alone();
    return ha::refusal{.message = "this node needs no watchdog quorum to serve writes"};
}

awaitable<ha::outcome> cluster::adopt_slot(int node)
{
    if (node < 0 || static_cast<std::size_t>(node) >= view()->nodes.size())
        co_return ha::refusal{.message = fmt::format("node id {} is not valid", node)};
    co_return co_await decide({.what = ha::proposal::kind::adopt_slot, .node = node});
}

awaitable<ha::outcome> cluster::permit_restart(int node)
{
    return failover_->request({.what = ha::admin_request::kind::restart_primary, .node = node});
}

awaitable<ha::outcome> cluster::decide(ha::proposal wanted)
{
    if (!process_.watchdog) co_return co_await decide_here(wanted);
    const bool is_promotion = wanted.what == ha::proposal::kind::promote;
    const auto limit = is_promotion ? promotion_limit : decision_limit;
    co_return co_await process_.watchdog->propose(wanted, limit);
}

awaitable<ha::outcome> cluster::decide_here(ha::proposal wanted)
{
    using kind = ha::admin_request::kind;
    return failover_->request(
        {.what = wanted.what == ha::proposal::kind::promote      ? kind::promote
                 : wanted.what == ha::proposal::kind::detach     ? kind::detach
                 : wanted.what == ha::proposal::kind::pause      ? kind::pause
                 : wanted.what == ha::proposal::kind::resume     ? kind::resume
                 : wanted.what == ha::proposal::kind::adopt_slot ? kind::adopt_slot
                                                                 : kind::attach,
         .node = wanted.node,
         .drain_timeout = wanted.is_forced ? forced_promotion_limit : settings_->recovery_timeout});
}

void cluster::set_paused(paused_databases names)
{
    roles_.set_lingering(!names);
    pools_.set_paused(std::move(names));
    // An idle connection of ours would keep a database from being renamed or dropped.
    if (const auto& paused = pools_.paused()) {
        for (const auto& each : *paused) roles_.leave(each);
    }
}

void cluster::signal_session(std::uint32_t pid, session_signal what)
{
    for (int worker = 0; worker < process_.services.worker_count; ++worker) {
        process_.services.run_on(worker, [pid, what](worker_context& home) {
            home.for_each_session([=](hosted_session& each) { each.signal(pid, what); });
        });
    }
}

/// Waits until the state of every node is known and no failover is running. A command may arrive
/// right after the administrator has stopped a server.
awaitable<> cluster::settle()
{
    const auto until = clock::now() + settling_limit;
    runtime::timer pause{process_.control.get_executor()};
    while ((!view_->is_settled() || failover_->is_in_progress()) && clock::now() < until) {
        for (const auto& node : view_->nodes) {
            if (node.is_doubtful) monitor_->kick(node.id, ha::trouble::unspecified);
        }
        pause.expires_after(poll_period);
        const auto passed = co_await pause.async_wait(tuple_token);
        static_cast<void>(passed);
    }
}

/// Just after startup, waits until the primary is known and the standbys are verified to be on its
/// timeline.
awaitable<> cluster::wait_for_startup_probes()
{
    const auto until = evidence().started + settling_limit;
    const auto is_unverified = [](const auto& node) { return node.is_valid() && node.is_astray; };
    runtime::timer pause{process_.control.get_executor()};
    while (clock::now() < until &&
           (!evidence().had_primary || std::ranges::any_of(view_->nodes, is_unverified))) {
        pause.expires_after(poll_period);
        static_cast<void>(co_await pause.async_wait(tuple_token));
    }
}

awaitable<ha::outcome> cluster::recover(int node)
{
    co_await settle();
    co_return co_await recovery_->recover(view_, settings_, node);
}

/// Chooses the standby to promote, and finds the sessions that would block the switchover. Does not
/// pause any client.
awaitable<promotion_result> cluster::check_promotion(promotion_request request, bound_query query)
{
    const auto preview = failover_->preview(request.node.value_or(-1));
    promotion_result result{.old_primary = query.node,
                            .candidate = request.node.value_or(preview.node)};
    // Whether a refusal predicted by `preview` is final. Otherwise the failover state machine
    // decides later, on fresh probes.
    const bool is_final = request.is_dry_run || !request.node ||
                          (request.is_switchover_only && !preview.is_switchover);
    if (request.node == view_->primary) {  // the node was promoted while this request waited
        result.refused = ha::already_primary(view_->primary);
    } else if (is_final && (preview.refused || !preview.is_switchover)) {
        result.refused = preview.refused.value_or(ha::not_promotable(
            "a switchover requires a running primary and a standby; pcp_promote_node forces a "
            "promotion, which can lose commits"));
    }
    if (result.refused || !preview.is_switchover) co_return result;
    if (request.terminates && !request.is_dry_run) co_return result;

    const bool waits = request.is_graceful && !request.is_dry_run && !preview.refused;
    const auto timeout = waits ? query.limit : blocker_timeout;
    // Observe for longer than query.limit, because a transaction blocks the switchover only at that
    // age.
    const auto limit =
        request.is_dry_run || preview.refused ? blocker_timeout : query.limit + blocker_timeout;
    const auto begun = clock::now();
    result.bound = co_await switchover_->observe(query, timeout, limit);
    if (!request.terminates) refuse_for_blockers(result);
    if (result.refused && preview.refused) result.refused = preview.refused;
    if (result.refused) co_return result;
    // A long wait must not turn a switchover into a forced promotion.
    const auto later = failover_->preview(result.candidate);
    const bool has_waited = clock::now() >= begun + blocker_timeout;
    if (!later.is_switchover && (has_waited || request.is_switchover_only))
        result.refused = later.refused.value_or(ha::not_promotable("the primary has failed"));
    co_return result;
}

awaitable<promotion_result> cluster::promote(promotion_request request)
{
    if (request.is_switchover_only || request.is_dry_run) {
        co_await wait_for_startup_probes();
        // Probe again before refusing: the administrator may just have removed the cause of a
        // refusal.
        if (failover_->preview(request.node.value_or(-1)).refused)
            co_await repeat_probes(probed_servers::responding, std::chrono::seconds{3});
    }
    co_await settle();
    // If the request waited indefinitely for a quorum, it would change the primary unexpectedly.
    const auto until = clock::now() + decision_limit;
    runtime::timer pause{process_.control.get_executor()};
    while (process_.watchdog && !process_.watchdog->has_leader()) {
        if (clock::now() >= until)
            co_return promotion_result{ha::not_promotable("the watchdog has no leader")};
        pause.expires_after(poll_period);
        static_cast<void>(co_await pause.async_wait(tuple_token));
    }
    const bound_query query{.node = failover_->recorded_primary(),
                            .limit = request.is_graceful ? settings_->recovery_timeout
                                                         : forced_promotion_limit};
    auto result = co_await check_promotion(request, query);
    if (result.refused || request.is_dry_run) co_return result;

    const auto terminated = std::make_shared<std::vector<bound_session>>();
    if (request.terminates) {
        const auto timeout =
            request.is_graceful ? query.limit - termination_timeout : termination_timeout;
        process_.tasks.spawn([this, query, timeout, list = std::weak_ptr{terminated}] {
            return switchover_->terminate(query, timeout, list);
        });
    }
    const ha::proposal wanted{.what = ha::proposal::kind::promote,
                              .node = result.candidate,
                              .is_forced = !request.is_graceful};
    result.refused = co_await decide(wanted);
    // The watchdog transmits only the detail of the leader's refusal.
    if (result.refused && process_.watchdog)
        result.refused = ha::not_promotable(result.refused->detail);
    result.bound.sessions = *terminated;
    co_await wait_for_listeners();  // sessions have no primary until LISTEN connections have moved
    co_return result;
}

/// Waits, in a switchover, until all sessions have left the node. Returns the reason for a failure,
/// or an empty string. New transactions are already held back.
awaitable<std::string> cluster::wait_until_left(int node, std::chrono::milliseconds limit)
{
    co_await wait_for_listeners();  // an earlier switchover may still be moving LISTEN connections
    auto failure = co_await switchover_->wait_until_left(node, limit);
    if (failure.empty()) co_await drain_listeners();
    co_return failure;
}

}  // namespace pgtorii::core
