#pragma once

#include "core/base/clock.hpp"
#include "core/statistics/query_report.hpp"

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>
#include <unordered_map>

namespace pgtorii::core {

/// Holds the query statistics of one worker within a number of bytes. Only that worker may use it.
///
/// A full table evicts the entries that have cost the least time recently, so that a flood of
/// distinct statements does not displace slow or frequent ones. An entry whose statement is running
/// is never evicted.
class query_table {
public:
    struct key {
        std::uint64_t fingerprint = 0;
        std::uint64_t owner = 0;  ///< A hash of the user names and the database.
        bool operator==(const key&) const = default;
    };
    struct entry {
        key id;
        std::uint32_t use_count = 0;
        query_row row;
        // The part of the cost that has decayed, and no longer protects the entry from eviction.
        clock::duration decayed_cost{};
    };
    struct release {
        void operator()(entry* used) const { --used->use_count; }
    };
    /// Keeps an entry in the table, which must outlive it. The statistics are in `->row.counts`.
    using handle = std::unique_ptr<entry, release>;

    /// Returns a secret hash of the names. Never zero.
    static std::uint64_t owner_of(std::string_view login_user, std::string_view user,
                                  std::string_view database);

    explicit query_table(std::size_t bytes_max) : bytes_max_(bytes_max) {}

    bool is_enabled() const { return bytes_max_ > 0; }
    /// Returns null if there is no such entry.
    handle find(key wanted);
    /// Works like find() with fewer instructions, but may miss an entry.
    handle find_recent(key wanted)
    {
        auto* const found = recent_[key_hash{}(wanted) % recent_.size()];
        return found && found->id == wanted ? use(*found) : nullptr;
    }
    /// Adds an entry that find() has not found. Returns null if eviction cannot free enough memory.
    handle insert(key wanted, query_identity identity, clock::time_point now);

    void resize(std::size_t bytes_max);
    void reset();
    query_report report() const;

private:
    struct key_hash {
        std::size_t operator()(key of) const noexcept { return of.fingerprint ^ of.owner; }
    };

    static handle use(entry& used)
    {
        ++used.use_count;
        return handle{&used};
    }
    static std::size_t bytes_of(const query_identity& identity);
    /// Decays the cost of all entries, so that old activity protects them less from eviction.
    void age(clock::time_point now);
    void evict_down_to(std::size_t bytes);

    std::unordered_map<key, entry, key_hash> entries_;
    std::array<entry*, 2048> recent_{};  // by hash: the entry that find() returned last
    std::size_t bytes_max_;
    std::size_t bytes_ = 0;
    std::uint64_t evictions_ = 0;
    clock::time_point aged_at_{};
    clock::time_point stuck_at_{};  // when running statements last prevented an eviction
    std::chrono::system_clock::time_point since_ = std::chrono::system_clock::now();
};

}  // namespace pgtorii::core
