#pragma once

#include "routing/sql/statement_facts.hpp"

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::core {

/// Tracks whether a transaction has only read, so that BEGIN, its settings and its savepoints are
/// enough to continue it on another connection. No I/O.
class read_history {
public:
    /// Called when a request arrives outside a transaction.
    void begin_transaction()
    {
        is_replayable_ = true;
        is_in_block_ = false;
        has_results_ = false;
        lost_node_ = -1;
        savepoints_.clear();
    }

    /// Records a statement that is not proven to be read-only.
    void forbid_replay() { is_replayable_ = false; }
    /// A server has completed a statement with session effects.
    void completed(const routing::statement_facts& facts);
    /// Records a completed SET or set_config().
    void note_setting(std::string_view name);

    /// Called before a request is served. `loss_count` is the cluster view's count of failovers
    /// that may have lost commits.
    void before_read(std::uint64_t loss_count)
    {
        if (!has_results_) loss_count_ = loss_count;
    }
    /// Records that the client receives the result of a query.
    void note_result() { has_results_ = true; }
    /// Returns false if the client may have seen commits that a failover has lost since.
    bool may_continue_in(std::uint64_t loss_count) const
    {
        return !has_results_ || loss_count == loss_count_;
    }

    bool is_replayable() const { return is_replayable_; }
    /// Returns the statements that define the open savepoints, to be run after the settings.
    std::string savepoint_statements() const;

    /// Returns the last node whose loss the transaction has survived, or -1.
    int lost_node() const { return lost_node_; }
    void note_loss(int node) { lost_node_ = node; }

private:
    bool is_replayable_ = true;
    bool is_in_block_ = false;
    bool has_results_ = false;
    int lost_node_ = -1;
    std::uint64_t loss_count_ = 0;  // before the first result
    std::vector<std::string> savepoints_;
};

}  // namespace pgtorii::core
