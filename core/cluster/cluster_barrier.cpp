// Waits until pgtorii has caught up with the servers and with the clients that have left.

#include "core/cluster/cluster.hpp"

#include "core/catalog/catalog_service.hpp"

#include <algorithm>
#include <atomic>
#include <chrono>
#include <memory>

namespace pgtorii::core {

namespace {

constexpr std::chrono::milliseconds barrier_poll_period{5};

}  // namespace

/// Asks every worker, which by then also has the views that were published before.
runtime::awaitable<bool> cluster::has_background_work()
{
    const auto found = co_await list_sessions();
    if (!found || std::ranges::count(found->sessions, session_activity::leaving,
                                     &session_facts::activity) > 0)
        co_return true;
    const auto is_busy = std::make_shared<std::atomic<bool>>(false);
    pools_.on_each_context([is_busy](cluster_context& context) {
        if (context.catalog().is_busy()) *is_busy = true;
    });
    co_await process_.synchronize_workers();
    co_return is_busy->load();
}

/// Probes the servers again. Returns false if a result is still missing after `limit`.
runtime::awaitable<bool> cluster::repeat_probes(probed_servers which, clock::duration limit)
{
    const auto begun = clock::now();
    const auto is_outdated = [which, begun](const ha::server_evidence& server) {
        const bool counts =
            which == probed_servers::responding ? server.answers : server.config.is_configured;
        return counts && server.probed_at < begun;
    };
    for (const auto& each : evidence().servers) {
        if (is_outdated(each)) monitor_->probe_from(each.id(), begun);
    }
    runtime::timer pause{process_.control.get_executor()};
    while (std::ranges::any_of(evidence().servers, is_outdated)) {
        pause.expires_after(barrier_poll_period);
        const auto waited = co_await pause.async_wait(runtime::tuple_token);
        if (std::get<0>(waited) || clock::now() >= begun + limit) co_return false;
    }
    co_return true;
}

runtime::awaitable<ha::outcome> cluster::barrier()
{
    constexpr std::chrono::seconds limit{10};
    constexpr auto failure = "the barrier was not reached in time";
    const auto until = clock::now() + limit;
    const bool has_results = co_await repeat_probes(probed_servers::configured, limit);
    if (!has_results) co_return ha::refusal{failure, "A server has not answered its probe."};
    runtime::timer pause{process_.control.get_executor()};
    for (;;) {
        const bool is_busy = co_await has_background_work();
        if (!is_busy) co_return std::nullopt;
        pause.expires_after(barrier_poll_period);
        const auto waited = co_await pause.async_wait(runtime::tuple_token);
        if (std::get<0>(waited) || clock::now() >= until)
            co_return ha::refusal{failure,
                                  "A connection is being reset, or a catalog lookup is running."};
    }
}

}  // namespace pgtorii::core
