// Prepares the removal of backends at a reload.

#include "core/cluster/cluster.hpp"

#include "core/base/scope_exit.hpp"

#include <algorithm>

namespace pgtorii::core {

using runtime::awaitable;

namespace {

/// The time for open transactions. A cluster-wide reload waits five seconds for each node.
constexpr std::chrono::seconds removal_limit{3};
constexpr std::chrono::milliseconds removal_poll_period{10};

}  // namespace

ha::outcome cluster::refuses_removal(const std::vector<int>& nodes) const
{
    const auto& record = monitor_->state().decided();
    const auto recovery = status_.recovery.get();
    for (const int node : nodes) {
        const auto refuse = [node](const char* cause, const char* hint) {
            return ha::refusal{.message = fmt::format("cannot remove node {}: {}", node, cause),
                               .detail = hint};
        };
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
    std::vector<int> removed;
    for (const auto& node : monitor_->state().config().nodes) {
        const auto id = static_cast<std::size_t>(node.id);
        if (node.is_configured && (id >= next.backends.size() || !next.backends[id].configured))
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
    const auto is_used = [this](int node) {
        pool_.drop_node(node);  // connections released since the last pass
        return pool_.link_count(node) > 0;
    };
    const auto until = clock::now() + removal_limit;
    runtime::timer pause{process_.control.get_executor()};
    while (std::ranges::any_of(removed, is_used) && clock::now() < until) {
        pause.expires_after(removal_poll_period);
        const auto [stopped] = co_await pause.async_wait(runtime::tuple_token);
        if (stopped) co_return ha::refusal{.message = "pgtorii is shutting down"};
    }
    // A failover may have begun meanwhile.
    if (auto refused = refuses_removal(removed)) co_return refused;
    remove();
    co_return std::nullopt;
}

}  // namespace pgtorii::core
