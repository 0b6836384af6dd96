#pragma once

#include "core/base/result.hpp"

#include <cstddef>
#include <optional>
#include <ranges>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::ha {

/// A value in text format. It refers to its row.
struct sql_value {
    bool is_null = true;
    std::string_view text;
};

/// A row of a result. It is overwritten when it is destroyed, because it may hold a password.
class sql_row {
public:
    /// Parses the body of a DataRow. Error: errc::reply_malformed.
    static result<sql_row> parse(std::span<const std::byte> body);

    sql_row() = default;
    sql_row(sql_row&&) = default;
    sql_row& operator=(sql_row&&) = delete;
    ~sql_row();

    std::size_t size() const { return values_.size(); }
    /// A column that the row lacks is null.
    sql_value operator[](std::size_t column) const
    {
        return column < values_.size() ? values_[column] : sql_value{};
    }

private:
    std::vector<std::byte> body_;
    std::vector<sql_value> values_;
};

/// The rows of one statement.
struct sql_result {
    std::vector<std::string> columns;  ///< The names; only a simple query has them.
    std::vector<sql_row> rows;
};

struct sql_error {
    std::string sqlstate;
    std::string message;
    bool is_fatal = false;
    bool is_server_fault = false;  ///< See ha::is_server_fault().
};

/// What a server has sent for one request, up to its ReadyForQuery.
struct sql_reply {
    /// Also those that have preceded an error, or the loss of the connection.
    std::vector<sql_result> results;
    std::optional<sql_error> error;
    bool is_complete = false;

    bool has_succeeded() const { return is_complete && !error; }
    /// Returns the rows of the last result, or none unless the request has succeeded.
    std::span<const sql_row> rows() const;
    /// Returns the last row of any result. It has no columns if there is none, or unless the
    /// request has succeeded.
    const sql_row& last_row() const;
    /// Returns the rows of all results, whatever has followed them.
    auto received_rows() const
    {
        return results | std::views::transform(&sql_result::rows) | std::views::join;
    }
};

}  // namespace pgtorii::ha
