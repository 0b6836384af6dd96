#pragma once

#include "core/base/clock.hpp"
#include "core/cache/reader_epochs.hpp"
#include "core/cache/table_versions.hpp"

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <list>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace pgtorii::core {

/// The version that a table had when a query was sent.
struct table_dependency {
    table_versions::pointer version;
    table_version::state state = 0;

    bool is_unchanged() const { return version->now() == state; }
};

/// The response to a read, and the table versions that it depends on.
struct cached_result {
    /// ParameterDescription and RowDescription, each if the server was asked for it.
    std::string description;
    std::string rows;  ///< DataRows and CommandComplete.
    std::vector<table_dependency> dependencies;
    /// The logical timestamp (see ha::causal_board) from just before the query was sent.
    std::uint64_t ticket = 0;
    clock::time_point made_at{};
    /// Identifies a snapshot of the primary whose commits the result reflects
    /// (ha::wal_position::snapshot). Zero if none is known.
    std::uint64_t snapshot = 0;

    bool is_valid() const
    {
        for (const auto& each : dependencies) {
            if (!each.is_unchanged()) return false;
        }
        return true;
    }
};

/// A hash table of cached results with a size limit. Lookups are lock-free, and changes take a
/// mutex. Thread-safe if each reader uses its own index.
///
/// Invariants:
/// - A result is returned only for an equal key, and only if none of its tables has been written
///   since.
/// - A result is not destroyed while a reader uses it.
class result_store {
public:
    struct limits {
        std::size_t bytes_max = 0;
        std::size_t count_max = 0;
        std::chrono::seconds life_time{0};  ///< Zero means that results do not expire.
    };
    /// `seed` should be random, because clients choose the texts that are hashed.
    result_store(const limits& bounds, std::size_t reader_count, std::uint64_t seed);
    ~result_store();
    result_store(const result_store&) = delete;
    result_store& operator=(const result_store&) = delete;

    /// Returns false if no entry has this hash.
    bool may_have(std::uint64_t hash) const
    {
        return buckets_[hash & (buckets_.size() - 1)].load(std::memory_order_relaxed) != nullptr;
    }
    /// Calls `use` with the result. Returns false if there is no valid result, or if `use` does.
    template <class Use>
    bool find(std::size_t reader, std::string_view key, clock::time_point now, Use use)
    {
        return find(reader, key, hash_of(key), now, std::move(use));
    }
    /// This overload takes the precomputed hash of the key.
    template <class Use>
    bool find(std::size_t reader, std::string_view key, std::uint64_t hash, clock::time_point now,
              Use use)
    {
        const reader_epochs::read_guard read_guard{epochs_, reader};
        for (const auto* each = bucket_of(hash).load(); each; each = each->next.load()) {
            if (each->hash != hash || each->key != key) continue;
            if (now >= each->expires_at || !each->result.is_valid()) return false;
            each->was_used.store(true, std::memory_order_relaxed);
            return use(each->result);
        }
        return false;
    }
    std::uint64_t hash_of(std::string_view key) const;
    /// Replaces any result with the same key. Ignores a result that is larger than the whole store.
    void add(std::string key, cached_result result);
    void erase(std::string_view key);
    /// Erases the results whose key satisfies `matches`, and returns false if there are none.
    /// Releases the mutex between batches, so that add() is blocked only briefly.
    template <class Predicate>
    bool erase_if(Predicate matches)
    {
        constexpr std::size_t batch_size = 256;
        bool has_found = false;
        for (std::size_t begin = 0; begin < buckets_.size(); begin += batch_size) {
            const std::lock_guard guard{mutex_};
            const auto end = std::min(begin + batch_size, buckets_.size());
            for (auto at = begin; at < end; ++at) {
                for (auto* each = buckets_[at].load(); each;) {
                    auto& one = *std::exchange(each, each->next.load());
                    if (!matches(std::string_view{one.key})) continue;
                    retire(one);
                    has_found = true;
                }
            }
            destroy_retired();
        }
        return has_found;
    }
    void clear();

    struct usage {
        std::size_t count = 0;
        std::size_t bytes = 0;
        std::size_t bytes_max = 0;
        std::size_t count_max = 0;
        std::uint64_t evicted_count = 0;
    };
    usage now() const;

private:
    struct entry {
        std::uint64_t hash = 0;
        std::string key;
        cached_result result;
        clock::time_point expires_at{};
        mutable std::atomic<bool> was_used{false};  // since eviction last examined the entry
        std::atomic<entry*> next{nullptr};
        std::list<entry*>::iterator position{};  // in the eviction order
        std::size_t bytes = 0;
    };
    struct retired_entry {
        std::unique_ptr<entry> what;
        std::uint64_t retired_at = 0;
    };

    std::atomic<entry*>& bucket_of(std::uint64_t hash)
    {
        return buckets_[hash & (buckets_.size() - 1)];
    }
    entry* find_entry(std::string_view key, std::uint64_t hash);
    /// Unlinks an entry. It is destroyed later, when no reader can still be using it.
    void retire(entry& victim);
    void evict();
    void destroy_retired();

    const limits limits_;
    const std::uint64_t seed_;
    reader_epochs epochs_;
    std::vector<std::atomic<entry*>> buckets_;  // the size is a power of two
    // Serializes all changes, and protects the members below.
    mutable std::mutex mutex_;
    std::list<entry*> order_;            // the next candidate for eviction comes first
    std::deque<retired_entry> retired_;  // removed entries that readers may still use
    std::size_t bytes_ = 0;
    std::uint64_t evicted_count_ = 0;
};

}  // namespace pgtorii::core
