#include "ha/discovery/server_list_query.hpp"

#include "config/text/text.hpp"
#include "ha/view/cluster_view.hpp"
#include "ha/view/number_text.hpp"
#include "protocol/byte_reader.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cmath>

namespace pgtorii::ha {
namespace {

constexpr std::array<std::string_view, 4> server_list_columns{"host", "name", "port", "lag"};

/// Reads milliseconds. A null is an unknown lag, which exceeds any limit.
std::optional<std::chrono::microseconds> listed_lag_from(const reply_column& value)
{
    if (value.is_null) return node_view::delay_of_lost;
    const auto number = fraction_from(value.text);
    if (!number || std::isnan(*number)) return std::nullopt;
    const std::chrono::duration<double, std::milli> lag{*number};
    if (*number < 0 || lag >= node_view::delay_of_lost) return node_view::delay_of_lost;
    return std::chrono::duration_cast<std::chrono::microseconds>(lag);
}

/// Returns false if the value does not suit the column.
bool set_listed_column(listed_server& server, std::string_view column, const reply_column& value)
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

}  // namespace

void server_list_query::ask(std::string_view sql, int default_port)
{
    default_port_ = default_port;
    answer_ = {.failure = "the query returns no result set"};
    begin_question().query(sql);
}

void server_list_query::on_answer_message(char type, std::span<const std::byte> body)
{
    if (type == 'T') on_description(body);
    if (type != 'I') server_talk::on_answer_message(type, body);
}

void server_list_query::on_description(std::span<const std::byte> body)
{
    constexpr std::size_t attribute_bytes = 18;  // the RowDescription fields after each column name
    answer_ = {};
    columns_.clear();
    protocol::byte_reader reader(body);
    for (auto left = reader.uint16(); left > 0; --left) {
        const auto& name = columns_.emplace_back(reader.string());
        static_cast<void>(reader.take(attribute_bytes));
        if (std::ranges::count(server_list_columns, name) == std::ranges::count(columns_, name))
            continue;
        answer_.failure = fmt::format(
            "the query has an unexpected column {}; the columns are host, name, port and lag",
            config::in_quotes(name));
        return;
    }
    if (std::ranges::count(columns_, "host") == 0)
        answer_.failure = "the query has no column \"host\"";
}

error_code server_list_query::on_row(std::span<const std::byte> body)
{
    // Stop storing rows past the limit: one extra row is enough to get the list rejected.
    if (!answer_.failure.empty() || answer_.servers.size() > config::backend_index_max + 1)
        return {};
    std::array<reply_column, server_list_columns.size()> row;
    if (const auto failure = read_columns(body, row)) return failure;
    auto& server = answer_.servers.emplace_back();
    server.port = default_port_;
    for (std::size_t i = 0; i < columns_.size(); ++i) {
        if (!set_listed_column(server, columns_[i], row[i]))
            answer_.failure =
                fmt::format("invalid number {} in column \"{}\"",
                            config::in_quotes(row[i].text.substr(0, 40)), columns_[i]);
    }
    return {};
}

}  // namespace pgtorii::ha
