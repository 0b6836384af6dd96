#pragma once

#include "core/base/clock.hpp"
#include "core/catalog/altered_tables.hpp"
#include "core/catalog/custom_settings.hpp"
#include "core/catalog/lookup_queue.hpp"
#include "core/catalog/primary_transactions.hpp"
#include "core/links/catalog_change_counter.hpp"
#include "routing/catalog/effect_check.hpp"
#include "routing/effects/reachable_code.hpp"

#include <algorithm>
#include <atomic>
#include <functional>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::core {

/// The catalog cache of one database, and its validity. A revision is a counter that orders changes
/// to the cache. Facts are what the cache implies about a statement. Any thread.
///
/// Invariants:
/// - Facts and cached results are used only while is_confirmed().
/// - A request records revision() when it begins. Its facts reflect every change known by then.
///   has_changed_since() detects later changes at the end of its transaction.
class database_catalog : public catalog_change_counter {
public:
    lookup_queue lookups;
    custom_settings settings;
    core::altered_tables altered_tables;
    core::primary_transactions primary_transactions;
    /// An administrator has revoked set_config(), so pgtorii's internal queries can't limit their
    /// waits for locks.
    std::atomic<bool> refuses_set_config{false};

    routing::revision revision() const { return revision_.load(std::memory_order_acquire); }
    /// Returns the oldest cache revision whose entries a request that began at revision `begun` may
    /// use.
    routing::revision min_revision_for(routing::revision begun) const
    {
        return std::max(begun, required_revision_.load(std::memory_order_acquire));
    }
    /// Returns true if a definition may have changed after this revision.
    bool has_changed_since(routing::revision since) const { return changed_at_ > since; }
    bool has_changed_since(routing::revision since, routing::name_mask names) const;
    /// Returns true, and empties `judged`, if the definition of one of its names may have changed.
    /// Every entry that DDL has made stale counts as changed, because a change that bypasses
    /// pgtorii can no longer be detected in it.
    bool take_outdated(judged_names& judged) const;
    /// Returns the last revision at which the version of any object may have changed.
    routing::revision altered_at() const { return altered_at_; }

    /// Returns when a statement last showed that a new object may hide an older one of its name, or
    /// when entries were last evicted.
    clock::time_point name_hidden_at() const { return name_hidden_at_; }

    routing::resolution resolve(const routing::catalog_namespace& space,
                                const routing::query_facts& text, routing::revision min_revision);

    // The functions below report catalog changes to the cache.

    /// Records that DDL has been committed, or may have been.
    void changed(routing::ddl_scope scope, routing::name_mask names);
    /// Records a write that ended while DDL may have been committed but not yet reported.
    void note_concurrent_write(routing::name_mask names) { concurrent_writes_ |= names; }
    /// Returns true if a concurrent write has used one of these names. The caller then invalidates
    /// all results in the query cache, which accounts for the other writes too.
    bool take_concurrent_writes(routing::name_mask names)
    {
        const bool is_used = routing::overlap(concurrent_writes_, names);
        if (is_used) concurrent_writes_ = 0;
        return is_used;
    }
    /// Records that user code may have run DDL.
    void suspect(routing::ddl_scope scope);
    /// Returns the scope of the DDL that a connection may have run, judging by the system catalogs'
    /// statistics counters in `observed`.
    routing::ddl_scope changes_in(const routing::effect_check& observed) const;
    /// Stores the catalogs' statistics counters as the baseline, after their changes have been
    /// handled.
    void keep_counters(const routing::effect_check::counters& counters);
    /// Marks entries as stale, without affecting the requests in progress.
    void reread(routing::ddl_scope scope = routing::ddl_scope::database);
    /// Marks only the entry with roles and schemas as stale.
    void reread_roles();
    /// Marks all entries as stale even for the requests in progress, because the change may precede
    /// them.
    void doubt();
    /// Marks all entries as stale if `version`, the token in memcached that covers all databases,
    /// has changed. A change means that some pgtorii process has run DDL.
    void note_shared_version(std::string_view version);
    /// Returns true, and has search paths read again, if a server has reloaded since the last call.
    bool note_reload_count(std::uint64_t count);

    /// Returns true if the safety or routing of any session depends on this cache. Every session
    /// must then report possible catalog changes; otherwise no server is queried for them.
    bool is_relied_on() const { return is_relied_on_.load(std::memory_order_relaxed); }
    void rely_on();

    /// Records that a query which began at this time has found no code that leaves session state
    /// without being called by name.
    void note_no_implicit_state(clock::time_point began) { no_implicit_state_at_ = began; }
    bool has_no_implicit_state_since(clock::time_point time) const
    {
        return no_implicit_state_at_.load() >= time;
    }

    // The catalog check finds changes that bypass this process: it reads the entries in use again.

    bool is_due(clock::time_point now) const
    {
        return now >= due_at_.load(std::memory_order_acquire);
    }
    /// Returns true if the last check is recent enough for the cache to be used.
    bool is_confirmed(clock::time_point now) const { return now < confirmed_until_.load(); }
    /// Returns true if the caller is to start the catalog check that is due. At most one caller per
    /// second gets true.
    bool claim_check(clock::time_point now);

    struct check {
        clock::time_point began;
        clock::duration interval;
        std::string snapshot;  ///< The primary's snapshot, which changes with every commit.
        clock::duration path_lifetime = std::chrono::minutes{1};  // of resolved search paths
        /// Entries read before this revision become stale when the check ends.
        routing::revision since = 0;
        /// The cache entries still to be read, last first.
        std::vector<routing::entry_key> keys{};
    };
    /// Fills in `since` and `keys`. If the previous check is too old for the cache to be used,
    /// marks possibly changed entries as stale at once, which makes the cache usable again.
    void begin_check(check& new_check);
    /// Makes the cache usable for two more intervals. The next check is due after one.
    void end_check(const check& done);
    /// Returns when the last complete check began.
    clock::time_point last_check() const;
    /// Returns true if no change of a definition has become known since then.
    bool is_unchanged_since(clock::time_point since) const;

    // The functions below serve the catalog_reader, which fills the cache.

    routing::entry_ptr peek(const routing::entry_key& key) const;
    /// Adds stale entries that are likely to be needed soon, once several have been missed.
    void add_stale(std::vector<routing::entry_key>& keys);
    /// Counts a lookup of a table that the cache has never held. Returns true if there have been so
    /// many that further tables are worth reading ahead, and the cache has room for them.
    bool note_new_table(std::size_t bytes_max);
    using entry_list = std::vector<std::pair<routing::entry_key, routing::entry_ptr>>;
    /// Stores entries, and returns the most serious change. If there is one, `before_use` runs
    /// before any session can see them.
    routing::catalog_store::change put(entry_list entries, routing::revision read_at,
                                       bool is_from_primary,
                                       const std::function<void()>& before_use);
    /// Evicts entries above the limit. Returns true if one was in use, so that cached results must
    /// be invalidated.
    bool trim(std::size_t bytes_max);

private:
    // The callers of these three functions hold the mutex.
    routing::revision invalidate(routing::ddl_scope scope, bool is_ddl = false);
    void confirm(const check& by);
    routing::revision last_change_of(routing::name_mask names) const;

    std::atomic<routing::revision> revision_{1};
    std::atomic<routing::revision> required_revision_{1};  // no request may use older facts
    std::atomic<routing::revision> changed_at_{0};  // the last possible change of a definition
    // Like changed_at_, but also counts TRUNCATE and changed roles.
    std::atomic<routing::revision> altered_at_{0};
    std::atomic<clock::time_point> due_at_{clock::time_point::min()};
    std::atomic<clock::time_point> confirmed_until_{clock::time_point::min()};
    std::atomic<clock::time_point> name_hidden_at_{clock::time_point::min()};
    std::atomic<clock::time_point> no_implicit_state_at_{clock::time_point::min()};
    std::atomic<routing::name_mask> concurrent_writes_{0};
    std::atomic<bool> is_relied_on_{false};

    alignas(64) mutable std::mutex mutex_;
    routing::catalog_store store_;
    routing::revision all_changed_at_ = 0;  // the last change that may concern any name
    std::size_t stale_miss_count_ = 0;      // since the last invalidation
    std::size_t new_table_count_ = 0;       // since the last invalidation, check or read-ahead
    // A snapshot of the primary from before every fresh entry was read.
    std::string snapshot_;
    routing::effect_check::counters counters_;
    std::string shared_version_;  // the last argument of note_shared_version()
    std::uint64_t reload_count_ = 0;
    clock::time_point paths_read_from_ = clock::now();  // when search paths were last made stale
    // When the last complete check began.
    clock::time_point checked_from_ = clock::time_point::min();
    clock::time_point change_time_ = clock::time_point::min();
    clock::time_point standby_read_time_ = clock::time_point::min();
};

}  // namespace pgtorii::core
