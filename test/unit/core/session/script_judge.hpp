#pragma once

#include "test/unit/core/session/model_backend.hpp"
#include "test/unit/core/session/script.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <deque>
#include <map>
#include <set>
#include <string>
#include <vector>

namespace pgtorii::core::model {

/// Follows what a client is told, and reports what cannot be true of a single server. No I/O.
class script_judge {
public:
    void sent(const request& statements) { unanswered_.push_back(statements); }
    bool awaits_replies() const { return !unanswered_.empty(); }
    bool is_idle() const { return status_ == 'I'; }
    bool has_failed() const { return !error_.empty(); }
    const std::set<std::string>& sqlstates() const { return sqlstates_; }

    /// `detail` is the value of a row, a command tag, an SQLSTATE or a transaction status.
    void received(char type, const std::string& detail)
    {
        if (type == 'E') {
            if (detail != "26000" || !executes_unprepared()) sqlstates_.insert(detail);
            if (!error_.empty() && !unanswered_.empty()) violate("a request has two errors");
            error_ = detail;
        } else if (type != 'D' && type != 'C' && type != 'Z') {
            return;
        } else if (unanswered_.empty()) {
            violate("a reply to no request");
        } else if (type == 'Z') {
            end_request(detail.front());
        } else if (completed_count_ == unanswered_.front().size() || !error_.empty()) {
            violate("a result after the end of a request");
        } else if (type == 'D') {
            check_row(unanswered_.front()[completed_count_], detail);
        } else {
            complete(unanswered_.front()[completed_count_++], detail);
        }
    }

    /// The session has ended. Unanswered requests may have run if `may_have_run`, or if the client
    /// was told that their outcome is unknown.
    void end(bool may_have_run)
    {
        if (!may_have_run && error_ != "08007") return;
        bool is_in_block = status_ != 'I';
        for (const auto& each : unanswered_) {
            for (const auto& sql : each) {
                if (sql.starts_with("INSERT")) open_.rows.insert(text_between(sql, "(", ')'));
                is_in_block = sql == "BEGIN" || (is_in_block && sql != "COMMIT");
                if (sql == "COMMIT") uncertain_.merge(open_.rows);
            }
            if (!is_in_block) uncertain_.merge(open_.rows);
        }
    }

    /// Returns the violations, given the rows that the database has in the end.
    std::vector<std::string> violations(const std::multiset<std::string>& rows) const
    {
        auto all = violations_;
        if (!agrees({rows.begin(), rows.end()}, committed_.rows))
            all.push_back(fmt::format("the database has [{}], but [{}] were committed",
                                      fmt::join(rows, ","), fmt::join(committed_.rows, ",")));
        return all;
    }

private:
    struct state {
        std::set<std::string> rows;
        std::string work_mem = "default";
        std::string local_work_mem;
    };

    void violate(std::string what) { violations_.push_back(std::move(what)); }

    /// Returns true if the current request is an EXECUTE whose PREPARE has failed.
    bool executes_unprepared() const
    {
        return !has_prepared_ && !unanswered_.empty() &&
               unanswered_.front().front().starts_with("EXECUTE");
    }

    bool agrees(const std::vector<std::string>& found, const std::set<std::string>& expected) const
    {
        const auto is_expected = [&](const std::string& row) {
            return std::ranges::count(found, row) == 1 &&
                   (expected.contains(row) || uncertain_.contains(row));
        };
        return std::ranges::all_of(found, is_expected) &&
               std::ranges::all_of(expected, is_expected);
    }

    void check_row(const std::string& sql, const std::string& row)
    {
        const auto head =
            fmt::format("{}|{}|", sql.substr(sql.find_first_of("0123456789")),
                        open_.local_work_mem.empty() ? open_.work_mem : open_.local_work_mem);
        std::vector<std::string> rows;
        for (auto rest = row.substr(row.rfind('|') + 1); !rest.empty();) {
            rows.push_back(rest.substr(0, rest.find(',')));
            rest.erase(0, rows.back().size() + 1);
        }
        if (!row.starts_with(head) || !agrees(rows, open_.rows))
            violate(fmt::format("{} returned {} instead of {}{}", sql, row, head,
                                fmt::join(open_.rows, ",")));
    }

    void complete(const std::string& sql, const std::string& tag)
    {
        if (status_ == 'E' && tag != "ROLLBACK") violate(sql + " ran in a failed transaction");
        if (sql.starts_with("INSERT")) open_.rows.insert(text_between(sql, "(", ')'));
        if (sql.starts_with("SET work_mem")) open_.work_mem = text_between(sql, "'", '\'');
        if (sql.starts_with("SET LOCAL")) open_.local_work_mem = text_between(sql, "'", '\'');
        if (sql.starts_with("PREPARE")) has_prepared_ = true;
        if (sql == "BEGIN") status_ = 'T';
        if (sql.starts_with("SAVEPOINT")) savepoint_ = open_;
        if (sql.starts_with("ROLLBACK TO")) {
            open_ = savepoint_;
            status_ = 'T';
        } else if (tag == "COMMIT" || tag == "ROLLBACK") {
            if (sql == "COMMIT" && tag != sql && status_ != 'E') violate("a silent rollback");
            end_transaction(tag == "COMMIT");
        }
    }

    void end_request(char status)
    {
        const auto& statements = unanswered_.front();
        if (error_.empty() && (status != status_ || completed_count_ < statements.size()))
            violate(fmt::format("{} ended with status {} after {} results", statements.front(),
                                status, completed_count_));
        // After an error, a block can be neither usable nor over, unless the request was to end it.
        const bool may_end = std::ranges::any_of(
            statements, [](const auto& sql) { return sql == "COMMIT" || sql == "ROLLBACK"; });
        if (!error_.empty() && (status == 'T' || (status == 'I' && status_ != 'I' && !may_end)))
            violate(fmt::format("status {} after error {}", status, error_));
        if (error_ == "08007") {
            for (const auto& sql : statements) {
                if (sql.starts_with("INSERT")) open_.rows.insert(text_between(sql, "(", ')'));
            }
            uncertain_.insert(open_.rows.begin(), open_.rows.end());
        }
        if (status == 'I') end_transaction(error_.empty());
        status_ = status;
        error_.clear();
        completed_count_ = 0;
        unanswered_.pop_front();
    }

    void end_transaction(bool commits)
    {
        open_.local_work_mem.clear();
        if (commits) committed_ = open_;
        open_ = committed_;
        status_ = 'I';
    }

    std::deque<request> unanswered_;
    std::size_t completed_count_ = 0;  // of the first unanswered request
    std::string error_;                // likewise
    char status_ = 'I';
    bool has_prepared_ = false;  // a script has at most one PREPARE
    state committed_;
    state open_;
    state savepoint_;
    std::set<std::string> uncertain_;
    std::set<std::string> sqlstates_;
    std::vector<std::string> violations_;
};

}  // namespace pgtorii::core::model
