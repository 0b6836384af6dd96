#include "core/session/parts/cached_reads.hpp"

#include "core/cache/query_cache.hpp"
#include "core/cache/recording.hpp"
#include "core/cache/shared_results.hpp"
#include "core/session/analyze/possible_effects.hpp"
#include "core/session/local/cacheable_read.hpp"

#include <functional>
#include <utility>

namespace pgtorii::core {

using routing::cache_refusal;
using runtime::task;

namespace {

/// Fetches the cached result and the versions of its tables from memcached.
task<shared_results::lookup_result>
fetch_result(session_state& session, const routing::catalog_facts& catalog, std::string item)
{
    auto& cache = *session.cluster().cache;
    const auto& database = session.client.database();
    std::vector<std::string> tables;
    std::vector known{cache.tables.of({}, {})};
    const auto add = [&](std::string_view where, std::string_view name) {
        tables.push_back(table_versions::name_of(where, name));
        known.push_back(cache.tables.of(where, name));
    };
    add(database, {});
    for (const auto& each : catalog.tables) add(database, each);
    auto found = co_await session.writes.look_up_in_memcached(std::move(tables), std::move(item));
    // The standbys may not have replayed the writes of another pgtorii yet.
    for (std::size_t i = 0; i < found.versions.size(); ++i) {
        if (known[i]->note_remote_version(std::hash<std::string>{}(found.versions[i])))
            known[i]->note_remote_write(session.cluster().causal.request());
    }
    co_return found;
}

}  // namespace

/// Returns `none` if the read has been answered from the cache, or its result is being recorded.
task<cache_refusal> cached_reads::try_memcached(const request_framing& framing,
                                                const request_route& route, bool& is_hit)
{
    auto& cache = *session_.cluster().cache;
    auto read = *cacheable_read_of(session_.client, session_.work(), framing);
    const auto eligibility = check_read_cacheable(session_, read);
    if (eligibility.why != cache_refusal::none) co_return eligibility.why;
    if (!cache.shared->is_reachable()) co_return cache_refusal::unreachable;
    const auto catalog = *eligibility.catalog;  // a copy: the entry may be evicted during the wait

    std::string key{cache_key_of(session_, read)};
    const auto item = hashed_name(key);
    auto lookup = co_await fetch_result(session_, catalog, item);
    if (session_.client.is_over()) co_return cache_refusal::none;
    if (lookup.what == shared_results::lookup_result::kind::unreachable)
        co_return cache_refusal::unreachable;
    if (lookup.what == shared_results::lookup_result::kind::being_written)
        co_return cache_refusal::being_written;
    // Decode the request again: during the wait the input buffer may have moved, and memcached may
    // have revealed DDL.
    read = *cacheable_read_of(session_.client, session_.work(), framing);
    const auto* const current = facts_of(session_, *read.facts);
    if (key.empty() || !current || current->version != catalog.version)
        co_return cache_refusal::catalog_unknown;
    // With causal_reads = cluster, a cached result must match the primary's snapshot, which is
    // verified like one more table version. An unknown snapshot (zero) matches none.
    const bool has_snapshot = session_.causal.is_cluster_wide();
    if (has_snapshot) lookup.versions.push_back(std::to_string(session_.causal.sample().snapshot));
    const auto known =
        open_sealed(item, key, lookup.versions, lookup.result, cache.shared->secret());
    if (has_snapshot) lookup.versions.pop_back();
    is_hit = known && build_cached_reply(session_, read, *known);
    if (is_hit) {
        send_cached_reply(session_, framing, read);
        co_return cache_refusal::none;
    }
    const auto refusal = begin_recording(read, std::move(key), route.node, catalog);
    if (recorded_) recorded_->versions = std::move(lookup.versions);
    co_return refusal;
}

task<bool> cached_reads::answer_from_memcached(const request_framing& framing,
                                               const request_route& route)
{
    const auto read = begin_lookup(framing);
    if (!read) co_return false;
    auto refusal = check_session_cacheable(session_, *read);
    bool is_hit = false;
    if (refusal == cache_refusal::none) refusal = co_await try_memcached(framing, route, is_hit);
    if (refusal == cache_refusal::catalog_unknown &&
        session_.work().request.has_checked_memcached) {
        // memcached has revealed DDL through another pgtorii.
        const auto text = *cacheable_read_of(session_.client, session_.work(), framing)->facts;
        const auto until = session_.now() + session_.client.settings->catalog_wait_timeout;
        while (lacks_facts(session_, text)) {
            if (!co_await wait_for_facts(session_, text, until)) break;
        }
        if (!session_.client.is_over()) refusal = co_await try_memcached(framing, route, is_hit);
    }
    if (!is_hit) session_.cluster().cache->count_miss(session_.home().loop.index(), refusal);
    co_return is_hit;
}

}  // namespace pgtorii::core
