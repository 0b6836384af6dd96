#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>

namespace pgtorii::core {

/// Counts the finished writes to a table, and those in progress, in one atomic word. Any thread.
///
/// A ticket is a logical timestamp from ha::causal_board. A standby that has replayed the ticket of
/// a table shows all writes to that table.
class table_version {
public:
    /// If two states are equal and have no write in progress, nothing was written between them.
    using state = std::uint64_t;

    /// `ticket` must be the current logical timestamp, because earlier writes are unknown.
    explicit table_version(std::uint64_t ticket) : ticket_(ticket) {}

    state now() const { return state_.load(); }
    /// Returns true if no write is in progress.
    static bool is_quiet(state at) { return (at & writer_count_mask) == 0; }

    /// Must be called before a server may commit the write.
    void begin_write() { state_.fetch_add(1); }
    /// Must be called after the write may have committed, and before a client learns of the commit.
    /// `ticket` is the current logical timestamp.
    void end_write(std::uint64_t ticket)
    {
        raise_ticket(ticket);
        state_.fetch_add(one_write - 1);
    }
    /// Ends a write that has changed no row.
    void cancel_write() { state_.fetch_sub(1); }
    /// Stores a hash of the table's version in memcached. Returns true if the hash has changed, as
    /// it does after a write by another pgtorii process.
    bool note_remote_version(std::uint64_t hash) { return remote_version_.exchange(hash) != hash; }
    void note_remote_write(std::uint64_t ticket) { raise_ticket(ticket); }
    /// Returns the logical timestamp of the last write. If it is read after now(), it belongs to
    /// that state or to a later one.
    std::uint64_t ticket() const { return ticket_.load(); }

private:
    void raise_ticket(std::uint64_t ticket)
    {
        auto known = ticket_.load();
        while (known < ticket && !ticket_.compare_exchange_weak(known, ticket)) {
        }
    }

    static constexpr state one_write = state{1} << 32;  // the high half counts finished writes
    static constexpr state writer_count_mask =
        one_write - 1;  // the low half counts writes in progress

    std::atomic<state> state_{0};
    std::atomic<std::uint64_t> ticket_;
    std::atomic<std::uint64_t> remote_version_{0};
};

/// The versions of all recently read or written tables. A whole database also has a version, for
/// writes to unknown tables. Any thread.
///
/// Invariant: a table never gets a second version object while the first one is referenced.
class table_versions {
public:
    using pointer = std::shared_ptr<table_version>;

    /// `ticket_now` returns the current logical timestamp of ha::causal_board.
    explicit table_versions(std::function<std::uint64_t()> ticket_now)
        : ticket_now_(std::move(ticket_now))
    {
    }

    /// Returns the key of a table's version. `table` is "schema.name", or empty for the whole
    /// database.
    static std::string name_of(std::string_view database, std::string_view table)
    {
        std::string name;
        name.reserve(database.size() + table.size() + 1);
        return name.append(database).append(1, '\0').append(table);
    }
    pointer of(std::string_view database, std::string_view table);
    std::size_t count() const;

    /// Above this count, unreferenced versions are removed.
    static constexpr std::size_t count_max = 64 * 1024;

private:
    static constexpr std::size_t shard_count = 16;
    struct shard {
        mutable std::mutex mutex;
        std::unordered_map<std::string, pointer> known;
        // The size at which unreferenced versions are removed.
        std::size_t sweep_at = count_max / shard_count;
    };

    std::function<std::uint64_t()> ticket_now_;
    std::array<shard, shard_count> shards_;
};

}  // namespace pgtorii::core
