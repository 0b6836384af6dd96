#include "core/session/local/cached_reads.hpp"

#include "core/cache/cache_key.hpp"
#include "core/cache/query_cache.hpp"
#include "core/cache/recording.hpp"
#include "core/cache/shared_results.hpp"
#include "core/session/analyze/possible_effects.hpp"

#include <algorithm>
#include <optional>
#include <utility>

namespace pgtorii::core {

using routing::cache_refusal;

namespace {

/// Room for ReadyForQuery and the other replies that accompany a result.
constexpr std::size_t other_reply_bytes = 64;

/// Returns the current versions of the read's tables, or nullopt if one of them is being written.
std::optional<std::vector<table_dependency>>
read_table_versions(const client& client, const routing::catalog_facts& catalog)
{
    std::vector<table_dependency> current_versions;
    auto& tables = client.cluster().cache->tables;
    const auto& database = client.database();
    const auto add = [&](std::string_view where, std::string_view name) {
        auto version = tables.of(where, name);
        const auto state = version->now();
        current_versions.push_back({std::move(version), state});
        return table_version::is_quiet(state);
    };
    if (!add({}, {}) || !add(database, {})) return std::nullopt;
    for (const auto* const names : {&catalog.tables, &catalog.trees}) {
        for (const auto& each : *names) {
            if (!add(database, each)) return std::nullopt;
        }
    }
    return current_versions;
}

std::uint64_t last_write_of(const std::vector<table_dependency>& current_versions)
{
    std::uint64_t last = 0;
    for (const auto& each : current_versions) last = std::max(last, each.version->ticket());
    return last;
}

/// Returns the newest logical timestamp (ticket) such that the current read will see all earlier
/// commits.
std::uint64_t ticket_of_result(session_state& session, int node)
{
    const auto& cluster = session.cluster();
    if (node == cluster.view->primary) return cluster.causal.last_ticket();
    const auto replayed = node < 0 ? 0 : cluster.causal.progress_of(node).replayed;
    return std::max(session.work().request.needed_ticket,
                    cluster.has_replayed(node, replayed) ? replayed : 0);
}

bool may_wait_for(const client& client, int node)
{
    const auto& view = *client.cluster().view;
    auto& loop = client.home.loop;
    return view.is_valid(node) && !view.at(node).may_be_several &&
           client.settings->causal_reads_timeout.count() > 0 &&
           client.cluster().cache->admission(loop.index()).may_wait(loop.now());
}

// A server that already holds the locks of a prepared statement does not notice REVOKE or a
// replaced function until its next transaction. The result of a Bind in an open transaction is
// therefore cached only if the server had all DDL before that transaction began.

void note_catalog_versions(session_state& session)
{
    auto& work = session.work();
    auto& cluster = session.cluster();
    const auto all = cluster.cache->tables.of({}, {});
    work.versions_at_begin = {session.client.catalog().altered_at(), all->now()};
    const int node = work.request.read_node;
    auto& replayed = cluster.cache->replayed_ticket(session.home().loop.index(), node);
    const auto ticket = all->ticket();
    const bool stays_open =
        only_describes(work.request.items) ||
        (work.request.facts && work.request.facts->first().kind == routing::statement_kind::begin);
    if (stays_open && replayed < ticket && node != cluster.view->primary) {
        if (cluster.has_replayed(node, ticket)) {
            replayed = ticket;
        } else if (may_wait_for(session.client, node)) {
            // A recording without a cache key stores nothing; it only makes the request wait for
            // the standby.
            session.caching.recorded = std::make_unique<recording>("", node, cached_result{}, 0);
            session.caching.recorded->awaited_ticket = ticket;
        }
    }
    work.replayed_at_begin = {node, replayed};
}

bool had_all_ddl_at_begin(const client& client, const session_work& work, int node)
{
    const auto all = client.cluster().cache->tables.of({}, {});
    if (work.versions_at_begin != std::pair{client.catalog().altered_at(), all->now()})
        return false;
    const auto [standby, replayed] = work.replayed_at_begin;
    return node == client.cluster().view->primary || (node == standby && replayed >= all->ticket());
}

/// Returns true if a result whose tables this process has not written suits a causal read.
bool is_recent_enough(const causal_reads& causal, const cached_result& cached)
{
    if (!causal.is_on()) return true;
    if (causal.is_cluster_wide())
        return cached.snapshot != 0 && cached.snapshot == causal.sample().snapshot;
    // A result without automatic invalidation may be older than the writes that this session must
    // see.
    return !cached.dependencies.empty() || cached.ticket >= causal.ticket();
}

runtime::task<> wait_for_primary_sample(client& client, std::uint64_t ticket)
{
    auto& cluster = client.cluster();
    auto& loop = client.home.loop;
    const auto until = loop.now() + client.settings->causal_reads_timeout;
    const auto is_pending = [&] {
        const auto newest = cluster.causal.primary();
        return newest.is_available && newest.ticket < ticket && loop.now() < until;
    };
    cluster.causal.issue(ticket);
    while (is_pending()) {
        cluster.causal.hurry(ticket);
        cluster.add_causal_waiter(client.id);
        if (!is_pending()) break;
        if (!co_await client.wait_for_event(event_causal, until - loop.now())) break;
    }
}

bool send_if_cached(session_state& session, const request_framing& framing,
                    const cacheable_read& read, std::string_view key, std::uint64_t hash)
{
    auto& loop = session.home().loop;
    const bool is_found =
        session.cluster().cache->results.find(static_cast<std::size_t>(loop.index()), key, hash,
                                              loop.now(), [&](const cached_result& cached) {
                                                  return is_recent_enough(session.causal, cached) &&
                                                         build_cached_reply(session, read, cached);
                                              });
    if (is_found) send_cached_reply(session, framing, read);
    return is_found;
}

bool executes_select(const request_message& item)
{
    return item.type == 'E' && item.is(routing::statement_kind::select);
}

}  // namespace

std::optional<cacheable_read> begin_lookup(session_state& session, const request_framing& framing)
{
    auto& work = session.work();
    session.caching.recorded = nullptr;
    auto read = cacheable_read_of(session.client, work, framing);
    if (read) return read;
    if (!session.transaction.is_open()) note_catalog_versions(session);
    if (work.request.has_message(executes_select))
        session.cluster().cache->count_miss(session.home().loop.index(), cache_refusal::partial);
    return std::nullopt;
}

cacheability check_read_cacheable(session_state& session, const cacheable_read& read)
{
    const auto& settings = *session.client.settings;
    const auto content = routing::content_of(*read.facts);
    const auto* const catalog = content ? find_or_request_facts(session, content) : nullptr;
    const routing::cache_lists lists{settings.cache_safe_memqcache_table_list.get(),
                                     settings.cache_unsafe_memqcache_table_list.get()};
    auto refusal = routing::judge_caching(**read.facts, read.sql, catalog, lists);
    const bool is_forced = routing::cache_hint_of(read.sql) == routing::cache_hint::force;
    if (refusal == cache_refusal::none && !is_forced &&
        routing::may_have_relative_time(read.arguments))
        refusal = cache_refusal::changing;
    return {refusal, catalog};
}

cache_refusal begin_recording(session_state& session, const cacheable_read& read,
                              expected_result key_and_node, const routing::catalog_facts& catalog)
{
    const auto& client = session.client;
    auto& caching = session.caching;
    const auto& settings = *client.settings;
    if (session.transaction.is_open() && !read.is_parsed_now &&
        (session.causal.is_cluster_wide() ||
         !had_all_ddl_at_begin(client, session.work(), key_and_node.node)))
        return cache_refusal::in_transaction;
    if (key_and_node.key.empty()) return cache_refusal::catalog_unknown;
    std::optional<std::uint64_t> awaited;
    cached_result result;
    if (session.causal.is_cluster_wide()) {
        const auto sample = session.causal.sample();
        if (sample.snapshot == 0 ||
            !client.cluster().has_replayed(key_and_node.node, sample.first_ticket))
            return cache_refusal::not_replayed;
        result.snapshot = sample.snapshot;
    }
    result.ticket = ticket_of_result(session, key_and_node.node);
    result.made_at = client.home.loop.now();
    if (settings.memqcache_auto_cache_invalidation) {
        auto current_versions = read_table_versions(client, catalog);
        if (!current_versions) return cache_refusal::being_written;
        const auto last = last_write_of(*current_versions);
        if (!client.cluster().has_replayed(key_and_node.node, last)) {
            if (!may_wait_for(client, key_and_node.node)) return cache_refusal::not_replayed;
            awaited = last;
        }
        result.dependencies = std::move(*current_versions);
    }
    caching.recorded = std::make_unique<recording>(
        std::move(key_and_node.key), key_and_node.node, std::move(result),
        static_cast<std::size_t>(settings.memqcache_maxcache) + other_reply_bytes);
    caching.recorded->awaited_ticket = awaited;
    return cache_refusal::none;
}

runtime::task<> wait_for_snapshot(session_state& session, const request_framing& framing)
{
    if (session.causal.sample().snapshot != 0) co_return;
    const auto read = cacheable_read_of(session.client, session.work(), framing);
    if (read && check_session_cacheable(session, *read) == cache_refusal::none &&
        check_read_cacheable(session, *read).why == cache_refusal::none)
        co_await wait_for_primary_sample(session.client, session.causal.ticket());
}

bool awaits_replay(const cache_state& caching)
{
    return caching.recorded && caching.recorded->awaited_ticket;
}

runtime::task<> wait_for_replay(client& client, cache_state& caching, session_work& work)
{
    auto& cluster = client.cluster();
    auto& loop = client.home.loop;
    auto& admission = cluster.cache->admission(loop.index());
    auto recorded = std::exchange(caching.recorded, nullptr);
    const auto ticket = *recorded->awaited_ticket;
    const auto until = loop.now() + client.settings->causal_reads_timeout;
    admission.begin_wait(loop.now(), until - loop.now());
    do {
        cluster.add_causal_waiter(client.id);
        if (cluster.causal.has_replayed(recorded->node(), ticket)) recorded->awaited_ticket.reset();
        if (!recorded->awaited_ticket || loop.now() >= until) break;
    } while (co_await client.wait_for_event(event_causal, until - loop.now()));
    admission.end_wait(until - loop.now());
    if (recorded->awaited_ticket) co_return;
    auto& replayed = cluster.cache->replayed_ticket(loop.index(), recorded->node());
    replayed = std::max(replayed, ticket);
    if (recorded->key().empty())
        work.replayed_at_begin.second = replayed;
    else
        caching.recorded = std::move(recorded);
}

bool answer_from_cache(session_state& session, const request_framing& framing,
                       const request_route& route)
{
    const auto read = begin_lookup(session, framing);
    if (!read) return false;
    auto& home = session.home();
    auto& cache = *session.cluster().cache;
    const auto key = cache_key_of(session, *read);
    const auto hash = cache.results.hash_of(key);
    // Under load most queries run only once, and caching them all would cost more than it saves.
    const bool is_admitted = cache.note_key_seen(home.loop.index(), hash) ||
                             routing::cache_hint_of(read->sql) == routing::cache_hint::force ||
                             cache.admission(home.loop.index()).admit_first_run(home.loop.now());
    if (!is_admitted && !cache.results.may_have(hash)) {
        cache.count_miss(home.loop.index(), cache_refusal::none);
        return false;
    }
    auto refusal = check_session_cacheable(session, *read);
    if (refusal == cache_refusal::none &&
        routing::cache_hint_of(read->sql) == routing::cache_hint::forbid)
        refusal = cache_refusal::forbidden;
    if (refusal == cache_refusal::none) {
        if (send_if_cached(session, framing, *read, key, hash)) return true;
        if (is_admitted) {
            const auto eligibility = check_read_cacheable(session, *read);
            refusal = eligibility.why;
            if (refusal == cache_refusal::none) {
                refusal = begin_recording(session, *read, {std::string{key}, route.node},
                                          *eligibility.catalog);
            }
        }
    }
    cache.count_miss(home.loop.index(), refusal);
    return false;
}

std::string explain_caching(session_state& session, const routing::query_facts_ptr& facts,
                            std::string_view sql)
{
    auto* const cache = session.cluster().cache;
    if (!cache) return "memory_cache_enabled is off";
    const cacheable_read read{.facts = &facts, .sql = sql};
    auto refusal = check_session_cacheable(session, read);
    if (refusal == cache_refusal::none) {
        const bool is_known = cache->results.find(
            static_cast<std::size_t>(session.home().loop.index()), cache_key_of(session, read),
            session.now(), [](const cached_result&) { return true; });
        if (is_known && session.causal.is_cluster_wide())
            return "its result is in the cache, and is used unless a transaction has ended since "
                   "(causal_reads = cluster)";
        if (is_known) return "its result is in the cache";
        refusal = check_read_cacheable(session, read).why;
    }
    return std::string{routing::text_of(refusal)};
}

void store_recorded_result(session_state& session, const server_link& link)
{
    auto& client = session.client;
    auto& work = session.work();
    const auto recorded = std::exchange(session.caching.recorded, nullptr);
    const bool is_storable = recorded && recorded->node() == link.node() &&
                             !recorded->awaited_ticket && link.cache_version != 0;
    if (!is_storable || work.progress.has_failed()) return;
    auto& cache = *client.cluster().cache;
    if (recorded->is_too_large())
        return cache.count_miss(client.home.loop.index(), cache_refusal::too_large);
    // A result whose tables were written meanwhile would never be served.
    auto result = recorded->finish();
    if (!result || !result->is_valid()) return;
    // After concurrent DDL, the key may refer to a definition that the server no longer had.
    if (client.catalog().altered_at() > work.request.catalog_revision) return;
    const bool is_standby = link.node() != client.cluster().view->primary;
    if (!link.plan_age.is_current(client.catalog().name_hidden_at(), is_standby)) return;
    add_parameter_types(work, *result);
    auto key = recorded->key();
    const std::uint64_t version = client.pool->cache_version;
    if (version == 0 || !cache_key::ends_with(key, version)) return;
    if (is_standby && client.pool->has_new_configuration() && link.cache_version != version) return;
    if (!cache.shared) return cache.results.add(std::move(key), std::move(*result));
    const auto item = hashed_name(key);
    if (result->snapshot != 0) recorded->versions.push_back(std::to_string(result->snapshot));
    cache.shared->keep(item, seal(item, key, recorded->versions, *result, cache.shared->secret()));
}

}  // namespace pgtorii::core
