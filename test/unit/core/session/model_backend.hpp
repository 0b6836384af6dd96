#pragma once

#include "core/commit/commit_rule.hpp"
#include "protocol/byte_reader.hpp"
#include "protocol/message.hpp"
#include "protocol/writer.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

// A model of PostgreSQL's transactions and protocol, for a few statements. It tests pgtorii's
// logic, and is no authority on what PostgreSQL does.
//
//     INSERT INTO t VALUES (7)    adds the row 7
//     SELECT 7                    returns "7|work_mem|the visible rows"
//     PREPARE p7 AS SELECT 7      prepares that for EXECUTE p7

namespace pgtorii::core::model {

/// The data of all servers. Replication takes no time.
struct database {
    std::multiset<std::string> rows;
    std::vector<std::string> transactions;  ///< The status of each, by its ID less one.
};

enum class role : std::uint8_t { primary, standby, promoted };

/// Returns the text between `before` and the next `after`.
inline std::string text_between(std::string_view text, std::string_view before, char after)
{
    text.remove_prefix(text.find(before) + before.size());
    return std::string{text.substr(0, text.find(after))};
}

/// A server process. No I/O: it takes one message at a time, and buffers its replies.
class backend {
public:
    backend(database& data, const role& server) : data_(data), server_(server) {}
    ~backend() { end_transaction(false); }
    backend(const backend&) = delete;
    backend& operator=(const backend&) = delete;

    /// Returns true if the replies are to be sent now.
    bool take(char type, std::string_view body)
    {
        if (is_skipping_ && type != 'S') return false;
        if (type == 'Q') run_query(next_string(body));
        if (type == 'Q' || type == 'S') {
            if (!is_in_block_) end_transaction(!has_failed_);
            is_skipping_ = is_canceled_ = false;
            replies_.ready_for_query(!is_in_block_ ? 'I' : has_failed_ ? 'E' : 'T');
        } else if (type != 'H') {
            is_skipping_ = !take_extended(type, body);
        }
        return is_skipping_ || type == 'Q' || type == 'S' || type == 'H';
    }
    std::vector<std::byte> take_replies() { return replies_.take(); }
    /// Makes the next statement of the current request fail.
    void cancel() { is_canceled_ = true; }
    bool is_in_transaction() const { return is_in_block_ || xid_ != 0; }

private:
    /// What a rollback restores.
    struct state {
        std::vector<std::string> new_rows;
        std::string work_mem = "default";
        std::optional<std::string> local_work_mem;
    };

    static std::string next_string(std::string_view& body)
    {
        std::string text{body.substr(0, body.find('\0'))};
        body.remove_prefix(text.size() + 1);
        return text;
    }
    static bool returns_rows(std::string_view sql)
    {
        return sql.starts_with("SELECT") || sql.starts_with("SHOW") || sql.starts_with("EXECUTE");
    }

    bool fail(const char* sqlstate)
    {
        replies_.error_response({.sqlstate = sqlstate, .message = "the model has failed"});
        has_failed_ = true;
        return false;
    }
    bool is_refused(std::string_view sql)
    {
        if (sql.starts_with("pgtorii:")) return !fail("42601");
        const bool may_run =
            !has_failed_ || sql.starts_with("ROLLBACK") || sql == "ABORT" || sql == "COMMIT";
        return !may_run && !fail("25P02");
    }

    void run_query(std::string_view text)
    {
        statements_.erase("");
        portals_.erase("");
        if (text.empty()) replies_.head('I', 4);
        while (!text.empty()) {
            auto sql = text.substr(0, text.find(';'));
            text.remove_prefix(std::min(sql.size() + 1, text.size()));
            sql.remove_prefix(sql.find_first_not_of(" \n"));
            if (!run(sql.substr(0, sql.find_last_not_of(" \n") + 1), true)) return;
        }
    }

    bool take_extended(char type, std::string_view body)
    {
        const bool names_portal = type == 'E' || ((type == 'D' || type == 'C') && body[0] == 'P');
        if (type == 'D' || type == 'C') body.remove_prefix(1);
        const auto name = next_string(body);
        auto& objects = names_portal ? portals_ : statements_;
        if (type == 'C') {
            objects.erase(name);
            replies_.close_complete();
            return true;
        }
        if (type == 'P') {
            const auto sql = next_string(body);
            if (is_refused(sql)) return false;
            if (!name.empty() && statements_.contains(name)) return fail("42P05");
            statements_[name] = sql;
            replies_.parse_complete();
            return true;
        }
        const auto found = objects.find(type == 'B' ? next_string(body) : name);
        if (found == objects.end()) return fail(names_portal ? "34000" : "26000");
        const auto sql = found->second;
        if (type == 'E') return run(sql, false);
        if (type == 'B') {
            if (is_refused(sql)) return false;
            portals_[name] = sql;
            replies_.bind_complete();
            return true;
        }
        if (!names_portal) replies_.parameter_description({});
        returns_rows(sql) ? replies_.row_description({"value"}) : replies_.head('n', 4);
        return true;
    }

    bool run(std::string_view sql, bool describes)
    {
        if (is_refused(sql)) return false;
        if (std::exchange(is_canceled_, false)) return fail("57014");
        if (sql.starts_with("EXECUTE")) {
            const auto prepared = statements_.find(text_between(sql, " ", ' '));
            if (prepared == statements_.end()) return fail("26000");
            const std::string_view text = prepared->second;
            return run(text.substr(text.find("SELECT")), describes);
        }
        if (returns_rows(sql)) {
            const auto row = select(sql);
            if (row.empty()) return fail("0A000");
            if (describes) replies_.row_description({"value"});
            replies_.data_row(row).command_complete(sql[1] == 'E' ? "SELECT 1" : "SHOW");
            return true;
        }
        std::string tag{sql.substr(0, sql.find(' '))};
        if (tag == "INSERT") {
            if (server_ == role::standby) return fail("25006");
            if (xid_ == 0) xid_ = begin_writing();
            now_.new_rows.push_back(text_between(sql, "(", ')'));
            tag = "INSERT 0 1";
        } else if (tag == "PREPARE") {
            if (!statements_.emplace(text_between(sql, " ", ' '), sql).second) return fail("42P05");
        } else if (!control_transaction(sql, tag)) {
            return fail("3B001");
        }
        change_settings(sql);
        replies_.command_complete(tag);
        return true;
    }

    /// Returns false if a savepoint does not exist.
    bool control_transaction(std::string_view sql, std::string& tag)
    {
        const auto name = std::string{sql.substr(sql.rfind(' ') + 1)};
        const auto savepoint = name.starts_with('"') ? text_between(name, "\"", '"') : name;
        if (tag == "BEGIN") is_in_block_ = true;
        if (tag == "SAVEPOINT") savepoints_[savepoint] = now_;
        if (sql.starts_with("ROLLBACK TO")) {
            if (!savepoints_.contains(savepoint)) return false;
            now_ = savepoints_[savepoint];
            has_failed_ = false;
        } else if (tag == "COMMIT" || tag == "ROLLBACK" || tag == "ABORT") {
            if (has_failed_ || tag == "ABORT") tag = "ROLLBACK";
            end_transaction(tag == "COMMIT");
        }
        return true;
    }

    void change_settings(std::string_view sql)
    {
        if (sql.starts_with("SET work_mem")) now_.work_mem = text_between(sql, "'", '\'');
        if (sql.starts_with("SET LOCAL work_mem"))
            now_.local_work_mem = text_between(sql, "'", '\'');
        if (sql == "RESET ALL" || sql == "RESET work_mem" || sql == "DISCARD ALL")
            now_.work_mem = state{}.work_mem;
        if (sql == "DISCARD ALL" || sql == "DEALLOCATE ALL") statements_.clear();
    }

    /// Returns no columns for a query that the model does not know.
    std::vector<std::string> select(std::string_view sql) const
    {
        const auto mentions = [sql](std::string_view text) { return sql.find(text) != sql.npos; };
        if (sql.starts_with("SHOW") && mentions("isolation")) return {"read committed"};
        // The statements of login_query. The role has no defaults.
        if (sql.starts_with("SELECT 'results'")) return {"results", "read committed", ""};
        if (sql.starts_with("SELECT 'default'") || sql.starts_with("SELECT kind"))
            return {"", "", ""};
        if (sql.starts_with("SELECT '")) return {text_between(sql, "'", '\''), "10", ""};
        if (sql == primary_run::sql())
            return {server_ == role::promoted ? "1 2 10 0/FFFF 5 0 30 1 1"
                                              : "1 1 10 0/0 5 0 20 0 1"};
        if (sql == commit_mark::sql)
            return {xid_ == 0 ? "" : std::to_string(xid_), xid_ == 0 ? "" : "0/1"};
        if (mentions("txid_status("))
            return {"fff" +
                    data_.transactions.at(std::stoul(text_between(sql, "txid_status(", ')')) - 1)};
        if (mentions("pg_logical_emit_message(")) return {"0/2"};
        const auto number = sql.substr(sql.find(' ') + 1);
        if (number.find_first_not_of("0123456789") != sql.npos) return {};
        auto rows = data_.rows;
        rows.insert(now_.new_rows.begin(), now_.new_rows.end());
        return {fmt::format("{}|{}|{}", number, now_.local_work_mem.value_or(now_.work_mem),
                            fmt::join(rows, ","))};
    }

    std::size_t begin_writing()
    {
        data_.transactions.emplace_back("in progress");
        return data_.transactions.size();
    }
    void end_transaction(bool commits)
    {
        if (xid_ != 0) data_.transactions[xid_ - 1] = commits ? "committed" : "aborted";
        if (commits) {
            data_.rows.insert(now_.new_rows.begin(), now_.new_rows.end());
            committed_work_mem_ = now_.work_mem;
        }
        now_ = {.new_rows = {}, .work_mem = committed_work_mem_, .local_work_mem = {}};
        savepoints_.clear();
        portals_.clear();
        xid_ = 0;
        is_in_block_ = has_failed_ = false;
    }

    database& data_;
    const role& server_;
    protocol::message_buffer replies_;
    std::map<std::string, std::string> statements_;
    std::map<std::string, std::string> portals_;
    std::map<std::string, state> savepoints_;
    state now_;
    std::string committed_work_mem_ = now_.work_mem;
    std::size_t xid_ = 0;
    bool is_in_block_ = false;
    bool has_failed_ = false;
    bool is_skipping_ = false;
    bool is_canceled_ = false;
};

}  // namespace pgtorii::core::model
