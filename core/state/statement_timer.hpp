#pragma once

#include "core/base/clock.hpp"
#include "core/state/prepared_statements.hpp"
#include "core/state/query_table.hpp"
#include "routing/statement_facts.hpp"

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

namespace pgtorii::core {

/// Matches the statements of a request with their completions, and divides the time among them.
///
/// A server buffers its replies, so the completions of several statements often arrive together.
/// Such statements form a batch and share its time equally; those that cannot be slow, such as
/// BEGIN, get none. A batch begins when it is sent, or when the batch before it is answered.
class statement_timer {
public:
    struct statement {
        query_table::handle entry;  ///< Null if it is not counted.
        /// Until the completion: the row limit of the Execute.
        std::uint64_t rows = 0;
        routing::statement_kind kind = routing::statement_kind::unparsed;
        execution_kind counts_as = execution_kind::no_call;
        std::int16_t node = -1;
        prepared_ptr prepared{};  ///< For the log. Null in a Query, or if nothing is logged.

        bool may_be_slow() const;
    };

    /// The time for which the next batch has waited before it was sent.
    clock::duration wait_time{};
    /// The text of the Query, if it may be logged.
    std::string query_text;

    void add(statement sent, clock::time_point now)
    {
        if (statements_.empty()) began_at_ = now;
        statements_.push_back(std::move(sent));
    }
    /// Returns true if an Execute continues a portal, and is thus no call of its own. `portal` is a
    /// hash of the name.
    bool continues_portal(std::uint32_t portal, bool has_row_limit);
    void forget_portal(std::uint32_t portal)
    {
        if (!fetched_portals_.empty()) std::erase(fetched_portals_, portal);
    }

    bool is_empty() const { return statements_.empty(); }
    bool has_unanswered() const { return answered_count_ < statements_.size(); }
    /// Returns the row limit of the oldest unanswered statement.
    std::uint64_t row_limit() const
    {
        return has_unanswered() ? statements_[answered_count_].rows : 0;
    }
    /// Returns true if a completion at `now` would not belong to the answered batch.
    bool is_batch_over(clock::time_point now) const
    {
        return answered_count_ > recorded_count_ && now != answered_at_ && is_batch_timed();
    }
    /// Takes a completion. An unparsed text may have more of them than it has statements here.
    void complete(std::uint64_t rows, clock::time_point now)
    {
        answered_at_ = now;
        if (has_unanswered()) [[likely]]
            statements_[answered_count_++].rows = rows;
        else if (answered_count_ > recorded_count_)
            statements_.back().rows += rows;
    }
    /// Takes an error. It belongs to the oldest unanswered statement, or else to the commit of the
    /// last one. The server skips the others.
    void fail(clock::time_point now);
    /// Forgets the unanswered statements, which will be sent again. Their time counts as waiting.
    void retry(clock::time_point now);

    /// Returns the statements that are answered and not recorded.
    std::span<const statement> batch() const
    {
        return std::span{statements_}.subspan(recorded_count_, answered_count_ - recorded_count_);
    }
    clock::duration batch_time() const { return answered_at_ - began_at_; }
    /// Adds the batch to the statistics.
    void record()
    {
        if (statements_.size() != 1 || answered_count_ != 1) [[unlikely]]
            return record_several();
        record_one(statements_.front(), batch_time(), wait_time);
        wait_time = {};
        statements_.pop_back();
        answered_count_ = 0;
    }
    /// Forgets the statements without recording them.
    void discard();
    /// Also forgets the portals, for another session.
    void clear();

private:
    static void record_one(const statement& done, clock::duration time, clock::duration wait)
    {
        if (!done.entry) return;
        done.entry->row.counts.add(done.counts_as, done.rows, time);
        done.entry->row.counts.wait_time += wait;
    }
    bool is_batch_timed() const;
    void record_several();

    std::vector<statement> statements_;  // the recorded, the answered, then the unanswered ones
    std::size_t recorded_count_ = 0;
    std::size_t answered_count_ = 0;  // includes the recorded ones
    clock::time_point began_at_{};
    clock::time_point answered_at_{};
    std::vector<std::uint32_t> fetched_portals_;  // executed with a row limit since their Bind
};

}  // namespace pgtorii::core
