// Waits until pgtorii has caught up with the servers and with the clients that have left.

#include "core/cluster/cluster.hpp"

#include "core/catalog/catalog_service.hpp"

#include <algorithm>
#include <atomic>
#include <chrono>
#include <memory>

namespace pgtorii::core {

/// Asks every worker, which by then also has the views that were published before.
runtime::awaitable<bool> cluster::has_background_work()
{
    const auto found = co_await list_sessions();
    if (!found || std::ranges::count(found->sessions, session_activity::leaving,
                                     &session_facts::activity) > 0)
        co_return true;
    const auto is_busy = std::make_shared<std::atomic<bool>>(false);
    on_each_context([is_busy](cluster_context& context) {
        if (context.catalog().is_busy()) *is_busy = true;
    });
    co_await process_.synchronize_workers();
    co_return is_busy->load();
}

runtime::awaitable<ha::outcome> cluster::barrier()
{
    constexpr std::chrono::seconds limit{10};
    constexpr std::chrono::milliseconds period{5};
    const auto begun = clock::now();
    const auto is_outdated = [begun](const ha::server_evidence& server) {
        return server.config.is_configured && server.probed_at < begun;
    };
    for (const auto& each : evidence().servers) {
        if (is_outdated(each)) monitor_->probe_from(each.id(), begun);
    }
    runtime::timer pause{process_.control.get_executor()};
    for (;;) {
        const bool awaits_probe = std::ranges::any_of(evidence().servers, is_outdated);
        if (!awaits_probe) {
            const bool is_busy = co_await has_background_work();
            if (!is_busy) co_return std::nullopt;
        }
        pause.expires_after(period);
        const auto wait_result = co_await pause.async_wait(runtime::tuple_token);
        if (!std::get<0>(wait_result) && clock::now() < begun + limit) continue;
        co_return ha::refusal{"the barrier was not reached in time",
                              awaits_probe
                                  ? "A server has not answered its probe."
                                  : "A connection is being reset, or a catalog lookup is running."};
    }
}

}  // namespace pgtorii::core
