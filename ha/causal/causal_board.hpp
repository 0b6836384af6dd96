#pragma once

#include "core/base/clock.hpp"
#include "ha/causal/wait_budget.hpp"

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <span>
#include <utility>

namespace pgtorii::ha {

/// Tells the sessions of all workers when each table was last written, and which of those writes
/// each standby has replayed. Has no locks, and outlives the workers and the sampler.
///
/// A *ticket* stands for the moment of request(). A standby has replayed a ticket if it shows all
/// that had been committed by then. Ticket zero precedes every write.
///
/// A writer takes a ticket after its commit, and records it for its tables before its client is
/// told. A reader finds the ticket that it needs with last_write(), and may use any standby for
/// which has_replayed() is true. If a standby lacks it, the reader calls want().
///
/// A reader that must also see commits without tickets needs next_ticket().
class causal_board {
public:
    static constexpr std::size_t node_count_max = 128;
    /// Tables that share a bucket count as one table.
    static constexpr std::size_t bucket_count = 8192;
    /// Takes hashes of the names.
    static std::size_t bucket_of(std::size_t database, std::uint32_t table)
    {
        return (database ^ table) % bucket_count;
    }

    /// `wake` wakes the sampler, and is called on any thread.
    explicit causal_board(std::function<void()> wake) : wake_(std::move(wake)) {}
    causal_board(const causal_board&) = delete;
    causal_board& operator=(const causal_board&) = delete;

    // For writers.

    /// Returns a ticket for this moment, and wakes the sampler if it sleeps.
    std::uint64_t request();
    /// Works like request(), for a commit of unknown tables that a notification announces to any
    /// number of sessions.
    std::uint64_t request_for_notification();
    void note_write(std::size_t bucket, std::uint64_t ticket) { raise(buckets_[bucket], ticket); }
    void note_write_of_all(std::uint64_t ticket) { raise(all_tables_, ticket); }
    /// Makes all earlier writes count for all tables, because the definitions by which their tables
    /// were found may have been outdated.
    void widen_writes() { note_write_of_all(last_ticket()); }
    /// Between these calls a server may have committed DDL that the catalog cache lacks, so every
    /// write counts for all tables. Calls may overlap.
    void begin_ddl() { ++ddl_count_; }
    void end_ddl();

    // For readers.

    std::uint64_t last_ticket() const { return requested_.load(); }
    /// Returns a ticket that no sample begun so far covers. Concurrent readers get the same one. It
    /// causes no sample until issue() or hurry() is called.
    std::uint64_t next_ticket() const { return last_ticket() + 1; }
    /// Has the primary sampled for a ticket at the next poll.
    void issue(std::uint64_t ticket);
    /// Has it sampled at once, or directly after the sample that is under way.
    void hurry(std::uint64_t ticket);
    /// Returns the newest ticket of request_for_notification(), or zero.
    std::uint64_t notified_ticket() const { return notified_.load(); }
    /// Returns a ticket that follows all writes to these tables.
    std::uint64_t last_write(std::size_t database, std::span<const std::uint32_t> tables) const;
    /// Returns false if that is unknown, as it always is for the primary.
    bool has_replayed(int node, std::uint64_t ticket);
    /// Returns true if all that was published for a node so far holds for `server`, a
    /// wal_position::server. An address may lead to several. Call it after has_replayed(). An
    /// unidentified server is assumed to be the only one.
    bool speaks_for(int node, std::uint64_t server) const;
    /// Returns the server whose progress the node has, or zero if that is unknown.
    std::uint64_t reporter_of(int node) const
    {
        return nodes_.at(static_cast<std::size_t>(node)).server.load();
    }

    struct progress {
        std::uint64_t replayed = 0;  ///< The newest ticket that the standby has replayed.
        std::uint64_t sampled = 0;   ///< The newest ticket that precedes the sample of `lsn`.
        std::uint64_t lsn = 0;       ///< Zero unless it is on the primary's timeline.
        /// For how long the standby had lacked a ticket at its last sample.
        clock::duration lag{};
        /// The lag before its last progress, which predicts the wait for the next commit.
        clock::duration previous_lag{};
        friend bool operator==(const progress&, const progress&) = default;
    };
    /// The lag of a standby that does not report its position.
    static constexpr clock::duration unknown_lag = clock::duration::max();
    progress progress_of(int node) const;

    /// The newest sample of the primary. Published only with causal_reads = cluster.
    struct primary_sample {
        std::uint64_t ticket = 0;        ///< The newest ticket that it covers.
        std::uint64_t snapshot = 0;      ///< See wal_position.
        std::uint64_t first_ticket = 0;  ///< A standby that has replayed it shows `snapshot`.
        bool is_available = false;       ///< Another sample can be expected.
        friend bool operator==(const primary_sample&, const primary_sample&) = default;
    };
    /// Each member is at least as new as those before it.
    primary_sample primary() const;

    /// Keeps the sampler running for a while.
    void want();
    /// Also brings the next samples forward, and has the workers told of the next progress. The
    /// caller must look at the board once more before it waits.
    void add_waiter();
    /// Returns true if a read may wait although it could go to the primary. See wait_budget.
    bool admit_optional_wait(clock::time_point now) { return budget_.admit(now); }

    // For the sampler, on the control thread.

    /// Works like request(), without waking the sampler.
    std::uint64_t add_ticket() { return requested_.fetch_add(1) + 1; }
    void publish(int node, const progress& made);
    void publish(const primary_sample& newest);
    /// Must precede that server's progress. It must have replayed every ticket that was published
    /// for the node before.
    void publish_server(int node, std::uint64_t server)
    {
        nodes_.at(static_cast<std::size_t>(node)).server = server;
    }
    std::uint64_t hurried_ticket() const { return hurried_.load(); }
    /// Return true if want(), add_waiter() or has_replayed() was called since the last call.
    bool take_want() { return wanted_.exchange(false); }
    bool take_waiters() { return has_waiters_.exchange(false); }
    bool take_use(int node)
    {
        return nodes_.at(static_cast<std::size_t>(node)).is_used.exchange(false);
    }
    bool has_waiters() const { return has_waiters_.load(); }
    /// Lets the next waiter wake the sampler.
    void note_poll() { is_hurried_.store(false); }
    void note_extra_sample(clock::time_point now) { budget_.note_extra_sample(now); }
    /// Lets the next request() or want() wake the sampler. Returns false if one has come meanwhile,
    /// so that the sampler must not sleep.
    bool fall_asleep(std::uint64_t requested_before);
    void stay_awake() { is_asleep_.store(false); }

private:
    using number = std::atomic<std::uint64_t>;
    struct node_cell {
        number server{0};
        number replayed{0};
        number sampled{0};
        number lsn{0};
        std::atomic<clock::duration> lag{};
        std::atomic<clock::duration> previous_lag{};
        std::atomic<bool> is_used{false};
    };
    struct primary_cell {
        number ticket{0};
        number snapshot{0};
        number first_ticket{0};
        std::atomic<bool> is_available{false};
    };

    /// Returns false if `known` was not lower.
    static bool raise(number& known, std::uint64_t ticket);
    void wake_if_asleep();

    alignas(64) number requested_{0};  // each write changes it
    number hurried_{0};
    std::function<void()> wake_;
    alignas(64) number notified_{0};
    number all_tables_{0};
    number ddl_count_{0};
    std::atomic<bool> wanted_{false};
    std::atomic<bool> has_waiters_{false};
    std::atomic<bool> is_hurried_{false};
    std::atomic<bool> is_asleep_{true};
    wait_budget budget_;
    primary_cell primary_;
    std::array<node_cell, node_count_max> nodes_;
    std::array<number, bucket_count> buckets_{};
};

}  // namespace pgtorii::ha
