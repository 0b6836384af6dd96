#include "core/session/local/cached_reads.hpp"

#include "core/cache/query_cache.hpp"
#include "core/cache/recording.hpp"
#include "core/cache/shared_results.hpp"
#include "core/session/analyze/verdicts.hpp"

#include <algorithm>
#include <optional>
#include <utility>

namespace pgtorii::core {

using routing::cache_refusal;

namespace {

/// ReadyForQuery and its like, besides the result.
constexpr std::size_t other_reply_bytes = 64;

/// The tables as they are now. Nothing: one of them is being written.
std::optional<std::vector<seen_table>> read_table_versions(const client& client,
                                                           const routing::catalog_facts& catalog)
{
    std::vector<seen_table> seen;
    auto& tables = client.cluster().cache->tables;
    const auto& database = client.database();
    const auto add = [&](std::string_view where, std::string_view name) {
        auto version = tables.of(where, name);
        const auto state = version->now();
        seen.push_back({std::move(version), state});
        return table_version::is_quiet(state);
    };
    if (!add({}, {}) || !add(database, {})) return std::nullopt;
    for (const auto& each : catalog.tables) {
        if (!add(database, each)) return std::nullopt;
    }
    return seen;
}

/// Whether a node shows everything that was written to these tables until now.
bool shows_last_writes(cluster_context& cluster, int node, const std::vector<seen_table>& seen)
{
    const auto& view = *cluster.view;
    if (node == view.primary) return true;
    if (!view.is_valid(node) || view.nodes[static_cast<std::size_t>(node)].may_be_several)
        return false;
    std::uint64_t last = 0;
    for (const auto& each : seen) last = std::max(last, each.version->ticket());
    auto& board = cluster.causal;
    const auto floor = board.floor_for(last);
    const bool is_shown = floor && board.has_replayed(node, *floor);
    if (!is_shown) board.want();
    return is_shown;
}

}  // namespace

judged_read judge_read(analysis_parts session, const cacheable_read& read)
{
    const auto& settings = *session.client().settings;
    const auto content = routing::content_of(*read.facts);
    const auto* const catalog = content ? find_or_request_facts(session, content) : nullptr;
    const routing::cache_lists lists{settings.cache_safe_memqcache_table_list.get(),
                                     settings.cache_unsafe_memqcache_table_list.get()};
    auto why = routing::judge_caching(**read.facts, read.sql, catalog, lists);
    const bool is_forced = routing::wish_of(read.sql) == routing::cache_wish::force;
    if (why == cache_refusal::none && !is_forced && routing::may_name_moment(read.arguments))
        why = cache_refusal::changing;
    return {why, catalog};
}

cache_refusal begin_recording(const client& client, cache_state& caching, wanted_read what,
                              const routing::catalog_facts& catalog)
{
    const auto& settings = *client.settings;
    cached_result begun;
    begun.ticket = client.cluster().causal.last_ticket();
    begun.made_at = client.home.loop.now();
    if (settings.memqcache_auto_cache_invalidation) {
        auto seen = read_table_versions(client, catalog);
        if (!seen) return cache_refusal::being_written;
        if (!shows_last_writes(client.cluster(), what.node, *seen))
            return cache_refusal::not_replayed;
        begun.made_from = std::move(*seen);
    }
    caching.recorded = std::make_unique<recording>(
        std::move(what.key), what.node, what.defaults, std::move(begun),
        static_cast<std::size_t>(settings.memqcache_maxcache) + other_reply_bytes);
    return cache_refusal::none;
}

bool answer_from_cache(local_parts session, const unit& what, const unit_route& route)
{
    session.caching().recorded = nullptr;
    const auto read = cacheable_read_of(session.client(), session.work(), what);
    if (!read) return false;
    auto& home = session.home();
    auto& cache = *session.cluster().cache;
    const auto defaults = defaults_at(session.client(), session.lease(), route.node);
    const auto key = key_of(session.client(), session.record(), *read, defaults);
    const auto hash = cache.results.hash_of(key);
    // Most texts come once: to keep them would cost more than it saves.
    const bool has_met = cache.has_met(home.loop.index(), hash);
    if (!has_met && !cache.results.may_have(hash)) {
        cache.count_miss(home.loop.index(), cache_refusal::none);
        return false;
    }
    auto why = judge_session(session, *read);
    if (why == cache_refusal::none && routing::wish_of(read->sql) == routing::cache_wish::forbid)
        why = cache_refusal::forbidden;
    if (why == cache_refusal::none) {
        // What nothing invalidates may be older than what this session has to see.
        const auto oldest = session.causal().is_on() ? session.causal().ticket() : 0;
        const bool is_told =
            cache.results.find(static_cast<std::size_t>(home.loop.index()), key, hash,
                               home.loop.now(), [&](const cached_result& known) {
                                   return (!known.made_from.empty() || known.ticket >= oldest) &&
                                          build_cached_reply(session, *read, known);
                               });
        if (is_told) {
            send_cached_reply(session.client(), what, *read);
            return true;
        }
        if (has_met) {
            const auto judged = judge_read(session, *read);
            why = judged.why;
            if (why == cache_refusal::none) {
                why = begin_recording(session.client(), session.caching(),
                                      {std::string{key}, defaults, route.node}, *judged.catalog);
            }
        }
    }
    cache.count_miss(home.loop.index(), why);
    return false;
}

std::string explain_caching(local_parts session, const routing::query_facts_ptr& facts,
                            std::string_view sql)
{
    auto* const cache = session.cluster().cache;
    if (!cache) return "memory_cache_enabled is off";
    const cacheable_read read{.facts = &facts, .sql = sql};
    auto why = judge_session(session, read);
    if (why == cache_refusal::none) {
        const bool is_known = cache->results.find(
            static_cast<std::size_t>(session.home().loop.index()),
            key_of(session.client(), session.record(), read,
                   defaults_at(session.client(), session.lease(), session.lease().main_node())),
            session.home().loop.now(), [](const cached_result&) { return true; });
        if (is_known) return "its result is in the cache";
        why = judge_read(session, read).why;
    }
    return std::string{routing::text_of(why)};
}

void keep_recorded(const client& client, cache_state& caching, const unit_at_work& work,
                   const server_link& link)
{
    const auto recorded = std::exchange(caching.recorded, nullptr);
    const bool is_judged = recorded && recorded->is_by(link.node(), link.defaults) &&
                           link.defaults > server_link::defaults_untold;
    if (!is_judged || work.now.has_failed()) return;
    auto& cache = *client.cluster().cache;
    if (recorded->is_too_large())
        return cache.count_miss(client.home.loop.index(), cache_refusal::too_large);
    // Somebody has written meanwhile: it would never be given out.
    auto result = recorded->finish();
    if (!result || !result->holds()) return;
    if (!cache.shared) return cache.results.add(recorded->key(), std::move(*result));
    const auto item = short_name(recorded->key());
    cache.shared->keep(
        item, seal(item, recorded->key(), recorded->versions, *result, cache.shared->secret()));
}

}  // namespace pgtorii::core
