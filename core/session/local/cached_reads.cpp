#include "core/session/parts/cached_reads.hpp"

#include "core/cache/cache_key.hpp"
#include "core/cache/query_cache.hpp"
#include "core/cache/recording.hpp"
#include "core/cache/shared_results.hpp"
#include "core/session/analyze/possible_effects.hpp"
#include "core/session/failure/refusal.hpp"
#include "core/session/local/local.hpp"

#include <algorithm>
#include <functional>
#include <optional>
#include <utility>

namespace pgtorii::core {

using routing::cache_refusal;
using runtime::task;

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
    auto& loop = client.worker.loop;
    return view.is_valid(node) && !view.at(node).may_be_several &&
           client.settings->causal_reads_timeout.count() > 0 &&
           client.cluster().cache->admission(loop.index()).may_wait(loop.now());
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
    auto& loop = client.worker.loop;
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
    auto& loop = session.worker().loop;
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

/// Why a read cannot be cached. If it can, `why` is `none` and `catalog` is not null.
struct cacheability {
    routing::cache_refusal why = routing::cache_refusal::none;
    const routing::catalog_facts* catalog = nullptr;
};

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

/// With causal_reads = cluster, waits up to causal_reads_timeout for a sample of the primary's
/// snapshot. Without one, a cacheable read bypasses the cache.
runtime::task<> wait_for_snapshot(session_state& session, const request_framing& framing)
{
    if (session.causal.sample().snapshot != 0) co_return;
    const auto read = cacheable_read_of(session.client, session.work(), framing);
    if (read && check_session_cacheable(session, *read) == cache_refusal::none &&
        check_read_cacheable(session, *read).why == cache_refusal::none)
        co_await wait_for_primary_sample(session.client, session.causal.ticket());
}

/// Refuses a request that was canceled during a wait.
request_outcome end_cache_wait(session_state& session, const request_framing& framing)
{
    if (!session.client.wants_cancel || session.transaction.status() != 'I')
        return unless_session_ended(session, request_outcome::pending);
    session.client.refuse({});
    return refuse_request(session, framing);
}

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

// A server that already holds the locks of a prepared statement does not notice REVOKE or a
// replaced function until its next transaction. The result of a Bind in an open transaction is
// therefore cached only if the server had all DDL before that transaction began.

void cached_reads::note_basis()
{
    auto& work = session_.work();
    auto& cluster = session_.cluster();
    const auto all = cluster.cache->tables.of({}, {});
    if (!basis_) basis_ = std::make_unique<basis>();
    basis_->versions = {session_.client.catalog().altered_at(), all->now()};
    const int node = work.request.read_node;
    auto& replayed = cluster.cache->replayed_ticket(session_.worker().loop.index(), node);
    const auto ticket = all->ticket();
    const bool stays_open =
        only_describes(work.request.items) ||
        (work.request.facts && work.request.facts->first().kind == routing::statement_kind::begin);
    if (stays_open && replayed < ticket && node != cluster.view->primary) {
        if (cluster.has_replayed(node, ticket)) {
            replayed = ticket;
        } else if (may_wait_for(session_.client, node)) {
            // A recording without a cache key stores nothing; it only makes the request wait for
            // the standby.
            recorded_ = std::make_unique<recording>("", node, cached_result{}, 0);
            recorded_->awaited_ticket = ticket;
        }
    }
    basis_->standby = node;
    basis_->replayed = replayed;
}

bool cached_reads::had_all_ddl_at_begin(int node) const
{
    const auto& cluster = session_.cluster();
    const auto all = cluster.cache->tables.of({}, {});
    if (!basis_ ||
        basis_->versions != std::pair{session_.client.catalog().altered_at(), all->now()})
        return false;
    return node == cluster.view->primary ||
           (node == basis_->standby && basis_->replayed >= all->ticket());
}

/// Begins the cache's work on a request or segment. Returns nullopt unless it is a single SELECT
/// that fetches all its rows.
std::optional<cacheable_read> cached_reads::begin_lookup(const request_framing& framing)
{
    auto& work = session_.work();
    recorded_ = nullptr;
    auto read = cacheable_read_of(session_.client, work, framing);
    if (read) return read;
    if (!session_.transaction.is_open()) note_basis();
    if (work.request.has_message(executes_select))
        session_.cluster().cache->count_miss(session_.worker().loop.index(),
                                             cache_refusal::partial);
    return std::nullopt;
}

/// Starts to record a result, or returns the reason why it could be older than its tables.
cache_refusal cached_reads::begin_recording(const cacheable_read& read, std::string key, int node,
                                            const routing::catalog_facts& catalog)
{
    const auto& client = session_.client;

    const auto& settings = *client.settings;
    if (session_.transaction.is_open() && !read.is_parsed_now &&
        (session_.causal.is_cluster_wide() || !had_all_ddl_at_begin(node)))
        return cache_refusal::in_transaction;
    if (key.empty()) return cache_refusal::catalog_unknown;
    std::optional<std::uint64_t> awaited;
    cached_result result;
    if (session_.causal.is_cluster_wide()) {
        const auto sample = session_.causal.sample();
        if (sample.snapshot == 0 || !client.cluster().has_replayed(node, sample.first_ticket))
            return cache_refusal::not_replayed;
        result.snapshot = sample.snapshot;
    }
    result.ticket = ticket_of_result(session_, node);
    result.made_at = client.worker.loop.now();
    if (settings.memqcache_auto_cache_invalidation) {
        auto current_versions = read_table_versions(client, catalog);
        if (!current_versions) return cache_refusal::being_written;
        const auto last = last_write_of(*current_versions);
        if (!client.cluster().has_replayed(node, last)) {
            if (!may_wait_for(client, node)) return cache_refusal::not_replayed;
            awaited = last;
        }
        result.dependencies = std::move(*current_versions);
    }
    recorded_ = std::make_unique<recording>(std::move(key), node, std::move(result),
                                            static_cast<std::size_t>(settings.memqcache_maxcache) +
                                                other_reply_bytes);
    recorded_->awaited_ticket = awaited;
    if (node >= 0) recorded_->reporter = client.cluster().causal.reporter_of(node);
    return cache_refusal::none;
}

/// Waits up to causal_reads_timeout until the standby is known to have the last writes to the
/// tables of the read. Otherwise the result is not cached.
runtime::task<> cached_reads::wait_for_replay()
{
    auto& client = session_.client;
    auto& cluster = client.cluster();
    auto& loop = client.worker.loop;
    auto& admission = cluster.cache->admission(loop.index());
    auto recorded = std::exchange(recorded_, nullptr);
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
    recorded->reporter = cluster.causal.reporter_of(recorded->node());
    auto& replayed = cluster.cache->replayed_ticket(loop.index(), recorded->node());
    replayed = std::max(replayed, ticket);
    if (recorded->key().empty())
        basis_->replayed = replayed;
    else
        recorded_ = std::move(recorded);
}

bool cached_reads::answer_from_memory(const request_framing& framing, const request_route& route)
{
    const auto read = begin_lookup(framing);
    if (!read) return false;
    auto& worker = session_.worker();
    auto& cache = *session_.cluster().cache;
    const auto key = cache_key_of(session_, *read);
    const auto hash = cache.results.hash_of(key);
    // Under load most queries run only once, and caching them all would cost more than it saves.
    const bool is_admitted =
        cache.note_key_seen(worker.loop.index(), hash) ||
        routing::cache_hint_of(read->sql) == routing::cache_hint::force ||
        cache.admission(worker.loop.index()).admit_first_run(worker.loop.now());
    if (!is_admitted && !cache.results.may_have(hash)) {
        cache.count_miss(worker.loop.index(), cache_refusal::none);
        return false;
    }
    auto refusal = check_session_cacheable(session_, *read);
    if (refusal == cache_refusal::none &&
        routing::cache_hint_of(read->sql) == routing::cache_hint::forbid)
        refusal = cache_refusal::forbidden;
    if (refusal == cache_refusal::none) {
        if (send_if_cached(session_, framing, *read, key, hash)) return true;
        if (is_admitted) {
            const auto eligibility = check_read_cacheable(session_, *read);
            refusal = eligibility.why;
            if (refusal == cache_refusal::none) {
                refusal =
                    begin_recording(*read, std::string{key}, route.node, *eligibility.catalog);
            }
        }
    }
    cache.count_miss(worker.loop.index(), refusal);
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
            static_cast<std::size_t>(session.worker().loop.index()), cache_key_of(session, read),
            session.now(), [](const cached_result&) { return true; });
        if (is_known && session.causal.is_cluster_wide())
            return "its result is in the cache, and is used unless a transaction has ended since "
                   "(causal_reads = cluster)";
        if (is_known) return "its result is in the cache";
        refusal = check_read_cacheable(session, read).why;
    }
    return std::string{routing::text_of(refusal)};
}

void cached_reads::store(const server_connection& server)
{
    auto& client = session_.client;
    auto& work = session_.work();
    const auto recorded = std::exchange(recorded_, nullptr);
    const bool is_storable = recorded && recorded->node() == server.node() &&
                             !recorded->awaited_ticket && server.cache_version != 0;
    if (!is_storable || work.progress.has_failed()) return;
    auto& cache = *client.cluster().cache;
    const bool was_other_reporter = recorded->reporter != 0 && server.server_identity != 0 &&
                                    recorded->reporter != server.server_identity;
    if (was_other_reporter || !client.cluster().is_position_known(server)) {
        client.cluster().causal.want();  // the standby may have restarted while the sampler slept
        return cache.count_miss(client.worker.loop.index(), cache_refusal::not_replayed);
    }
    if (recorded->is_too_large())
        return cache.count_miss(client.worker.loop.index(), cache_refusal::too_large);
    // A result whose tables were written meanwhile would never be served.
    auto result = recorded->finish();
    if (!result || !result->is_valid()) return;
    // After concurrent DDL, the key may refer to a definition that the server no longer had.
    if (client.catalog().altered_at() > work.request.catalog_revision) return;
    const bool is_standby = server.node() != client.cluster().view->primary;
    if (!server.plan_age.is_current(client.catalog().name_hidden_at(), is_standby)) return;
    add_parameter_types(work, *result);
    auto key = recorded->key();
    const std::uint64_t version = client.pool->cache_version;
    if (version == 0 || !cache_key::ends_with(key, version)) return;
    if (is_standby && client.pool->has_new_configuration() && server.cache_version != version)
        return;
    if (!cache.shared) return cache.results.add(std::move(key), std::move(*result));
    const auto item = hashed_name(key);
    if (result->snapshot != 0) recorded->versions.push_back(std::to_string(result->snapshot));
    cache.shared->keep(item, seal(item, key, recorded->versions, *result, cache.shared->secret()));
}

runtime::task<> cached_reads::answer(const request_framing& framing, request_result& result)
{
    if (session_.causal.is_cluster_wide() || session_.cluster().cache->shared)
        return wait_and_answer(framing, result);
    if (answer_from_memory(framing, result.route))
        result.take(request_outcome::cache_hit);
    else if (awaits_replay())
        return wait_to_record(framing, result);
    return {};
}

runtime::task<> cached_reads::wait_and_answer(const request_framing& framing,
                                              request_result& result)
{
    if (session_.causal.is_cluster_wide()) {
        co_await wait_for_snapshot(session_, framing);
        result.take(end_cache_wait(session_, framing));
        if (!result.is_pending()) co_return;
    }
    const auto& route = result.route;
    const bool is_shared = session_.cluster().cache->shared != nullptr;
    bool is_hit = !is_shared && answer_from_memory(framing, route);
    if (is_shared) is_hit = co_await answer_from_memcached(framing, route);
    if (is_shared && !is_hit)
        co_await session_.writes.announce(framing, route.choice.target == routing::target::primary);
    if (awaits_replay()) co_return co_await wait_to_record(framing, result);
    result.take(unless_session_ended(session_, is_hit ? request_outcome::cache_hit
                                                      : request_outcome::pending));
}

runtime::task<> cached_reads::wait_to_record(const request_framing& framing, request_result& result)
{
    co_await wait_for_replay();
    result.take(end_cache_wait(session_, framing));
}

runtime::task<bool> cached_reads::answer_after_describe(const request_framing& framing,
                                                        const request_route& route,
                                                        const server_connection& server)
{
    const bool is_shared = session_.cluster().cache->shared != nullptr;
    // A cached reply must not overtake the description.
    if (server.ledger.is_settled() && !server.input.is_in_long_message()) {
        if (session_.causal.is_cluster_wide()) co_await wait_for_snapshot(session_, framing);
        if (!is_shared && answer_from_memory(framing, route)) co_return true;
        if (is_shared && co_await answer_from_memcached(framing, route)) co_return true;
    }
    if (is_shared)
        co_await session_.writes.announce(framing, route.node == session_.checkout.main_node());
    if (awaits_replay()) co_await wait_for_replay();
    co_return false;
}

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
    if (!is_hit) session_.cluster().cache->count_miss(session_.worker().loop.index(), refusal);
    co_return is_hit;
}

}  // namespace pgtorii::core
