#pragma once

#include "protocol/writer.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <ranges>
#include <string>
#include <string_view>
#include <vector>

// What a scripted client sends.

namespace pgtorii::core::model {

/// The statements of one request.
using request = std::vector<std::string>;
/// Requests that are sent without waiting. An empty round is a pause of two seconds.
using round = std::vector<request>;

struct script {
    std::string name;
    std::string parameters;  ///< For pgpool.conf.
    std::vector<round> rounds;
    /// The standby replays only in a pause or, with causal reads, while everything waits.
    bool has_lag = false;
    /// A read cannot be retried once the client has a reply to its request.
    bool may_lose_reads = false;
    /// Another client has used the connections before.
    bool has_predecessor = false;
};

/// Returns true if a request has several statements.
inline bool has_batch(const script& played)
{
    return std::ranges::any_of(played.rounds | std::views::join,
                               [](const request& each) { return each.size() > 1; });
}

inline std::string insert(int value)
{
    return fmt::format("INSERT INTO t VALUES ({})", value);
}

inline std::string select(int value)
{
    return fmt::format("SELECT {} FROM t", value);
}

inline std::string setval(int value)
{
    return fmt::format("SELECT setval('s', {})", value);
}

inline const std::string currval = "SELECT currval('s')";
inline const std::string begin_snapshot = "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY";

/// pgtorii defers BEGIN, and then SET LOCAL, only after some transactions of this kind.
inline std::vector<round> reading_transactions(int count)
{
    std::vector<round> rounds;
    for (; count > 0; --count)
        rounds.append_range(std::array{round{request{"BEGIN"}}, round{request{select(1)}},
                                       round{request{"COMMIT"}}});
    return rounds;
}

enum class framing : std::uint8_t {
    simple,
    unnamed,
    prepared,        ///< Each statement is prepared once, under its text.
    reused_unnamed,  ///< Likewise, but the last INSERT is the unnamed statement.
    flushed,        ///< Unnamed, with a Flush after each statement, so that requests have segments.
    without_sync,   ///< The last statement of a request is a Query, and the others are unnamed.
    named_portals,  ///< Unnamed, with a portal for each statement, and a row limit.
    one_row,        ///< Unnamed, and each third request has a row limit of one.
    count,
};

/// Encodes the requests of one session. In the extended protocol, a constant such as 5::int4
/// becomes a parameter with a declared type.
class request_encoder {
public:
    explicit request_encoder(framing form = framing::simple) : form_(form) {}

    bool ends_with_query() const { return form_ == framing::simple || omits_sync(); }
    bool omits_sync() const { return form_ == framing::without_sync; }

    /// Returns the request that prepares the statements of a script, or nothing.
    protocol::message_buffer prepare(const script& played)
    {
        protocol::message_buffer out;
        uses_cursors_ =
            std::ranges::contains(played.rounds | std::views::join | std::views::join, "CLOSE c");
        if (form_ != framing::prepared && form_ != framing::reused_unnamed) return out;
        std::string last_insert;
        for (const auto& each : played.rounds) {
            for (const auto& sql : each | std::views::join) {
                names_[sql] = sql;
                if (sql.starts_with("INSERT")) last_insert = sql;
            }
        }
        if (form_ == framing::reused_unnamed && !last_insert.empty()) names_[last_insert] = "";
        for (const auto& [sql, name] : names_) parse(name, sql, out).describe_statement(name);
        return out.sync();
    }

    /// Returns true if the request suspends its portals after their first row.
    bool encode(const request& statements, protocol::message_buffer& out)
    {
        const bool suspends = form_ == framing::one_row && ++request_count_ % 3 == 0;
        std::string text;
        for (const auto& sql : statements) {
            if (form_ == framing::simple || (omits_sync() && &sql == &statements.back())) {
                text += (text.empty() ? "" : "; ") + sql;
                continue;
            }
            if (names_.empty()) parse("", sql, out);
            std::vector<std::optional<std::string_view>> parameters;
            if (const auto cast = sql.find("::int"); cast != std::string::npos)
                parameters.emplace_back(std::string_view{sql}.substr(cast - 1, 1));
            const bool is_named = form_ == framing::named_portals;
            const auto portal = is_named ? fmt::format("portal{}", ++portal_count_) : "";
            out.bind(portal, names_.empty() ? "" : names_.at(sql), parameters);
            out.describe_portal(portal).execute(portal, is_named ? 10 : suspends ? 1 : 0);
            if (is_named && (portal_count_ % 3 != 0 || uses_cursors_)) out.close_portal(portal);
            if (form_ == framing::flushed) out.flush();
        }
        text.empty() ? out.sync() : out.query(text);
        return suspends;
    }

private:
    static protocol::message_buffer& parse(const std::string& name, std::string sql,
                                           protocol::message_buffer& out)
    {
        const auto cast = sql.find("::int");
        if (cast == std::string::npos) return out.parse(name, sql);
        const std::uint32_t type = sql.contains("::int4") ? 23 : 20;
        return out.parse(name, sql.replace(cast - 1, std::string_view{"5::int4"}.size(), "$1"),
                         {&type, 1});
    }

    framing form_;
    std::map<std::string, std::string> names_;  // of the prepared statements, by their texts
    int request_count_ = 0;
    int portal_count_ = 0;
    // While a standby has a portal, the error for a missing cursor is 40001, so none stays open.
    bool uses_cursors_ = false;
};

}  // namespace pgtorii::core::model
