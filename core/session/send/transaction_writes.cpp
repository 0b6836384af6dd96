#include "core/session/parts/transaction_writes.hpp"

#include "core/cache/query_cache.hpp"
#include "core/session/analyze/possible_effects.hpp"
#include "core/session/worker/cluster_context.hpp"

#include <algorithm>
#include <functional>
#include <string>
#include <utility>
#include <vector>

namespace pgtorii::core {

using routing::extent;
using runtime::task;

namespace {

/// Calls `use(database, table)` for each cache version that the writes invalidate. An empty table
/// means the whole database, and an empty database means the whole cluster.
template <class Use>
void for_each_written(const client& client, const routing::statement_effects& effects, Use use)
{
    const std::string_view database = client.database();
    // Other instances detect DDL by the cluster-wide version.
    const bool is_all = effects.writes == extent::cluster ||
                        (effects.ddl != routing::ddl_scope::none && client.cluster().cache->shared);
    if (is_all) use({}, {});
    if (is_all || effects.writes == extent::database) use(database, {});
    if (effects.writes != extent::tables) return;
    for (const auto& each : effects.written) {
        // Older releases that share the memcached have no versions for inheritance trees.
        const bool is_tree = client.cluster().cache->shared && routing::is_tree_name(each);
        use(database, is_tree ? std::string_view{} : each);
    }
}

/// Returns the analyses of the statements that the request runs. An unknown statement yields null.
std::vector<routing::query_facts_ptr> texts_of_request(const session_work& work,
                                                       const request_framing& framing)
{
    if (framing.type == request_framing::kind::query) return {work.request.facts};
    std::vector<routing::query_facts_ptr> texts;
    for (const auto& item : work.request.items) {
        if (item.type != 'E' && item.type != 'B') continue;
        auto text = item.statement ? facts_run_by(*item.statement) : nullptr;
        if (item.type == 'B' || texts.empty() || texts.back() != text)
            texts.push_back(std::move(text));
    }
    return texts;
}

std::uint32_t shared_version_in(const shared_results::lookup_result& fetched)
{
    const bool is_known = fetched.what == shared_results::lookup_result::kind::known;
    return is_known ? static_cast<std::uint32_t>(std::hash<std::string>{}(fetched.versions.front()))
                    : 0;
}

/// Refreshes the catalog facts of these statements after DDL through another pgtorii. Returns false
/// if such DDL is still in progress.
task<bool> refresh_facts(session_state& session, const std::vector<routing::query_facts_ptr>& texts)
{
    if (!session.work().request.has_checked_memcached) {
        const auto fetched = co_await session.writes.look_up_in_memcached({}, hashed_name({}));
        if (fetched.what == shared_results::lookup_result::kind::being_written) co_return false;
    }
    const auto until = session.now() + session.client.settings->catalog_wait_timeout;
    for (const auto& each : texts) {
        while (each && lacks_facts(session, each)) {
            if (!co_await wait_for_facts(session, each, until)) break;
        }
    }
    co_return true;
}

/// Returns the combined effects of a request, as far as other instances need to know them.
task<routing::statement_effects> effects_of_request(session_state& session,
                                                    const request_framing& framing)
{
    if (!framing.is_whole) co_return routing::statement_effects{};
    // Nothing runs yet. Writes in the rest of the request are announced in memcached later.
    if (!session.transaction.is_in_request() && only_describes(session.work().request.items))
        co_return routing::statement_effects::harmless();
    // DDL in the rest of the request is announced in memcached after it has run: see end_writes().
    if (!framing.has_end || framing.type == request_framing::kind::function_call)
        co_return routing::statement_effects{};
    const auto texts = texts_of_request(session.work(), framing);
    auto all = routing::statement_effects::harmless();
    const bool has_names = std::ranges::any_of(texts, [](const routing::query_facts_ptr& each) {
        return each && (each->names_statements || routing::needs_catalog(*each));
    });
    if (has_names && !co_await refresh_facts(session, texts))
        all.add({.uncertainty = routing::uncertainty::no_facts});
    bool has_other_kind = false;
    for (const auto& each : texts) {
        // Names may resolve to something else by the time that this statement runs.
        constexpr auto moves = routing::statement_effects::recorded_settings |
                               routing::statement_effects::namespace_ |
                               routing::statement_effects::temporary_tables;
        if (each && (all.leaves(moves) || all.ddl != routing::ddl_scope::none) &&
            routing::needs_catalog(*each))
            all.add({.uncertainty = routing::uncertainty::function});
        // An earlier statement of the request may have ended the read-only transaction.
        const bool may_have_ended = session.record.tracker.is_read_only() && has_other_kind;
        if (may_have_ended && each && routing::needs_catalog(*each))
            all.add({.uncertainty = routing::uncertainty::function});
        all.add(possible_effects(session, each));
        has_other_kind |= !each || each->first().kind != routing::statement_kind::select;
    }
    co_return all;
}

/// Invalidates the database's results if another pgtorii ran DDL between the analysis of a write
/// and its commit.
void check_concurrent_ddl(const client& client, std::uint32_t version, shared_results& shared)
{
    shared.lookup({table_versions::name_of({}, {})}, hashed_name({}),
                  [&shared, version, database = std::string{client.database()}](
                      const shared_results::lookup_result& fetched) {
                      if (fetched.what != shared_results::lookup_result::kind::unreachable &&
                          shared_version_in(fetched) != version)
                          invalidate_shared(shared, database);
                  });
}

}  // namespace

pending_writes& transaction_writes::cached()
{
    if (!cached_) cached_ = std::make_unique<pending_writes>();
    return *cached_;
}

void transaction_writes::add(const server_connection& primary,
                             const routing::statement_effects& effects)
{
    may_exist_ |= effects.touches_data;
    add_tables(effects);
    if (auto* const cache = session_.cluster().cache; cache && effects.touches_data)
        cache->writers.add(primary.backend_pid, session_.now());
}

void transaction_writes::publish()
{
    if (may_exist_ || !tables_.is_empty()) session_.causal.publish(tables_);
}

task<> transaction_writes::announce_effects(const routing::statement_effects& effects)
{
    auto& client = session_.client;
    auto& shared = *client.cluster().cache->shared;
    std::vector<std::string> tables;
    for_each_written(client, effects, [&](std::string_view database, std::string_view table) {
        auto name = table_versions::name_of(database, table);
        const bool is_new = !std::ranges::contains(tables, name) && !is_announced(name);
        if (is_new) tables.push_back(std::move(name));
    });
    if (tables.empty()) co_return;
    runtime::awaited_value<std::string> begun{client.worker.loop, client.events, event_memcached};
    shared.begin_writes(tables, begun.deliver());
    co_await client.wait_until([&] { return begun.is_there(); }, {.ends_at = interruption::none});
    cached().note_announced(shared, std::move(tables), begun.take());
}

void transaction_writes::add_tables(const routing::statement_effects& effects)
{
    add_writes(session_.client, tables_, effects);
    auto* const cache = session_.cluster().cache;
    if (!cache) return;
    for_each_written(session_.client, effects,
                     [&](std::string_view database, std::string_view table) {
                         cached().add(cache->tables.of(database, table));
                     });
    const bool is_ddl = effects.ddl != routing::ddl_scope::none;
    if (is_ddl) cached().suspend(cache->tables.of(session_.client.database(), {}));
    if (is_ddl || effects.writes == extent::cluster) has_cluster_write_ = true;
    // Outside a transaction block every statement commits, even one that the configuration declares
    // a read.
    const auto& tracker = session_.record.tracker;
    if (tracker.request_may_commit() || !tracker.request_is_open()) expect_commit();
}

task<> transaction_writes::announce_ddl()
{
    auto* const cache = session_.cluster().cache;
    if (!cache || !cache->shared) co_return;
    const routing::statement_effects everything{.writes = extent::cluster};
    add_tables(everything);
    co_await announce_effects(everything);
}

void transaction_writes::end_in_cache()
{
    auto& client = session_.client;
    const auto version = std::exchange(shared_version_, std::nullopt);
    if (!cached_ || cached_->is_empty()) return;
    auto* const shared = client.cluster().cache->shared.get();
    const bool is_unannounced = std::exchange(has_cluster_write_, false) && shared &&
                                !is_announced(table_versions::name_of({}, {}));
    if (is_unannounced) invalidate_shared(*shared, {});
    if (version && shared) check_concurrent_ddl(client, *version, *shared);
    cached_->end(client.cluster().causal.request());
}

void transaction_writes::abandon(const server_connection& server)
{
    const bool is_writer =
        session_.checkout.is_exclusive || server.node() == session_.transaction.writing_node();
    if (is_writer && session_.effects.catalog.may_have_changed()) {
        session_.cluster().note_possible_ddl(session_.client.catalog());
        // The catalog cache may not learn of the commit, so no result may outlive it.
        if (cached_)
            cached_->add(session_.cluster().cache->tables.of(session_.client.database(), {}));
    }
    if (!is_writer) return;
    const bool affects_cache = cached_ && cached_->may_be_committed();
    const auto& tracker = session_.record.tracker;
    const bool affects_reads =
        session_.client.settings->causal_reads != config::causality::off && !tables_.is_empty() &&
        (tracker.request_may_commit() || !tracker.request_is_open() || has_queued(session_.work()));
    if (affects_cache || affects_reads)
        session_.cluster().unfinished().keep(affects_cache ? std::move(cached_) : nullptr, server);
}

task<> transaction_writes::announce(const request_framing& framing, bool is_for_primary)
{
    const auto found = co_await effects_of_request(session_, framing);
    // If a standby rejects a supposed read as a write, the retry on the primary announces it.
    const bool only_lacks_facts = found.uncertainty != routing::uncertainty::none &&
                                  found.uncertainty <= routing::uncertainty::unresolved_name;
    if (is_for_primary || !only_lacks_facts) co_await announce_effects(found);
}

task<shared_results::lookup_result>
transaction_writes::look_up_in_memcached(std::vector<std::string> tables, std::string item)
{
    tables.insert(tables.begin(), table_versions::name_of({}, {}));
    runtime::awaited_value<shared_results::lookup_result> fetched{
        session_.worker().loop, session_.client.events, event_memcached};
    session_.cluster().cache->shared->lookup(std::move(tables), std::move(item), fetched.deliver());
    co_await session_.client.wait_until([&] { return fetched.is_there(); },
                                        {.ends_at = interruption::none});
    auto found = fetched.take();
    if (found.what != shared_results::lookup_result::kind::known) co_return found;
    session_.client.catalog().note_shared_version(found.versions.front());
    session_.work().request.has_checked_memcached = true;
    if (session_.transaction.status() == 'I' || !shared_version_)
        shared_version_ = shared_version_in(found);
    co_return found;
}

void transaction_writes::suspend_results(const routing::statement_effects& effects,
                                         pending_writes& guard) const
{
    const auto& client = session_.client;
    for_each_written(client, effects, [&](std::string_view database, std::string_view table) {
        guard.suspend(client.cluster().cache->tables.of(database, table));
    });
    guard.begin();
}

}  // namespace pgtorii::core
