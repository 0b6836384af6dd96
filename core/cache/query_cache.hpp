#pragma once

#include "config/parameters/settings.hpp"
#include "core/base/tally.hpp"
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

/// For administrators.
struct cache_report {
    bool is_on = false;
    std::chrono::system_clock::time_point began{};  ///< Of the counts.
    std::uint64_t hits = 0;
    /// By cache_refusal; `none`: nobody had asked before, or what was known held no more.
    std::array<std::uint64_t, routing::cache_refusal_count> misses{};
    result_store::figures store{};

    std::uint64_t miss_count() const;
};

/// Answers without a server: what sessions of all workers have read, as long as nothing that it was
/// made from has been written. Any thread, but for what is counted by a worker.
class query_cache {
public:
    /// Null when memory_cache_enabled is off. `ticket_now`: asks the causal board.
    static std::unique_ptr<query_cache> make(const config::settings& settings, int worker_count,
                                             std::function<std::uint64_t()> ticket_now);
    query_cache(const result_store::limits& bounds, int worker_count,
                std::function<std::uint64_t()> ticket_now);
    ~query_cache();

    table_versions tables;
    result_store results;
    std::unique_ptr<shared_results> shared;  ///< Then `results` stays empty; null: no memcached.
    recent_writers writers;                  ///< Their notifications announce no unknown writes.

    void count_hit(int worker) { of(worker).hits.add(); }
    void count_miss(int worker, routing::cache_refusal why)
    {
        of(worker).misses[static_cast<std::size_t>(why)].add();
    }

    /// Whether this worker has met the key lately, by its hash.
    bool has_met(int worker, std::uint64_t hash)
    {
        auto& place = of(worker).met[hash % met_count];
        const auto mark = static_cast<std::uint32_t>(hash >> 32);
        return std::exchange(place, mark) == mark;
    }

    cache_admission& admission(int worker) { return of(worker).admission; }
    /// The newest causal ticket that this worker has seen a standby replay.
    std::uint64_t& replayed_ticket(int worker, int node) { return of(worker).replayed[node]; }

    cache_report report() const;
    /// What anybody has been told for this text, with whatever parameters and settings. False: it
    /// is not known.
    bool forget(std::string_view database, std::string_view user, std::string_view sql);
    void forget_all();
    /// Anything in a database may have been written, here or elsewhere; in any, if it is empty.
    /// `ticket`: see table_version.
    void invalidate(std::string_view database, std::uint64_t ticket);

private:
    static constexpr std::size_t met_count = 64 * 1024;
    /// One worker writes, all read.
    struct alignas(64) worker_counts {
        std::array<std::uint32_t, met_count> met{};
        cache_admission admission;
        std::map<int, std::uint64_t> replayed;
        tally hits;
        std::array<tally, routing::cache_refusal_count> misses;
    };
    worker_counts& of(int worker) { return *counts_[static_cast<std::size_t>(worker)]; }

    std::vector<std::unique_ptr<worker_counts>> counts_;
    const std::chrono::system_clock::time_point began_ = std::chrono::system_clock::now();
};

/// The part of query_cache::invalidate() that others hear of. Any thread.
void invalidate_shared(shared_results& shared, std::string_view database);

/// Null: it is off.
cache_report report_of(const query_cache* cache);

/// What a session has written and no server has committed yet. Home worker only.
///
/// Invariant: while a server may commit it, nothing that depends on its tables is given out or
/// kept.
class pending_writes {
public:
    pending_writes() = default;
    ~pending_writes() { end(0); }
    pending_writes(const pending_writes&) = delete;
    pending_writes& operator=(const pending_writes&) = delete;

    void add(table_versions::pointer written);
    /// Works like add(), but the results are valid again after end(), unless add() is called too.
    void suspend(table_versions::pointer version);
    /// Turns every add() into suspend(), because nothing has run.
    void cancel();
    /// What is about to be sent may commit.
    void begin();
    /// It has, or may have, or is rolled back. `ticket`: see table_version.
    void end(std::uint64_t ticket);
    bool is_empty() const { return written_.empty() && announced_.empty(); }
    /// begin() without end().
    bool may_be_committed() const { return begun_count_ > 0; }

    /// Those who share `where` know that these are written. `begun`: see shared_results.
    void note_announced(shared_results& where, std::vector<std::string> tables, std::string begun);
    bool is_announced(const std::string& table) const;

private:
    struct write {
        table_versions::pointer version;
        bool keeps_results;
    };
    std::vector<write> written_;
    std::size_t begun_count_ = 0;  // of them, at the head
    struct announcement {
        shared_results* where;
        std::vector<std::string> tables;
        std::string begun;
    };
    std::vector<announcement> announced_;
};

}  // namespace pgtorii::core
