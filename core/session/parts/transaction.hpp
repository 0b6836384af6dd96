#pragma once

#include "core/base/always_assert.hpp"
#include "routing/session_tracker.hpp"

#include <optional>
#include <utility>

namespace pgtorii::core {

/// A client's transaction: which node has its writes, and what has become of it.
///
/// Its server may be lost while the client still believes in it: then it is `gone` until the client
/// ends it, or until another server has a failed one in its place. A loss that the client hasn't
/// been told of makes the transaction look open; one that it has makes it look failed.
///
/// Invariants:
/// - A transaction, and a unit outside of one, keeps the node that it began at, whatever the view
/// says.
/// - Who has lost one hears of that once.
class transaction {
public:
    explicit transaction(const routing::session_tracker& tracker) : tracker_(tracker) {}

    /// As the last ReadyForQuery told it: I, T or E.
    char status() const
    {
        if (!is_gone_) return tracker_.status();
        return untold_loss_ ? 'T' : 'E';
    }
    /// While there is one: the node that has its writes.
    int node() const { return node_; }
    void is_at(int node) { node_ = node; }

    // A unit, which is a transaction of its own outside of one.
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
    /// A transaction block or a request is open.
    bool is_open() const { return status() != 'I' || is_in_unit_; }
    /// Nothing of it is on the node where it began; -1: nor is it known where it will be.
    void move_unit(int node) { unit_node_ = node; }
    /// The node that had the writes of the last unit, or of this one.
    int unit_node() const { return unit_node_; }

    /// The node that has what was written last.
    int writing_node() const { return status() == 'I' ? unit_node_ : node_; }

    /// Where the next write goes. `primary`: of the view, which may have changed since.
    int main_node(int primary) const
    {
        if (status() != 'I') return node_;
        return is_in_unit_ && unit_node_ >= 0 ? unit_node_ : primary;
    }

    bool is_gone() const { return is_gone_; }
    /// Its server is lost. `untold`: that node, if the client has no error for it yet.
    void lose(std::optional<int> untold)
    {
        // One that had failed is as its client believes it to be.
        const bool had_failed = status() == 'E';
        lost_node_ = untold.value_or(writing_node());
        untold_loss_ = had_failed ? std::nullopt : untold;
        is_gone_ = true;
        forget();
    }
    /// Nothing of it is anywhere any more.
    void forget()
    {
        node_ = -1;
        touches_data = false;
    }
    /// The node whose loss the client has still to hear of; nothing: there is none. From now on it
    /// has heard.
    std::optional<int> take_untold_loss() { return std::exchange(untold_loss_, std::nullopt); }
    /// The client asks for what went with the server, as a savepoint, and hears why: the node, told
    /// before or not; nothing: none was lost.
    std::optional<int> tell_loss()
    {
        untold_loss_.reset();
        return lost_node_;
    }
    /// The client has ended it on a server, and may be in the next one: what it has still to hear.
    std::optional<int> take_end()
    {
        lost_node_.reset();
        return take_untold_loss();
    }
    bool has_untold_loss() const { return untold_loss_.has_value(); }
    /// The client has ended it.
    void end_gone()
    {
        always_assert(is_gone_);
        is_gone_ = false;
        (void)take_end();
    }
    /// Another server gets a failed one in its place: meanwhile there is none. What the client has
    /// to hear goes with it.
    std::optional<int> begin_remaking()
    {
        always_assert(is_gone_);
        is_gone_ = false;
        return take_untold_loss();
    }
    /// `at`: where it is now; nothing: it couldn't be made, and the client has been told.
    void end_remaking(std::optional<int> at, std::optional<int> untold_loss)
    {
        always_assert(!is_gone_);
        is_gone_ = !at;
        if (!at) return;
        node_ = *at;
        untold_loss_ = untold_loss;
    }

    /// It, or the unit at work, did something that is not proven read-only.
    bool touches_data = false;
    /// A standby has run a query of it.
    bool reader_has_queried = false;
    /// A query of ours has run on the primary, so that its characteristics can't change any more.
    bool is_fixed = false;

private:
    bool is_in_unit_ = false;
    bool is_gone_ = false;
    int node_ = -1;
    int unit_node_ = -1;
    std::optional<int> untold_loss_;
    std::optional<int> lost_node_;  // until the client ends what had its writes there
    const routing::session_tracker& tracker_;
};

}  // namespace pgtorii::core
