#pragma once

#include "core/base/always_assert.hpp"
#include "routing/rules/session_tracker.hpp"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>

namespace pgtorii::core {

/// The location of a client's transaction block.
enum class placement : std::uint8_t {
    none,        ///< No block is open.
    on_primary,  ///< The primary has it. A standby may have joined for reads.
    deferred,    ///< The primary's connection is checked out, but lacks BEGIN: defer_begin().
    displaced,   ///< Its server was lost, and it has only read: failure/recovery.hpp.
    moving,      ///< The session is checking out a connection to the next primary.
    lost,        ///< It was rolled back with its server, and the client has not ended it.
    replacing,   ///< A failed transaction is being opened in place of the lost one.
};

/// A server's ReadyForQuery switches between `none` and `on_primary`. These are the other changes.
enum class placement_event : std::uint8_t {
    defer,
    end_deferral,
    displace,
    begin_move,
    finish_move,
    lose,
    forget,
    end_lost,
    begin_replacement,
    finish_replacement,
    fail_replacement,
};

/// Returns where a transaction block is after `event`, or nullopt if the event cannot occur in the
/// state `current`.
constexpr std::optional<placement> placement_after(placement current, placement_event event)
{
    using enum placement;
    const auto when = [](bool is_legal, placement next) {
        return is_legal ? std::optional{next} : std::nullopt;
    };
    const bool has_primary = current == on_primary || current == deferred;
    switch (event) {
    case placement_event::defer: return when(current == on_primary, deferred);
    case placement_event::end_deferral: return when(current == deferred, on_primary);
    case placement_event::displace: return when(has_primary, displaced);
    case placement_event::begin_move: return when(has_primary || current == displaced, moving);
    case placement_event::finish_move: return when(current == moving, deferred);
    // This is legal in `none`, because a request may have sent BEGIN without receiving
    // ReadyForQuery.
    case placement_event::lose: return when(current != replacing, lost);
    case placement_event::forget:
        return when(current != moving && current != replacing, current == lost ? lost : none);
    case placement_event::end_lost: return when(current == lost, none);
    case placement_event::begin_replacement: return when(current == lost, replacing);
    case placement_event::finish_replacement: return when(current == replacing, on_primary);
    case placement_event::fail_replacement: return when(current == replacing, lost);
    }
    return std::nullopt;
}

/// Tracks the status of a client's transaction, and the node that has its writes.
///
/// A transaction that loses its server is `lost` until the client ends it, or until a failed one
/// replaces it on another server. Its status is T until the loss is reported to the client, then E.
///
/// Invariants:
/// - A transaction, or a request outside one, keeps its first node even if the primary changes.
/// - Where the transaction runs (its `placement`) changes only as placement_after() allows.
/// - A loss is reported to the client once.
class transaction {
public:
    explicit transaction(const routing::session_tracker& tracker) : tracker_(tracker) {}

    /// Returns the status of the last ReadyForQuery: I, T or E.
    char status() const
    {
        if (!is_lost()) return tracker_.status();
        return unreported_loss_ ? 'T' : 'E';
    }
    /// Returns the node that has the writes of the open transaction.
    int node() const { return node_; }
    void set_node(int node) { node_ = node; }

    // A request outside a transaction block is a transaction of its own.
    void enter_request(int main)
    {
        always_assert(!is_in_request_);
        is_in_request_ = true;
        request_node_ = main;
    }
    void exit_request()
    {
        always_assert(is_in_request_);
        is_in_request_ = false;
    }
    bool is_in_request() const { return is_in_request_; }
    /// Returns true if a transaction block or a request is open.
    bool is_open() const { return status() != 'I' || is_in_request_; }
    /// Moves a request that has left nothing on its first node. -1 means not yet known.
    void move_request(int node) { request_node_ = node; }
    /// Returns the node that has the writes of the current or last request.
    int request_node() const { return request_node_; }

    /// Returns the node that has the latest writes.
    int writing_node() const { return status() == 'I' ? request_node_ : node_; }

    /// Returns the node for the next write. `primary` is the current primary, which may have
    /// changed since the transaction began.
    int main_node(int primary) const
    {
        if (status() != 'I') return node_;
        return is_in_request_ && request_node_ >= 0 ? request_node_ : primary;
    }

    /// Returns where the transaction block is: on the primary, deferred, lost and so on.
    core::placement placement() const
    {
        const bool is_open = placement_ == placement::none && tracker_.status() != 'I';
        return is_open ? placement::on_primary : placement_;
    }
    bool is_deferred() const { return placement_ == placement::deferred; }
    /// Returns true if the transaction has lost its server, but can continue on another.
    bool is_displaced() const { return placement_ == placement::displaced; }
    bool is_lost() const { return placement_ == placement::lost; }

    /// Records that BEGIN has been answered without a server.
    void defer() { apply(placement_event::defer); }
    /// Records that the deferred BEGIN is sent to the primary, or that the transaction ends without
    /// it.
    void end_deferral() { apply(placement_event::end_deferral); }
    /// Begins to move a transaction without writes to the next primary.
    void begin_move()
    {
        apply(placement_event::begin_move);
        request_node_ = -1;
    }
    void finish_move(int node)
    {
        apply(placement_event::finish_move);
        node_ = node;
    }

    /// Records the loss of the server. `unreported` is its node if the client has no error for it
    /// yet.
    void lose(std::optional<int> unreported)
    {
        // A transaction that had failed is already in the state that the client knows.
        const bool had_failed = status() == 'E';
        lost_node_ = unreported.value_or(writing_node());
        unreported_loss_ = had_failed ? std::nullopt : unreported;
        apply(placement_event::lose);
        leave_node();
    }
    /// Records that a block has begun with a refused request, and so counts as lost.
    void begin_failed(bool is_reported)
    {
        lose(is_reported ? std::nullopt : std::optional{-1});
        lost_node_.reset();
    }
    /// Records that no server has any part of the transaction.
    void forget()
    {
        apply(placement_event::forget);
        leave_node();
    }
    /// Records the loss of the server of a transaction that can go on elsewhere.
    void displace()
    {
        apply(placement_event::displace);
        has_read_elsewhere_ |= needs_primary_;  // its characteristics can no longer change
        leave_node();
    }
    /// Returns the node whose loss is unreported, or nullopt. The loss then counts as reported.
    std::optional<int> take_unreported_loss()
    {
        return std::exchange(unreported_loss_, std::nullopt);
    }
    /// Returns the lost node, reported or not, or nullopt. Called when the client asks for
    /// something that was lost with the server, such as a savepoint.
    std::optional<int> report_loss()
    {
        unreported_loss_.reset();
        return lost_node_;
    }
    /// Returns the unreported loss, if any, when the client has ended the transaction on a server.
    /// The client may be in the next transaction already.
    std::optional<int> take_end()
    {
        lost_node_.reset();
        return take_unreported_loss();
    }
    bool has_unreported_loss() const { return unreported_loss_.has_value(); }
    /// Records that the client has ended a lost transaction.
    void end_lost()
    {
        apply(placement_event::end_lost);
        (void)take_end();
    }
    /// Begins to replace the lost transaction by a failed one; meanwhile no transaction is open.
    /// Returns the unreported loss, for end_replacement().
    std::optional<int> begin_replacement()
    {
        apply(placement_event::begin_replacement);
        return take_unreported_loss();
    }
    /// Ends the replacement of a lost transaction by a failed one. `at` is the new node, or nullopt
    /// if the client has received an error.
    void end_replacement(std::optional<int> at, std::optional<int> unreported_loss)
    {
        apply(at ? placement_event::finish_replacement : placement_event::fail_replacement);
        if (!at) return;
        node_ = *at;
        unreported_loss_ = unreported_loss;
    }

    /// Records that a request outside a transaction block has ended on `node`, and may have opened
    /// one.
    void begin_on(int node)
    {
        node_ = node;
        needs_primary_ = false;
    }
    /// Records the end of a transaction block, and whether it could have done without the primary.
    void end_block()
    {
        if (!has_ended_several()) ++ended_block_count_;
        constexpr int score_max = 24;
        const int change = has_read_elsewhere_ && !needs_primary_ ? 3 : -1;
        standby_score_ =
            static_cast<std::uint8_t>(std::clamp(standby_score_ + change, 0, score_max));
        has_snapshot_ = has_read_elsewhere_ = false;
    }
    /// Returns true once the session has ended three transaction blocks.
    bool has_ended_several() const { return ended_block_count_ == 3; }
    /// Returns true after three transactions that did not need the primary, and while at least a
    /// quarter of the session's transactions are of that kind.
    bool expects_standby_only() const { return standby_score_ >= 9; }

    /// Records that the transaction needs the primary for more than BEGIN, local settings and
    /// COMMIT or ROLLBACK.
    void require_primary() { needs_primary_ = true; }
    bool needs_primary() const { return needs_primary_; }

    /// Records that a standby, the cache or a former primary has answered a query.
    void note_read_elsewhere() { has_read_elsewhere_ = true; }
    bool has_read_elsewhere() const { return has_read_elsewhere_; }
    /// Forgets the reads of earlier requests, unless a transaction block is open.
    void forget_ended_reads() { has_read_elsewhere_ = has_read_elsewhere_ && status() != 'I'; }

    /// Records that an internal query has fixed the transaction's characteristics on the primary.
    void note_snapshot() { has_snapshot_ = true; }
    bool has_snapshot() const { return has_snapshot_; }
    /// Records that the transaction begins again on another connection to the same node.
    void change_connection() { has_snapshot_ = false; }

private:
    void apply(placement_event event)
    {
        const auto next = placement_after(placement(), event);
        always_assert(next);
        placement_ = *next == placement::on_primary ? placement::none : *next;
    }
    void leave_node()
    {
        node_ = -1;
        has_snapshot_ = false;
        standby_score_ = 0;
    }

    // The tracker has the server's status, which distinguishes `on_primary` from `none`.
    core::placement placement_ = placement::none;
    bool needs_primary_ = false;

    bool has_read_elsewhere_ = false;
    bool has_snapshot_ = false;
    bool is_in_request_ = false;
    /// Rises with each transaction block that did not need the primary, and falls with the others.
    std::uint8_t standby_score_ : 6 = 0;
    std::uint8_t ended_block_count_ : 2 = 0;
    int node_ = -1;
    int request_node_ = -1;
    std::optional<int> unreported_loss_;
    std::optional<int> lost_node_;  // kept until the client ends the transaction
    const routing::session_tracker& tracker_;
};

}  // namespace pgtorii::core
