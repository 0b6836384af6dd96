// The removal of nodes, at a reload or by backend_discovery.

#include "core/cluster/cluster.hpp"

#include "core/base/scope_exit.hpp"
#include "ha/discovery/discovery_io.hpp"

#include <algorithm>

namespace pgtorii::core {

using runtime::awaitable;

namespace {

/// How long a removal waits for open transactions. It is less than the five seconds that a
/// cluster-wide reload waits for each watchdog node.
constexpr std::chrono::seconds removal_limit{3};
constexpr std::chrono::milliseconds removal_poll_period{10};

}  // namespace

bool cluster::has_connections(int node)
{
    pools_.links().drop_node(node);  // closes the connections released since the last call
    return pools_.links().link_count(node) > 0;
}

/// Resets a node's statistics, so that a new node does not inherit the counts of a removed one with
/// the same ID.
void cluster::clear_statistics(int node)
{
    status_.counters.clear(node);
    pools_.on_each_context([this, node](cluster_context& context) {
        auto& figures = process_.services.figures.of_worker(context.loop.index());
        for (auto& durations : figures.request_times[static_cast<std::size_t>(node)])
            durations.clear();
    });
}

ha::outcome cluster::refuses_removal(const std::vector<int>& nodes) const
{
    const auto& record = monitor_->state().decided();
    const auto recovery = status_.recovery.get();
    for (const int node : nodes) {
        const auto refuse = [node](const char* cause, const char* hint) {
            return ha::refusal{.message = fmt::format("cannot remove node {}: {}", node, cause),
                               .detail = hint};
        };
        const auto& config = monitor_->state().config().nodes[static_cast<std::size_t>(node)];
        if (node == record.primary && config.is_discovered)
            return refuse("it is the discovered primary",
                          "Configure it with its present node ID, host and port, or use none of "
                          "them for a backend and keep backend_discovery.");
        if (node == record.primary)
            return refuse("it is the primary", "Switch over to another node first.");
        if (record.plan.is_active())
            return refuse("a change of primary is in progress", "Reload when it has ended.");
        if (recovery.node == node && recovery.step < ha::recovery_step::done)
            return refuse("its online recovery is in progress", "Reload when it has ended.");
    }
    return std::nullopt;
}

awaitable<ha::outcome> cluster::drain_removed_nodes(const config::settings& next,
                                                    const std::function<void()>& remove)
{
    using enum ha::local_restriction;
    discovery_->set_paused(true);
    const scope_exit resume{[this] { discovery_->set_paused(false); }};
    auto removed = discovery_->displaced_by(next);
    for (const auto& node : monitor_->state().config().nodes) {
        const auto id = static_cast<std::size_t>(node.id);
        if (node.is_configured && !node.is_discovered &&
            (id >= next.backends.size() || !next.backends[id].configured))
            removed.push_back(node.id);
    }
    if (auto refused = refuses_removal(removed)) co_return refused;

    auto drained = removed;
    std::erase_if(drained,
                  [this](int node) { return monitor_->state().restriction_of(node) != none; });
    for (const int node : drained) monitor_->restrict(node, draining);
    const scope_exit reopen{[this, &drained] {
        for (const int node : drained) {
            if (monitor_->state().restriction_of(node) == draining) monitor_->restrict(node, none);
        }
    }};
    if (!removed.empty()) co_await process_.synchronize_workers();
    const auto is_used = std::bind_front(&cluster::has_connections, this);
    const auto until = clock::now() + removal_limit;
    runtime::timer pause{process_.control.get_executor()};
    while (std::ranges::any_of(removed, is_used) && clock::now() < until) {
        pause.expires_after(removal_poll_period);
        const auto [stopped] = co_await pause.async_wait(runtime::tuple_token);
        if (stopped) co_return ha::refusal{.message = "pgtorii is shutting down"};
    }
    // Check again, because a failover may have begun meanwhile.
    if (auto refused = refuses_removal(removed)) co_return refused;
    remove();
    co_return std::nullopt;
}

}  // namespace pgtorii::core
