#pragma once

#include "config/parameters/settings.hpp"
#include "core/base/counters.hpp"
#include "core/cache/admission.hpp"
#include "core/cache/recent_writers.hpp"
#include "core/cache/result_store.hpp"
#include "core/cache/table_versions.hpp"
#include "routing/rules/caching.hpp"

#include <array>
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string_view>
#include <utility>
#include <vector>

namespace pgtorii::core {

class shared_results;

/// The statistics of the query cache, for administrators.
struct cache_report {
    bool is_on = false;
    std::chrono::system_clock::time_point began{};  ///< When counting began.
    std::uint64_t hits = 0;
    /// Indexed by cache_refusal. The element for `none` counts results that were missing or no
    /// longer valid.
    std::array<std::uint64_t, routing::cache_refusal_count> misses{};
    result_store::usage store{};

    std::uint64_t miss_count() const;
};

/// The query cache, which all workers share. A result is valid until one of its tables is written.
/// Thread-safe, except that a function with a `worker` argument must run on that worker.
class query_cache {
public:
    /// Returns null if memory_cache_enabled is off. `ticket_now` returns the current ticket (a
    /// logical timestamp) of ha::causal_board.
    static std::unique_ptr<query_cache> make(const config::settings& settings, int worker_count,
                                             std::function<std::uint64_t()> ticket_now);
    query_cache(const result_store::limits& bounds, int worker_count,
                std::function<std::uint64_t()> ticket_now);
    ~query_cache();

    table_versions tables;
    result_store results;
    /// The cache in memcached, which is used instead of `results`. Null without memcached.
    std::unique_ptr<shared_results> shared;
    /// The server processes that have recently written for this pgtorii. A NOTIFY from one of them
    /// need not invalidate the cache, because its writes are known.
    recent_writers writers;

    void count_hit(int worker) { of(worker).hits.add(); }
    void count_miss(int worker, routing::cache_refusal why)
    {
        of(worker).misses[static_cast<std::size_t>(why)].add();
    }

    /// Records the hash of a cache key. Returns true if this worker has seen that hash recently.
    bool note_key_seen(int worker, std::uint64_t hash)
    {
        auto& slot = of(worker).seen[hash % seen_key_count];
        const auto mark = static_cast<std::uint32_t>(hash >> 32);
        return std::exchange(slot, mark) == mark;
    }

    cache_admission& admission(int worker) { return of(worker).admission; }
    /// Returns the newest logical timestamp that this worker has seen the standby replay.
    std::uint64_t& replayed_ticket(int worker, int node) { return of(worker).replayed[node]; }

    cache_report report() const;
    /// Removes the cached results of this SQL text, for all parameters and settings. Returns false
    /// if there are none.
    bool forget(std::string_view database, std::string_view user, std::string_view sql);
    void invalidate_all();
    /// Invalidates all results of a database, also in memcached. An empty name means all databases.
    /// A standby must replay the logical timestamp `ticket` before its results are cached again.
    void invalidate(std::string_view database, std::uint64_t ticket);

private:
    static constexpr std::size_t seen_key_count = 64 * 1024;
    /// Written by one worker, and read by any thread.
    struct alignas(64) worker_counts {
        std::array<std::uint32_t, seen_key_count> seen{};  // hashes of recent cache keys
        cache_admission admission;
        std::map<int, std::uint64_t> replayed;  // the newest replayed logical timestamp, by node
        relaxed_counter hits;
        std::array<relaxed_counter, routing::cache_refusal_count> misses;
    };
    worker_counts& of(int worker) { return *counts_[static_cast<std::size_t>(worker)]; }

    std::vector<std::unique_ptr<worker_counts>> counts_;
    const std::chrono::system_clock::time_point began_ = std::chrono::system_clock::now();
};

/// Invalidates all results of a database in memcached. Any thread.
void invalidate_shared(shared_results& shared, std::string_view database);

/// Returns the cache's statistics. `cache` is null if the query cache is off.
cache_report report_of(const query_cache* cache);

/// The tables that a session has written but not yet committed. Only the session's worker uses it.
///
/// Invariant: while a server may commit the writes, no result that depends on these tables is
/// returned or stored.
class pending_writes {
public:
    pending_writes() = default;
    ~pending_writes() { end(0); }
    pending_writes(const pending_writes&) = delete;
    pending_writes& operator=(const pending_writes&) = delete;

    void add(table_versions::pointer written);
    /// Blocks the table's cached results between begin() and end(), but does not invalidate them.
    void suspend(table_versions::pointer version);
    /// Records that no write has run, so that end() leaves the cached results valid.
    void cancel();
    /// Blocks the cached results of the added tables. Must be called before sending a request that
    /// may commit the writes.
    void begin();
    /// Ends the writes after a commit, a rollback or an unknown outcome. A standby must replay the
    /// logical timestamp `ticket` before its results for these tables are cached again.
    void end(std::uint64_t ticket);
    bool is_empty() const { return written_.empty() && announced_.empty(); }
    /// Returns true between begin() and end().
    bool may_be_committed() const { return begun_count_ > 0; }

    /// Records that writes to `tables` have been announced in memcached. `write_id` comes from
    /// shared_results::begin_writes().
    void note_announced(shared_results& memcached, std::vector<std::string> tables,
                        std::string write_id);
    bool is_announced(const std::string& table) const;

private:
    struct write {
        table_versions::pointer version;
        /// The table's cached results stay valid after end().
        bool keeps_results;
    };
    std::vector<write> written_;
    std::size_t begun_count_ = 0;  // the leading elements of written_ that begin() has blocked
    struct announcement {
        shared_results* memcached;
        std::vector<std::string> tables;
        std::string write_id;
    };
    std::vector<announcement> announced_;
};

}  // namespace pgtorii::core
