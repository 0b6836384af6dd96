#include "ha/discovery/server_list_query.hpp"

#include "config/text/text.hpp"
#include "ha/view/cluster_view.hpp"
#include "ha/view/number_text.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cmath>

namespace pgtorii::ha {
namespace {

constexpr std::array<std::string_view, 4> server_list_columns{"host", "name", "port", "lag"};

/// Reads milliseconds. A null is an unknown lag, which exceeds any limit.
std::optional<std::chrono::microseconds> listed_lag_from(const sql_value& value)
{
    if (value.is_null) return node_view::delay_of_lost;
    const auto number = fraction_from(value.text);
    if (!number || std::isnan(*number)) return std::nullopt;
    const std::chrono::duration<double, std::milli> lag{*number};
    if (*number < 0 || lag >= node_view::delay_of_lost) return node_view::delay_of_lost;
    return std::chrono::duration_cast<std::chrono::microseconds>(lag);
}

/// Returns false if the value does not suit the column.
bool set_listed_column(listed_server& server, std::string_view column, const sql_value& value)
{
    if (column == "lag") {
        server.lag = listed_lag_from(value);
        return server.lag.has_value();
    }
    if (column == "port") {
        if (!value.is_null) server.port = number_from<int>(value.text, 10).value_or(0);
        return server.port != 0;
    }
    (column == "host" ? server.host : server.name) = value.text;
    return true;
}

/// Returns the reason why these are not the columns of a server list, or an empty string.
std::string check_listed_columns(std::span<const std::string> columns)
{
    for (std::size_t i = 0; i < columns.size(); ++i) {
        if (!std::ranges::contains(server_list_columns, columns[i]) ||
            std::ranges::contains(columns.first(i), columns[i]))
            return fmt::format(
                "the query has an unexpected column {}; the columns are host, name, port and lag",
                config::in_quotes(columns[i]));
    }
    return std::ranges::contains(columns, "host") ? "" : "the query has no column \"host\"";
}

}  // namespace

discovery_answer read_server_list(const sql_reply& reply, int default_port)
{
    if (reply.results.empty()) return {.failure = "the query returns no result set"};
    const auto& columns = reply.results.back().columns;
    discovery_answer answer{.failure = check_listed_columns(columns)};
    // One row past the limit is enough to get the list rejected.
    for (const auto& row : reply.rows() | std::views::take(config::backend_index_max + 2)) {
        if (!answer.failure.empty()) break;
        auto& server = answer.servers.emplace_back();
        server.port = default_port;
        for (std::size_t i = 0; i < columns.size(); ++i) {
            if (!set_listed_column(server, columns[i], row[i]))
                answer.failure =
                    fmt::format("invalid number {} in column \"{}\"",
                                config::in_quotes(row[i].text.substr(0, 40)), columns[i]);
        }
    }
    return answer;
}

}  // namespace pgtorii::ha
