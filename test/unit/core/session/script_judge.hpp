#pragma once

#include "test/unit/core/session/model_engine.hpp"
#include "test/unit/core/session/script.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <deque>
#include <ranges>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace pgtorii::core::model {

/// Follows what a client is told, and reports what cannot be true of a single server. It runs the
/// client's statements on an engine of its own, and interrupts them where the client gets an error
/// that this engine does not raise. No I/O.
class script_judge {
public:
    /// Which rows a read may return.
    enum class visibility : std::uint8_t {
        exact,
        growing,  ///< Also those that another client commits. They stay once they were seen.
        any,
    };

    /// `actual` has the data of the servers, and `rows` what the client must find there at first.
    script_judge(const database& actual, row_set rows) : actual_(actual)
    {
        data_.rows = std::move(rows);
    }
    script_judge(const script_judge&) = delete;
    script_judge& operator=(const script_judge&) = delete;

    void expect(visibility rows) { visibility_ = rows; }
    void note_fault() { has_fault_ = true; }
    void sent(const request& statements, bool ends_with_query, bool suspends)
    {
        unanswered_.push_back(statements);
        suspends_.push_back(suspends);
        ends_with_query_ = ends_with_query;
    }
    bool awaits_replies() const { return !unanswered_.empty(); }
    bool is_idle() const { return engine_.status() == 'I'; }
    bool has_failed() const { return !error_.empty(); }
    const row_set& committed_rows() const { return data_.rows; }
    /// Returns the errors that the statements themselves do not explain.
    const std::set<std::string>& interruptions() const { return interruptions_; }

    /// `detail` is the value of a row or of TimeZone, a command tag, an SQLSTATE or a transaction
    /// status.
    void received(char type, const std::string& detail)
    {
        if (type == 'S') time_zone_ = detail;
        has_warning_ |= type == 'N';
        if (type == 'E') take_error(detail);
        if (type != 'D' && type != 'C' && type != 's' && type != 'Z') return;
        if (unanswered_.empty())
            violate("a reply to no request");
        else if (type == 'Z')
            end_request(detail.front());
        else if (unanswered_.front().empty() || !error_.empty())
            violate("a result after the end of a request");
        else if (type == 'D')
            rows_.push_back({detail});
        else
            complete(detail);
    }

    /// Allows another error in the current request, which a FATAL one can be.
    void forget_error() { error_.clear(); }
    /// The session has ended. Unanswered requests may have run if `may_have_run`, or if the client
    /// was told that their outcome is unknown.
    void end(bool may_have_run)
    {
        if (may_have_run || error_ == "08007" || is_writing_read()) doubt(true);
    }

    std::vector<std::string> violations() const { return violations_; }
    /// Compares the servers' data with what the client was told, once they have nothing more to do.
    void check_data()
    {
        adopt_doubted_rows();
        if (actual_.rows != data_.rows)
            violate(fmt::format("the database has {}, but {} were committed", actual_.rows,
                                data_.rows));
        for (const auto& row : actual_.unconfirmed_rows) {
            if (!doubted_rows_.contains(row))
                violate("the unconfirmed commit of " + row + " was a success");
        }
    }

private:
    void violate(std::string what) { violations_.push_back(std::move(what)); }

    void complete(const std::string& tag)
    {
        auto& rest = unanswered_.front();
        const auto rows = std::exchange(rows_, {});
        if (visibility_ == visibility::growing && !rows.empty()) adopt_rows_of(rows[0][0]);
        auto expected = engine_.run(rest.front());
        if (suspends_.front() && !expected.rows.empty()) expected.tag.clear();
        if (!expected.sqlstate.empty() || tag != expected.tag ||
            compared(rows) != compared(expected.rows))
            violate(fmt::format("{} returned {} {} instead of {} {}{}", rest.front(), tag, rows,
                                expected.tag, expected.rows, expected.sqlstate));
        rest.erase(rest.begin());
    }

    row_list compared(row_list rows) const
    {
        if (visibility_ != visibility::any) return rows;
        for (auto& each : rows) each[0].erase(std::min(each[0].rfind('|'), each[0].size()));
        return rows;
    }

    void adopt_rows_of(std::string_view value)
    {
        for (const auto each : value.substr(value.rfind('|') + 1) | std::views::split(',')) {
            const std::string row{each.begin(), each.end()};
            if (actual_.rows.contains(row) && !data_.rows.contains(row)) data_.rows.insert(row);
        }
    }

    /// Returns the error that comes next in the current request, or nothing.
    std::string run_to_next_error(engine& on) const
    {
        const auto& rest = unanswered_.front();
        if (rest.empty()) return ends_with_query_ ? "" : on.end_request();
        const auto sqlstate = on.run(rest.front()).sqlstate;
        return sqlstate.empty() && ends_with_query_ && rest.size() == 1 ? on.end_request()
                                                                        : sqlstate;
    }

    void take_error(const std::string& sqlstate)
    {
        // A statement that has returned its row keeps the effects that no rollback undoes.
        if (!std::exchange(rows_, {}).empty() && sqlstate == "57014")
            engine_.run(unanswered_.front().front());
        if (!error_.empty() && !unanswered_.empty()) violate("a request has two errors");
        error_ = sqlstate;
        auto data = data_;
        auto copy = engine_.copy_for(data);
        is_error_expected_ = !unanswered_.empty() && run_to_next_error(copy) == sqlstate;
        if (is_error_expected_) {
            run_to_next_error(engine_);
            engine_.fail();
        } else if (!may_be_lost(sqlstate)) {
            interruptions_.insert(sqlstate);
        }
    }

    /// Returns true if the error is about a savepoint or a value of currval() that a session need
    /// not keep.
    bool may_be_lost(const std::string& sqlstate) const
    {
        if (sqlstate == "3B001") return was_interrupted_;
        return sqlstate == "55000" && !engine_.has_recent_currval() && awaits_replies() &&
               is_left_of_request("SELECT currval(");
    }

    bool is_left_of_request(std::string_view word) const
    {
        return std::ranges::any_of(unanswered_.front(), [word](const std::string& sql) {
            return sql.starts_with(word) && !sql.contains(" TO ");
        });
    }

    /// pgtorii reports such a statement as a lost read, but must not run it twice.
    bool is_writing_read() const
    {
        return awaits_replies() && is_left_of_request("SELECT (1) FROM writing_view");
    }

    /// After an error, a block can be neither usable nor over, unless the request was to end it.
    void interrupt(char status)
    {
        if (error_ == "08007" || is_writing_read()) doubt(false);
        if (error_ == "08007" && has_warning_) {
            // After the warning of a canceled wait, the error only replaces the completion of the
            // last statement.
            for (const auto& sql : unanswered_.front()) engine_.run(sql);
            return;
        }
        adopt_doubted_rows();
        was_interrupted_ = true;
        if (status == 'E' && error_ == "40001" && unanswered_.front() == request{"COMMIT"})
            violate("a COMMIT has not ended its transaction");
        if (status == 'T' && is_left_of_request("COMMIT AND CHAIN")) {
            engine_.run("ROLLBACK AND CHAIN");
            return;
        }
        if (status == 'I' && (is_left_of_request("COMMIT") || is_left_of_request("ROLLBACK")))
            engine_.roll_back();
        if (status == 'E' && is_idle() && is_left_of_request("BEGIN")) {
            engine_.roll_back();
            engine_.run("BEGIN");
        }
        engine_.fail();
    }

    void end_request(char status)
    {
        // A connection can also be lost between an error and its ReadyForQuery.
        if (!error_.empty() && (!is_error_expected_ || (has_fault_ && status != engine_.status())))
            interrupt(status);
        if (error_.empty() && !unanswered_.front().empty())
            violate(unanswered_.front().front() + " has no result");
        if (const auto sqlstate = engine_.end_request(); !sqlstate.empty())
            violate("a commit has not failed with " + sqlstate);
        if (status != engine_.status())
            violate(fmt::format("status {} instead of {}", status, engine_.status()));
        if (status != 'E' && time_zone_ != engine_.setting("TimeZone"))
            violate(fmt::format("TimeZone is {}, but {} was reported", engine_.setting("TimeZone"),
                                time_zone_));
        if (status == 'I') was_interrupted_ = false;
        error_.clear();
        has_warning_ = false;
        unanswered_.pop_front();
        suspends_.pop_front();
    }

    /// Finds the rows that the unanswered requests commit if nothing interrupts them: all of them,
    /// or those up to the end of the current transaction.
    void doubt(bool includes_later_transactions)
    {
        auto data = data_;
        auto copy = engine_.copy_for(data);
        for (const auto& each : unanswered_) {
            for (const auto& sql : each) {
                if (!copy.run(sql).sqlstate.empty()) break;
            }
            copy.end_request();
            if (copy.status() == 'I' && !includes_later_transactions) break;
        }
        std::ranges::set_difference(data.rows, data_.rows,
                                    std::inserter(doubted_rows_, doubted_rows_.end()));
    }

    void adopt_doubted_rows()
    {
        for (const auto& row : doubted_rows_) {
            if (actual_.rows.contains(row) && !data_.rows.contains(row)) data_.rows.insert(row);
        }
    }

    const database& actual_;
    database data_;
    role role_ = role::primary;
    engine engine_{data_, role_};
    visibility visibility_ = visibility::exact;
    std::deque<request> unanswered_;  // without the statements that have been completed
    std::deque<bool> suspends_;       // for each of them: PortalSuspended follows a row
    row_list rows_;                   // of the first statement there
    std::string error_;               // of the first request there
    std::string time_zone_ = engine_.setting("TimeZone");  // as last reported
    bool ends_with_query_ = false;
    bool has_fault_ = false;
    bool has_warning_ = false;  // in the first unanswered request
    bool is_error_expected_ = false;
    bool was_interrupted_ = false;  // the transaction block
    row_set doubted_rows_;
    std::set<std::string> interruptions_;
    std::vector<std::string> violations_;
};

}  // namespace pgtorii::core::model
