#pragma once

#include "core/catalog/altered_tables.hpp"
#include "core/runtime/loop/deadlines.hpp"
#include "routing/sql/statement_facts.hpp"

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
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

/// Records what a transaction has read on a standby or from the query cache, where it has taken no
/// lock on the primary. No I/O.
class standby_part {
public:
    using table_names = std::span<const std::string>;

    /// Forgets the transaction.
    void clear()
    {
        if (!tables_.empty()) tables_.clear();
        if (!members_.empty()) members_.clear();
        oldest_read_ = oldest_opaque_read_ = 0;
        first_query_ = 0;
        has_unfinished_portal_ = awaits_execute_ = has_unfinished_named_ = false;
        idle_limit_.reset();
    }

    /// Records a read that was routed when altered_tables had this version.
    void note_read(table_names tables, std::uint64_t version);
    /// The same for a read that may have used any table, as dynamic SQL does.
    void note_opaque_read(std::uint64_t version);
    /// Records that a read has reached a table as a member of one of these partition or inheritance
    /// trees. The catalog no longer shows that after the table has left its tree.
    void note_member(const std::string& table, table_names trees);
    /// Appends the recorded members of the trees to `tables`.
    void add_members(table_names trees, std::vector<std::string>& tables) const;
    /// Records a statement on the primary, whose locks make DDL wait from now on.
    void note_locked(table_names tables, bool is_in_savepoint = false);
    /// Records a ROLLBACK TO, which may release the locks that were taken after any savepoint.
    void note_rollback_to_savepoint();
    bool has_reads() const { return oldest_read_ != 0; }
    /// Returns false if find_altered() would find nothing for any table.
    bool may_be_outdated(const altered_tables& altered) const
    {
        return has_reads() && altered.has_any_since(oldest_read_);
    }
    /// Returns one of `used` that another transaction has altered since it was read.
    /// Without `used`, all tables count.
    std::optional<std::string> find_altered(std::optional<table_names> used,
                                            const altered_tables& altered,
                                            const altered_tables::change& own) const;

    /// The fingerprint of the query that takes the snapshot of a REPEATABLE READ transaction.
    std::uint64_t first_query() const { return first_query_; }
    void note_first_query(std::uint64_t fingerprint) { first_query_ = fingerprint; }

    /// Records whether the unnamed portal may have rows left.
    void note_unnamed_portal(bool is_unfinished) { has_unfinished_portal_ = is_unfinished; }
    bool has_unfinished_portal() const { return has_unfinished_portal_; }

    /// Records a Bind ('B') or Execute ('E') of a named portal.
    void note_named_portal(char type)
    {
        has_unfinished_named_ |= type == 'B' && awaits_execute_;
        awaits_execute_ = type == 'B';
    }
    void note_suspension() { has_unfinished_named_ = true; }
    /// Returns false if each named portal has returned all its rows at its first Execute.
    bool may_have_unfinished_named() const { return awaits_execute_ || has_unfinished_named_; }

    /// Returns a new deadline, which the caller arms at each use of the standby.
    runtime::deadline& restart_idle_limit(runtime::event_set& events, std::uint32_t event)
    {
        return idle_limit_.emplace(events, event);
    }
    bool is_idle() const { return idle_limit_ && idle_limit_->has_passed(); }

private:
    enum class primary_lock : std::uint8_t { none, in_savepoint, until_end };
    struct table_use {
        std::uint64_t read_version = 0;  ///< Of the first read elsewhere, or 0.
        primary_lock lock = primary_lock::none;
    };

    std::map<std::string, table_use, std::less<>> tables_;
    std::set<std::pair<std::string, std::string>> members_;  // tree and table
    std::uint64_t oldest_read_ = 0;
    std::uint64_t oldest_opaque_read_ = 0;
    std::uint64_t first_query_ = 0;
    std::optional<runtime::deadline> idle_limit_;
    bool has_unfinished_portal_ = false;
    bool awaits_execute_ = false;
    bool has_unfinished_named_ = false;
};

}  // namespace pgtorii::core
