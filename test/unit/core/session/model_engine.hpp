#pragma once

#include "core/base/ascii.hpp"
#include "core/commit/commit_rule.hpp"
#include "test/unit/core/session/model_catalog.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <ranges>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

// A model of PostgreSQL's transactions and session state, for a few statements. It tests pgtorii's
// logic, and is no authority on what PostgreSQL does.
//
//     INSERT INTO t VALUES (7)        adds the row 7; from 900 on, the commit then fails
//     SELECT writes(7)                does the same
//     SELECT (7) FROM writing_view    calls that function
//     SELECT secretly_writes(7)       does the same unless for 0; the catalog shows a read
//     SELECT 7 FROM t                 returns "7|the settings|the visible rows"
//     SELECT secretly_sets(7)         also leaves a setting that the catalog does not show
//     SELECT 1/0                      fails
//     DO $$ ... '3MB' ... $$          sets work_mem
//     SELECT setval('s', 7)           makes currval('s') return 7
//     SELECT nextval('r')             advances another sequence
//     SELECT 7 FROM scratch           fails unless that temporary table exists
//
// It also has transaction control, SET, set_config() and RESET, PREPARE, one advisory lock and one
// held cursor. Under REPEATABLE READ, a read tells how many others have had its snapshot.
// Numbers from 50 on belong to another client, whose reads show any state that the first has left.

namespace pgtorii::core::model {

using row_set = std::multiset<std::string>;

/// The data of all servers.
struct database {
    row_set rows;
    /// What the standby has of them. Replication takes no time unless there is a value.
    std::optional<row_set> replayed_rows;
    std::vector<std::string> transactions;  ///< The status of each, by its ID less one.
    bool is_standby_silent = false;         ///< Commits wait until they are canceled.
    row_set unconfirmed_rows;               ///< Those of such commits.
};

enum class role : std::uint8_t { primary, standby, promoted };

/// Returns the text between `before` and the next `after`.
inline std::string text_between(std::string_view text, std::string_view before, char after)
{
    text.remove_prefix(text.find(before) + before.size());
    return std::string{text.substr(0, text.find(after))};
}

/// Returns the first number in a statement, or zero.
inline int number_in(std::string_view sql)
{
    const auto start = sql.find_first_of("0123456789");
    return start == std::string_view::npos ? 0 : std::stoi(std::string{sql.substr(start, 9)});
}

inline bool is_read_or_write(std::string_view sql)
{
    return sql.starts_with("INSERT") || (sql.contains(" FROM t") && !sql.starts_with("WITH"));
}

inline bool is_of_other_client(std::string_view sql)
{
    return is_read_or_write(sql) && number_in(sql) >= 50 && number_in(sql) < 900;
}

inline constexpr std::array setting_names{"TimeZone", "work_mem", "app.tenant"};

struct result {
    std::string tag{};
    row_list rows{};
    std::string sqlstate{};  ///< Empty unless the statement has failed.
};

struct prepared_text {
    std::string sql;
    std::uint32_t parameter_type = 0;
};

/// Runs the statements of one server process. No I/O, and no protocol.
class engine {
public:
    engine(database& data, const role& server) : data_(&data), server_(&server) {}

    /// Returns a copy that works on other data.
    engine copy_for(database& data) const
    {
        auto copy = *this;
        copy.data_ = &data;
        return copy;
    }

    static bool returns_rows(std::string_view sql)
    {
        return sql.starts_with("SELECT") || sql.starts_with("SHOW") || sql.starts_with("WITH") ||
               sql.starts_with("EXECUTE");
    }
    /// Returns the SQLSTATE with which even the Parse or Bind of a statement fails, or nothing.
    std::string refusal_of(std::string_view sql) const
    {
        if (sql.starts_with("pgtorii:")) return "42601";
        const bool may_run = !has_failed_ || sql.starts_with("ROLLBACK") || sql == "ABORT" ||
                             sql.starts_with("COMMIT");
        return may_run ? "" : "25P02";
    }

    result run(std::string_view sql, std::string_view parameter = {})
    {
        result done{.tag = std::string{sql.substr(0, sql.find(' '))}, .sqlstate = refusal_of(sql)};
        if (done.sqlstate.empty())
            done.sqlstate =
                returns_rows(sql) ? select(sql, parameter, done) : command(sql, done.tag);
        if (!done.sqlstate.empty()) fail();
        return done;
    }
    void fail()
    {
        has_failed_ = true;
        has_recent_currval_ = false;
        now_ = savepoints_.empty() ? committed_ : savepoints_.back().second;
    }
    /// Ends a transaction outside a block. Returns the SQLSTATE of a commit that fails, or nothing.
    std::string end_request() { return is_in_block_ ? "" : end_transaction(!has_failed_); }
    void roll_back() { end_transaction(false); }

    char status() const { return !is_in_block_ ? 'I' : has_failed_ ? 'E' : 'T'; }
    bool is_in_transaction() const { return is_in_block_ || xid_ != 0; }
    bool is_in_lookup() const { return !savepoints_.empty() && savepoints_[0].first == "pgtorii"; }
    /// Returns true once after a commit that has waited for a silent standby.
    bool take_unconfirmed_commit() { return std::exchange(has_unconfirmed_commit_, false); }
    /// Returns true if the current transaction has set the value of currval(), and has had no error
    /// since. Otherwise a session may lose that value.
    bool has_recent_currval() const { return has_recent_currval_; }
    std::string setting(const std::string& name) const
    {
        if (now_.local_settings.contains(name)) return now_.local_settings.at(name);
        return now_.settings.contains(name) ? now_.settings.at(name) : "default";
    }

    /// Those of Parse and of PREPARE, by their names.
    std::map<std::string, prepared_text> statements;

private:
    /// What a rollback restores.
    struct state {
        std::vector<std::string> new_rows;
        std::map<std::string, std::string> settings;
        std::map<std::string, std::string> local_settings;
        bool has_hidden_setting = false;
        bool has_cursor = false;
        bool has_temporary_table = false;
    };

    bool is_read_only() const { return *server_ == role::standby || modes_.contains("READ ONLY"); }
    bool is_repeatable_read() const { return modes_.contains("REPEATABLE READ"); }

    // The following functions return an SQLSTATE, or nothing after a success.

    std::string insert(std::string_view sql)
    {
        if (is_read_only()) return "25006";
        assign_xid();
        now_.new_rows.push_back(text_between(sql, "(", ')'));
        return {};
    }

    std::string command(std::string_view sql, std::string& tag)
    {
        if (tag == "INSERT") {
            tag = "INSERT 0 1";
            return insert(sql);
        }
        if (tag == "PREPARE") {
            const auto name = text_between(sql, " ", ' ');
            return statements.emplace(name, prepared_text{std::string{sql}}).second ? "" : "42P05";
        }
        if (tag == "DEALLOCATE" && !sql.ends_with("ALL"))
            return statements.erase(text_between(sql, " ", ' ')) > 0 ? "" : "26000";
        if (tag == "CREATE" || tag == "DROP") return use_temporary_table(tag);
        if (tag == "DECLARE" || tag == "CLOSE") return use_cursor(sql, tag);
        if (tag == "SAVEPOINT" || tag == "RELEASE" || sql.starts_with("ROLLBACK TO"))
            return use_savepoint(sql, tag);
        if (tag == "COMMIT" || tag == "ROLLBACK" || tag == "ABORT") {
            const bool chains = sql.ends_with("AND CHAIN");
            if (chains && !is_in_block_) return "25P01";
            if (has_failed_ || tag == "ABORT") tag = "ROLLBACK";
            const auto modes = modes_;
            auto sqlstate = end_transaction(tag == "COMMIT");
            is_in_block_ = chains && sqlstate.empty();
            if (is_in_block_) modes_ = modes;
            return sqlstate;
        }
        if (tag == "BEGIN" && !std::exchange(is_in_block_, true)) modes_ = sql;
        if (tag == "DISCARD") tag = sql;
        change_state(sql);
        return {};
    }

    std::string use_temporary_table(std::string& tag)
    {
        const bool creates = tag == "CREATE";
        tag += " TABLE";
        if (is_read_only()) return "25006";
        if (now_.has_temporary_table == creates) return creates ? "42P07" : "42P01";
        now_.has_temporary_table = creates;
        return {};
    }

    std::string use_sequence(std::string_view sql, row_list& rows)
    {
        if (!sql.contains("currval(") && is_read_only()) return "25006";
        if (sql.contains("nextval(")) {
            rows = {{"1"}};
            return {};
        }
        if (sql.contains("setval(")) {
            currval_ = number_in(sql);
            has_recent_currval_ = true;
        }
        if (!currval_) return "55000";
        rows = {{std::to_string(*currval_)}};
        return {};
    }

    std::string use_cursor(std::string_view sql, std::string& tag)
    {
        const bool declares = tag == "DECLARE";
        tag += sql == "CLOSE ALL" ? " CURSOR ALL" : " CURSOR";
        if (sql != "CLOSE ALL" && now_.has_cursor == declares) return declares ? "42P03" : "34000";
        if (declares)
            now_.has_cursor = true;
        else
            close_cursor();
        return {};
    }

    std::string use_savepoint(std::string_view sql, const std::string& tag)
    {
        if (!is_in_block_) return "25P01";
        auto name = std::string{sql.substr(sql.rfind(' ') + 1)};
        std::erase(name, '"');
        if (tag == "SAVEPOINT") {
            savepoints_.emplace_back(name, now_);
            return {};
        }
        const auto named = std::ranges::find_last(savepoints_, name, &savepoint::first);
        if (named.empty()) return "3B001";
        if (tag == "ROLLBACK") now_ = named.front().second;
        savepoints_.erase(named.begin() + (tag == "ROLLBACK" ? 1 : 0), savepoints_.end());
        has_failed_ = false;
        return {};
    }

    std::string end_transaction(bool wants_commit)
    {
        const bool violates = std::ranges::any_of(
            now_.new_rows, [](const std::string& row) { return number_in(row) >= 900; });
        const bool commits = wants_commit && !violates;
        if (xid_ != 0) data_->transactions[xid_ - 1] = commits ? "committed" : "aborted";
        if (commits) {
            data_->rows.insert_range(now_.new_rows);
            if (xid_ != 0 && data_->is_standby_silent) {
                data_->unconfirmed_rows.insert_range(now_.new_rows);
                has_unconfirmed_commit_ = true;
            }
            committed_ = now_;
            committed_.new_rows.clear();
            committed_.local_settings.clear();
        }
        now_ = committed_;
        savepoints_.clear();
        xid_ = 0;
        modes_.clear();
        snapshot_use_count_ = 0;
        is_in_block_ = has_failed_ = has_recent_currval_ = false;
        return wants_commit && violates ? "23505" : "";
    }

    std::string select(std::string_view sql, std::string_view parameter, result& done)
    {
        if (sql.starts_with("EXECUTE")) {
            const auto prepared = statements.find(text_between(sql, " ", ' '));
            if (prepared == statements.end()) return "26000";
            sql = prepared->second.sql;
            sql.remove_prefix(sql.find("SELECT"));
        }
        if (sql == "SELECT 1/0") return "22012";
        if (auto rows = catalog_rows(sql, parameter, now_.has_temporary_table)) {
            done.rows = *std::move(rows);
        } else if (sql.contains("val('s'") || sql == "SELECT nextval('r')") {
            if (auto sqlstate = use_sequence(sql, done.rows); !sqlstate.empty()) return sqlstate;
        } else if (sql.ends_with(" FROM scratch")) {
            if (!now_.has_temporary_table) return "42P01";
            done.rows = {{read(sql)}};
        } else if (sql.contains("set_config('work_mem'") || sql.contains("set_config('app.")) {
            done.rows = {{set_config(sql)}};
        } else if (sql.contains("writes(") || sql.ends_with("writing_view")) {
            done.rows = {{""}};
            if (auto sqlstate = sql.ends_with("(0)") ? "" : insert(sql); !sqlstate.empty())
                return sqlstate;
        } else if (sql.contains(" FROM t") || sql.contains("secretly_sets(")) {
            now_.has_hidden_setting |= sql.contains("secretly_sets(");
            done.rows = {{read(sql)}};
        } else if (sql.contains("pg_advisory_")) {
            const bool had_lock = lock_count_ > 0;
            lock_count_ = std::max(lock_count_ + (sql.contains("unlock") ? -1 : 1), 0);
            done.rows = {{had_lock ? "t" : "f"}};
        } else if (auto answer = internal_rows(sql)) {
            done.rows = *std::move(answer);
        } else {
            return "0A000";
        }
        done.tag = sql.starts_with("SHOW") ? "SHOW" : fmt::format("SELECT {}", done.rows.size());
        return {};
    }

    std::string read(std::string_view sql)
    {
        auto rows =
            *server_ == role::standby ? data_->replayed_rows.value_or(data_->rows) : data_->rows;
        rows.insert_range(now_.new_rows);
        const bool has_state = now_.has_hidden_setting || now_.has_cursor || lock_count_ > 0 ||
                               now_.has_temporary_table || has_custom_setting_ || has_private_plan_;
        has_private_plan_ |= setting("TimeZone") != "default";
        auto text = text_between(sql, " ", ' ');
        if (has_state && is_of_other_client(sql)) text += " with foreign state";
        if (is_repeatable_read()) text += fmt::format(" after {}", snapshot_use_count_++);
        for (const auto* const name : setting_names) text += '|' + setting(name);
        return fmt::format("{}|{}", text, fmt::join(rows, ","));
    }

    /// Makes each call of set_config(), and returns the value of the last.
    std::string set_config(std::string_view sql)
    {
        std::string value;
        for (const auto part :
             sql | std::views::split(std::string_view{"set_config("}) | std::views::drop(1)) {
            const std::string_view arguments{part};
            value = text_between(arguments, ", '", '\'');
            change_state(fmt::format("SET {}{} = '{}'", arguments.contains("true)") ? "LOCAL " : "",
                                     text_between(arguments, "'", '\''),
                                     value.empty() ? "default" : value));
        }
        return value;
    }

    /// Answers pgtorii's own queries. Returns nullopt for one that the model does not know.
    std::optional<row_list> internal_rows(std::string_view sql)
    {
        const auto one = [](std::vector<std::string> values) {
            return row_list{std::move(values)};
        };
        if (sql == "SHOW ALL")
            return row_list{{"work_mem", setting("work_mem"), ""},
                            {"TimeZone", setting("TimeZone"), ""}};
        if (sql == "SHOW transaction_isolation" && is_repeatable_read())
            return one({"repeatable read"});
        if (sql.starts_with("SHOW") && sql.contains("isolation")) return one({"read committed"});
        if (sql == "SHOW server_version") return one({"15.0"});
        if (sql.starts_with("SHOW")) return one({setting(text_between(sql, " ", ' '))});
        if (sql.starts_with("SELECT pg_catalog.encode(")) return one({"1"});  // the start time
        // The statements of login_query. The role has no defaults.
        if (sql.starts_with("SELECT 'results'")) return one({"results", "read committed", ""});
        if (sql.starts_with("SELECT 'default'") || sql.starts_with("SELECT kind"))
            return one({"", "", ""});
        if (sql.starts_with("SELECT '")) return one({text_between(sql, "'", '\''), "10", ""});
        if (sql == primary_run::sql())
            return one({*server_ == role::promoted ? "1 2 10 0/FFFF 5 0 30 1 1"
                                                   : "1 1 10 0/0 5 0 20 0 1"});
        if (sql == commit_mark::sql)
            return one({xid_ == 0 ? "" : std::to_string(xid_), xid_ == 0 ? "" : "0/1"});
        if (sql.contains("txid_status("))
            return one({"fff" + data_->transactions.at(
                                    std::stoul(text_between(sql, "txid_status(", ')')) - 1)});
        if (sql.contains("pg_logical_emit_message(")) {
            assign_xid();
            return one({"0/2"});
        }
        if (sql.contains("'pgtorii.saved_")) {
            switch_time_zone(sql);
            return one({""});
        }
        if (sql.contains("'synchronous_commit'")) return one({"f"});
        if (sql.starts_with("SELECT 1")) return one({"1"});
        if (sql.starts_with("SELECT FROM pg_prepared_statement()")) return row_list{};
        if (sql.starts_with("WITH s AS")) return one({"t"});  // a script has at most one PREPARE
        if (sql.starts_with("SELECT pg_catalog.concat_ws(', '")) return one({state_report(sql)});
        if (sql.contains("('app.tenant', true) IS NOT NULL"))
            return one({has_custom_setting_ ? "t" : "f"});
        if (sql.contains("pg_show_all_settings()")) return one({changed_settings()});
        return std::nullopt;
    }

    std::string changed_settings() const
    {
        std::vector<std::string> list;
        for (const auto* const name : {"TimeZone", "work_mem"}) {
            if (setting(name) != "default")
                list.push_back(fmt::format("{}={}", name, setting(name)));
        }
        return fmt::to_string(fmt::join(list, "\2"));
    }

    /// Returns the result of the session state check.
    std::string state_report(std::string_view sql) const
    {
        const bool is_found = (lock_count_ > 0 && sql.contains("pg_locks")) ||
                              (now_.has_cursor && sql.contains("pg_cursor"));
        std::string found = is_found ? "advisory locks or a cursor" : "";
        if (now_.has_temporary_table && sql.contains("pg_my_temp_schema"))
            found = "temporary tables";
        if (!sql.contains("session_user")) return found + "\n\n";
        auto list = sql.contains("pg_show_all_settings") ? changed_settings() : "";
        if (sql.contains("'app.tenant'") && setting("app.tenant") != "default")
            list += (list.empty() ? "app.tenant=" : "\1app.tenant=") + setting("app.tenant");
        std::vector<std::string> names;
        for (const auto& [name, text] : statements) {
            if (text.sql.starts_with("PREPARE " + name + " ")) names.push_back(name);
        }
        return fmt::format("{}\nu\1u{}{}\n{}", found, list.empty() ? "" : "\1", list,
                           fmt::join(names, "\1"));
    }

    void change_state(std::string_view sql)
    {
        auto unquoted = lower_case(sql);
        std::erase(unquoted, '"');
        has_custom_setting_ |= unquoted.contains("app.tenant");
        for (const auto* const name : setting_names) {
            if (!unquoted.contains(lower_case(std::string_view{name}))) continue;
            now_.local_settings.erase(name);
            auto& changed = sql.starts_with("SET LOCAL") ? now_.local_settings : now_.settings;
            changed[name] = !sql.contains('\'') ? "default" : text_between(sql, "'", '\'');
        }
        if (sql == "RESET ALL" || sql == "DISCARD ALL") {
            now_.settings.clear();
            now_.local_settings.clear();
            now_.has_hidden_setting = false;
        }
        if (sql == "DISCARD ALL" || sql == "DEALLOCATE ALL") statements.clear();
        if (sql == "DISCARD ALL" || sql == "DISCARD SEQUENCES") currval_.reset();
        if (sql == "DISCARD ALL" || sql == "DISCARD PLANS") has_private_plan_ = false;
        if (sql != "DISCARD ALL") return;
        now_.has_temporary_table = false;
        lock_count_ = 0;
        close_cursor();
    }

    /// pgtorii prepares a statement again under the TimeZone of its Parse, and restores the
    /// current one afterwards.
    void switch_time_zone(std::string_view sql)
    {
        if (sql.contains("set_config('pgtorii.saved_")) {
            saved_time_zone_ = setting("TimeZone");
            return;
        }
        change_state(fmt::format("SET {}TimeZone = '{}'", sql.ends_with("true)") ? "LOCAL " : "",
                                 saved_time_zone_));
    }

    /// No rollback opens it again.
    void close_cursor()
    {
        now_.has_cursor = committed_.has_cursor = false;
        for (auto& each : savepoints_) each.second.has_cursor = false;
    }

    void assign_xid()
    {
        if (xid_ != 0) return;
        data_->transactions.emplace_back("in progress");
        xid_ = data_->transactions.size();
    }

    using savepoint = std::pair<std::string, state>;

    database* data_;
    const role* server_;
    std::vector<savepoint> savepoints_;
    state now_;
    state committed_;
    std::string saved_time_zone_;
    std::string modes_;  // the text of BEGIN
    std::optional<int> currval_;
    std::size_t xid_ = 0;
    int snapshot_use_count_ = 0;
    int lock_count_ = 0;
    bool is_in_block_ = false;
    bool has_failed_ = false;
    bool has_recent_currval_ = false;
    bool has_custom_setting_ = false;  // no reset makes the server forget its name
    bool has_private_plan_ = false;    // with a constant that depends on TimeZone
    bool has_unconfirmed_commit_ = false;
};

}  // namespace pgtorii::core::model
