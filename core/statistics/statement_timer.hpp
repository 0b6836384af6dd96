#pragma once

#include "core/base/clock.hpp"
#include "core/prepared/prepared_statements.hpp"
#include "core/statistics/query_table.hpp"
#include "core/statistics/server_time.hpp"
#include "routing/sql/statement_facts.hpp"

#include <cstddef>
#include <cstdint>
#include <optional>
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
    /// The part of an execution that a message requests.
    enum class part : std::uint8_t {
        whole,
        first_fetch,  ///< An Execute with a row limit.
        later_fetch,  ///< A further Execute of that portal.
        prepare,      ///< SQL's PREPARE.
        parse,        ///< A Parse without an Execute after it. Likewise for `bind`.
        bind,
    };
    struct statement {
        query_table::handle entry;  ///< Its statistics; null if it is not counted.
        std::uint64_t rows = 0;     ///< Until the completion: the row limit of the Execute.
        routing::statement_kind kind = routing::statement_kind::unparsed;
        execution_kind counts_as = execution_kind::local;
        time_account account = time_account::no_server;
        statement_timer::part part = part::whole;
        std::int16_t node = -1;
        std::uint32_t portal = 0;  ///< For a fetch, the hash of the portal's name.
        prepared_ptr prepared{};   ///< Null in a simple Query, and for an unknown portal.

        /// False for trivial statements such as BEGIN and SET.
        bool may_be_slow() const;
    };

    /// The time for which the next batch has waited before it was sent.
    clock::duration wait_time{};
    /// The text of the Query, if it may be logged.
    std::string query_text;

    // A shortcut for the usual request, which has one statement and is not logged. The functions
    // after leave_shortcut(), except retry() and discard(), require that there is no sole
    // statement.
    void add_sole(query_table::handle entry, execution_kind counts_as, time_account account,
                  clock::time_point now)
    {
        sole_ = std::move(entry);
        sole_kind_ = counts_as;
        sole_account_ = account;
        sole_rows_ = unanswered;
        began_at_ = now;
    }
    bool has_sole() const { return sole_ != nullptr; }
    void complete_sole(std::uint64_t rows) { sole_rows_ = rows; }
    void record_sole(clock::time_point now, server_time_counters& totals)
    {
        const auto done = std::move(sole_);
        if (sole_rows_ == unanswered) return;
        done->row.counts.add(sole_kind_, sole_rows_, now - began_at_);
        done->row.counts.wait_time += wait_time;
        totals.add(sole_account_, now - began_at_);
    }
    /// Moves the statement of the single-statement shortcut, if there is one, to the general list.
    void leave_shortcut(clock::time_point now);

    void add(statement sent, clock::time_point now)
    {
        if (statements_.empty()) began_at_ = now;
        statements_.push_back(std::move(sent));
    }
    /// Call it after adding an Execute, which takes over the time of the unanswered Parses and
    /// Binds right before it.
    void absorb_preparations();
    /// Returns the part that an Execute of this portal asks for, and remembers a first fetch.
    part part_of_execute(std::uint32_t portal, bool has_row_limit);
    /// Call it when a Bind replaces the portal, so that its next Execute starts a new execution.
    void forget_portal(std::uint32_t portal);

    bool is_empty() const { return statements_.empty(); }
    /// Returns the oldest unanswered statement, or null.
    const statement* next() const
    {
        return answered_count_ < statements_.size() ? &statements_[answered_count_] : nullptr;
    }
    std::span<const statement> pending() const
    {
        return std::span{statements_}.subspan(answered_count_);
    }
    /// Returns true if a completion at `now` would not belong to the answered batch.
    bool is_batch_over(clock::time_point now) const;
    /// Marks the oldest unanswered statement as completed. A query that pgtorii has not parsed may
    /// have more completions than listed statements.
    void complete(std::uint64_t rows, clock::time_point now);
    /// Handles an error. It belongs to the oldest unanswered statement, or else to the commit of
    /// the last one. The server skips the others.
    void fail(clock::time_point now);
    /// Works like fail() for an error that is not the server's. Any of the unanswered statements
    /// may have been running, so all of them fail.
    void abandon(clock::time_point now);
    /// Handles the end of the request. The implicit commit counts for the last batch.
    void finish(clock::time_point now) { answered_at_ = now; }
    /// Forgets the unanswered statements, which will be sent again. Their time counts as waiting.
    void retry(clock::time_point now);

    /// Returns the statements that are answered and not recorded.
    std::span<const statement> batch() const
    {
        return std::span{statements_}.subspan(recorded_count_, answered_count_ - recorded_count_);
    }
    clock::duration batch_time() const { return answered_at_ - began_at_; }
    /// Adds the batch to the query statistics and to `totals`.
    void record(server_time_counters& totals);
    /// Forgets all statements without recording them.
    void discard();
    /// Forgets all statements and portals, so that another session can use the timer.
    void clear();

private:
    /// A portal that has been executed with a row limit since its Bind.
    struct fetched_portal {
        std::uint32_t name = 0;  // a hash of the portal's name
        execution_kind counted_as = execution_kind::local;
        clock::duration time{};
        /// The account of the first fetch, which later fetches share.
        std::optional<time_account> account{};
    };
    static constexpr std::uint64_t unanswered = ~std::uint64_t{0};

    time_account account_of(const statement& done);
    void record_one(const statement& done, clock::duration time, clock::duration wait);

    query_table::handle sole_;  // set only while the single-statement shortcut is in use
    std::uint64_t sole_rows_ = unanswered;
    execution_kind sole_kind_ = execution_kind::local;
    time_account sole_account_ = time_account::no_server;
    clock::time_point began_at_{};
    clock::time_point answered_at_{};
    std::vector<statement> statements_;  // the recorded, the answered, then the unanswered ones
    std::size_t recorded_count_ = 0;
    std::size_t answered_count_ = 0;  // includes the recorded ones
    std::vector<fetched_portal> fetched_portals_;
};

}  // namespace pgtorii::core
