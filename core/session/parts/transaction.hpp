#pragma once

#include "core/base/always_assert.hpp"
#include "routing/rules/session_tracker.hpp"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>

namespace pgtorii::core {

/// Tracks the status of a client's transaction, and the node that has its writes.
///
/// A transaction that loses its server is `gone` until the client ends it, or until a failed one
/// replaces it on another server. It looks open until the client is told of the loss, then failed.
///
/// Invariants:
/// - A transaction, or a request outside one, keeps its first node even if the view changes.
/// - The client is told of a loss once.
class transaction {
public:
    explicit transaction(const routing::session_tracker& tracker) : tracker_(tracker) {}

    /// Returns the status of the last ReadyForQuery: I, T or E.
    char status() const
    {
        if (!is_gone_) return tracker_.status();
        return untold_loss_ ? 'T' : 'E';
    }
    /// Returns the node that has the writes of the open transaction.
    int node() const { return node_; }
    void is_at(int node) { node_ = node; }

    // A request (`unit`) outside a transaction block is a transaction of its own.
    void begin_unit(int main)
    {
        always_assert(!is_in_unit_);
        is_in_unit_ = true;
        unit_node_ = main;
    }
    void end_unit()
    {
        always_assert(is_in_unit_);
        is_in_unit_ = false;
    }
    bool is_in_unit() const { return is_in_unit_; }
    /// Returns true if a transaction block or a request is open.
    bool is_open() const { return status() != 'I' || is_in_unit_; }
    /// Moves a request that has left nothing on its first node. -1 means not yet known.
    void move_unit(int node) { unit_node_ = node; }
    /// Returns the node that has the writes of the current or last request.
    int unit_node() const { return unit_node_; }

    /// Returns the node that has the latest writes.
    int writing_node() const { return status() == 'I' ? unit_node_ : node_; }

    /// Returns the node for the next write. `primary` is from the view, which may have changed.
    int main_node(int primary) const
    {
        if (status() != 'I') return node_;
        return is_in_unit_ && unit_node_ >= 0 ? unit_node_ : primary;
    }

    bool is_gone() const { return is_gone_; }
    /// Records the loss of the server. `untold` is its node if the client has no error for it yet.
    void lose(std::optional<int> untold)
    {
        // A transaction that had failed is already in the state that the client knows.
        const bool had_failed = status() == 'E';
        lost_node_ = untold.value_or(writing_node());
        untold_loss_ = had_failed ? std::nullopt : untold;
        is_gone_ = true;
        forget();
    }
    /// Records that no server has any part of the transaction.
    void forget()
    {
        node_ = -1;
        touches_data = is_deferred = is_displaced = false;
        standby_score_ = 0;
    }
    /// Records the loss of the server of a transaction that can go on elsewhere.
    void displace()
    {
        reader_has_queried |= needs_primary;  // its characteristics can no longer change
        forget();
        is_fixed = false;
        is_displaced = true;
    }
    /// Returns the node whose loss is unreported, or nullopt. The loss then counts as reported.
    std::optional<int> take_untold_loss() { return std::exchange(untold_loss_, std::nullopt); }
    /// Returns the lost node, reported or not, or nullopt. Called when the client asks for
    /// something that was lost with the server, such as a savepoint.
    std::optional<int> tell_loss()
    {
        untold_loss_.reset();
        return lost_node_;
    }
    /// Returns the unreported loss, if any, when the client has ended the transaction on a server.
    /// The client may be in the next transaction already.
    std::optional<int> take_end()
    {
        lost_node_.reset();
        return take_untold_loss();
    }
    bool has_untold_loss() const { return untold_loss_.has_value(); }
    /// Records that the client has ended a lost transaction.
    void end_gone()
    {
        always_assert(is_gone_);
        is_gone_ = false;
        (void)take_end();
    }
    /// Begins the replacement by a failed transaction; meanwhile there is none. Returns the
    /// unreported loss, for end_remaking().
    std::optional<int> begin_remaking()
    {
        always_assert(is_gone_);
        is_gone_ = false;
        return take_untold_loss();
    }
    /// Ends the replacement. `at` is the new node, or nullopt if the client has received an error.
    void end_remaking(std::optional<int> at, std::optional<int> untold_loss)
    {
        always_assert(!is_gone_);
        is_gone_ = !at;
        if (!at) return;
        node_ = *at;
        untold_loss_ = untold_loss;
    }

    /// Records, at its end, whether the transaction could have done without the primary.
    void note_participants()
    {
        if (!may_defer_begin()) ++ended_count_;
        constexpr int score_max = 24;
        const int change = reader_has_queried && !needs_primary ? 3 : -1;
        standby_score_ =
            static_cast<std::uint8_t>(std::clamp(standby_score_ + change, 0, score_max));
    }
    /// Returns true once the session has ended three transaction blocks.
    bool may_defer_begin() const { return ended_count_ == 3; }
    /// Returns true after three such transactions, and for as long as a quarter of all are.
    bool expects_standby_only() const { return standby_score_ >= 9; }

    /// The primary's connection is checked out, but has not received BEGIN: see deferred_begin.hpp.
    bool is_deferred = false;
    /// It is open, but on no server: see displaced_transaction.hpp.
    bool is_displaced = false;
    /// The primary has more to do in this transaction than its start, local settings and its end.
    bool needs_primary = false;
    /// The transaction or the current request has done something that is not proven read-only.
    bool touches_data = false;
    /// A standby has run a query of the transaction.
    bool reader_has_queried = false;
    /// An internal query has run on the primary, so the characteristics can no longer change.
    bool is_fixed = false;

private:
    bool is_in_unit_ = false;
    bool is_gone_ = false;
    std::uint8_t standby_score_ : 6 = 0;
    std::uint8_t ended_count_ : 2 = 0;
    int node_ = -1;
    int unit_node_ = -1;
    std::optional<int> untold_loss_;
    std::optional<int> lost_node_;  // kept until the client ends the transaction
    const routing::session_tracker& tracker_;
};

}  // namespace pgtorii::core
