#include "core/session/writes/notified_writes.hpp"

#include "core/cache/query_cache.hpp"
#include "core/session/worker/cluster_context.hpp"

#include <atomic>

namespace pgtorii::core {

void note_notified_write(const client& client, std::uint32_t sender)
{
    if (client.settings->causal_reads == config::causality::off) return;
    const auto ticket = client.cluster().causal.request_for_notification();
    auto* const cache = client.cluster().cache;
    if (cache && !cache->writers.contains(sender, client.home.loop.now()))
        cache->invalidate(client.database(), ticket);
}

void note_notified_write(const client& client, const notification& shared)
{
    const std::atomic_ref is_noted{shared.is_write_noted};
    if (is_noted.load()) return;
    note_notified_write(client, shared.sender);
    is_noted.store(true);
}

}  // namespace pgtorii::core
