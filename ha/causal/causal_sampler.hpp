#pragma once

#include "config/parameters/settings.hpp"
#include "core/base/clock.hpp"
#include "ha/causal/causal_board.hpp"
#include "ha/causal/ticket_history.hpp"
#include "ha/view/cluster_view.hpp"

#include <chrono>
#include <cstdint>
#include <optional>
#include <vector>

namespace pgtorii::ha {

/// A question to one server: how far has it written (the primary) or replayed (a standby)?
struct position_question {
    int node = -1;
    bool of_primary = false;
    std::uint64_t covers = 0;      ///< Tickets up to this one are satisfied by the answer.
    std::uint64_t generation = 0;  ///< An answer from before the node's last change is dropped.
    clock::time_point time{};
};

/// Which server is asked for its WAL position and when, what an answer means for the board, and
/// when the sampling stops. Knows no socket, timer or clock; times never go back. Belongs to the
/// control thread, as the writing side of the board.
///
/// It is *awake* while somebody needs it: until ten polls after the last request or want, and
/// longer while tickets are open or a valid standby has not replayed the newest ticket, but then at
/// most `want_lifetime` (or causal_reads_timeout, if that is longer) after it. Awake, each node is
/// looked at once a poll, and asked only if its answer could change something. Asleep, nothing is
/// asked until the board wakes it. While a session waits, questions follow each other sooner,
/// except to a standby that makes no progress. For a hurried ticket the primary is asked at once.
/// While only writers keep it awake, and no read depends on its results, it polls less often.
///
/// Invariants:
/// - `covers` is read from the board when a question begins, before its driver sends it: a ticket
///   is satisfied only by a question begun after it.
/// - Answers of a server that was the primary at their question and is another one's standby now
///   are dropped, as are those of a node that has been away meanwhile.
/// - A standby's position is known only while the connection that has told it stands: a standby
///   that crashes may serve an older state when it comes back.
class causal_sampler {
public:
    static constexpr int polls_after_want = 10;
    static constexpr clock::duration want_lifetime = std::chrono::seconds(10);
    static constexpr clock::duration pause_after_failure = std::chrono::milliseconds(500);
    /// After this time without a read, constant writes are sampled every `polls_after_want` polls.
    static constexpr clock::duration use_lifetime = std::chrono::seconds(1);
    static constexpr clock::duration hurried_poll = std::chrono::microseconds(500);

    explicit causal_sampler(causal_board& board) : board_(board) {}

    /// The sampler is off until then, and in any mode but streaming replication.
    void configure(const config::settings& settings);
    /// The cluster has changed. To be told before any session is.
    void on_view(const cluster_view& view);
    /// Returns true for a node of the last view that may get questions.
    bool is_sampled(int node) const { return nodes_.at(static_cast<std::size_t>(node)).is_valid; }
    /// Adds a write of all tables that starts no sampling until a session needs it.
    void add_deferred_ticket();

    /// Looks whether it is still needed, and falls asleep if not. Before due() and begin().
    void step(clock::time_point now);
    bool is_awake() const { return is_awake_; }
    /// When the node is to be looked at next; time_point::max(): not before a wake-up or a new
    /// view.
    clock::time_point due(int node) const;
    /// The node's turn. Null: there is nothing to ask it now.
    std::optional<position_question> begin(int node, clock::time_point now);
    /// What it has answered.
    void on_answer(const position_question& asked, const wal_position& position);
    /// It has not answered, or there was no connection.
    void on_failure(const position_question& asked, clock::time_point now,
                    clock::duration pause = pause_after_failure);
    /// The connection to the node has ended, or is about to.
    void on_disconnected(int node);
    /// Returns true, and has the standby queried again, if reads have relied on its position since
    /// the last call.
    bool renew(int node, clock::time_point now);

    /// Returns true if sessions wait, and the board has changed since the last call.
    bool take_news() { return std::exchange(has_news_, false) && board_.take_waiters(); }

private:
    struct record {
        bool is_valid = false;
        bool is_primary = false;
        std::uint32_t server_generation = 0;  // node_view::generation_min
        std::vector<socket_address> addresses;
        std::uint64_t generation = 0;
        wal_position position;       // of a standby; zeros: not known
        position_question answered;  // that gave the position
        std::uint64_t ticket = 0;    // the last that it was known to have replayed
        std::uint64_t server = 0;    // for which the board speaks
        std::uint64_t promised = 0;  // the newest ticket that the board has ever shown for it
        clock::duration previous_lag{};
        bool has_failed = false;
        bool needs_renewal = false;
        bool was_used = false;  // by a read, since the last renewal
        clock::time_point next = clock::time_point::min();
        clock::time_point hurried_next = clock::time_point::min();  // if a session waits
        clock::duration hurried_interval = hurried_poll;
    };

    static bool is_standby(const record& node) { return node.is_valid && !node.is_primary; }
    void read_requests(clock::time_point now);
    bool is_needed(clock::time_point now) const;
    void read_use(int node, clock::time_point now);
    clock::duration interval(const record& node, clock::time_point now) const;
    bool has_open_ticket() const { return requested_ > history_.newest_ticket(); }
    bool is_behind(const record& node) const;
    bool has_question(const record& node) const;
    bool is_slow(int node) const;
    void publish(int node);
    void publish_primary();
    void publish_all();
    void forget_position(int node);
    void forget_history();

    causal_board& board_;
    bool is_on_ = false;
    bool is_cluster_wide_ = false;  // causal_reads = cluster
    bool validates_cache_ = false;  // so the primary is sampled even without standbys
    clock::duration timeout_{};
    clock::duration poll_ = std::chrono::milliseconds(10);
    clock::duration lifetime_ = want_lifetime;
    std::vector<record> nodes_;
    int primary_ = -1;             // the last one that was known
    std::uint64_t requested_ = 0;  // as last read from the board
    ticket_history history_;
    std::uint64_t snapshot_ = 0;         // of the newest sample
    std::uint64_t snapshot_ticket_ = 0;  // of the first sample that had it
    std::optional<clock::time_point> last_call_;
    clock::time_point full_rate_until_ = clock::time_point::min();
    bool is_awake_ = false;
    bool has_news_ = false;
};

}  // namespace pgtorii::ha
