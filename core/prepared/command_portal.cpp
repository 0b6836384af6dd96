#include "core/prepared/command_portal.hpp"

#include "core/base/always_assert.hpp"
#include "protocol/byte_reader.hpp"
#include "protocol/message.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <string_view>
#include <utility>

namespace pgtorii::core {

namespace {

constexpr std::uint32_t bigint_type_oid = 20;
constexpr std::uint32_t numeric_type_oid = 1700;

void append_big_endian(std::string& out, std::int64_t value, int bytes)
{
    while (bytes-- > 0) out.push_back(static_cast<char>(value >> (8 * bytes)));
}

std::int64_t decimal_value(std::string_view digits)
{
    std::int64_t value = 0;
    std::from_chars(digits.data(), digits.data() + digits.size(), value);
    return value;
}

/// Converts a number such as -12.50. Source: PostgreSQL, numeric_send() in numeric.c.
std::string binary_numeric(std::string_view text)
{
    constexpr std::size_t width = 4;  // decimal digits in one base-10000 digit
    const bool is_negative = text.starts_with('-');
    if (is_negative) text.remove_prefix(1);
    const auto whole = text.substr(0, text.find('.'));
    const auto fraction = text.substr(std::min(whole.size() + 1, text.size()));
    const auto padding = [](std::string_view part) {
        return (width - part.size() % width) % width;
    };
    auto padded = std::string(padding(whole), '0').append(whole);
    auto weight = static_cast<int>(padded.size() / width) - 1;
    std::string_view digits = padded.append(fraction).append(padding(fraction), '0');
    for (; digits.starts_with("0000"); --weight) digits.remove_prefix(width);
    while (digits.ends_with("0000")) digits.remove_suffix(width);

    std::string out;
    append_big_endian(out, static_cast<int>(digits.size() / width), 2);
    append_big_endian(out, digits.empty() ? 0 : weight, 2);
    append_big_endian(out, is_negative && !digits.empty() ? 0x4000 : 0, 2);
    append_big_endian(out, std::ssize(fraction), 2);
    for (; !digits.empty(); digits.remove_prefix(width))
        append_big_endian(out, decimal_value(digits.substr(0, width)), 2);
    return out;
}

std::string binary_column_value(std::uint32_t type, std::string_view text)
{
    if (type == numeric_type_oid) return binary_numeric(text);
    if (type != bigint_type_oid) return std::string{text};
    std::string out;
    append_big_endian(out, decimal_value(text), 8);
    return out;
}

}  // namespace

command_portal::command_portal(std::span<const std::byte> replies)
{
    const auto first = protocol::whole_message(replies);
    if (!first || first->type != 'T') return;
    protocol::byte_reader reader{first->whole.subspan(protocol::frame_header::size)};
    columns_.resize(reader.uint16());
    for (auto& each : columns_) {
        each.name = reader.string();
        reader.take(6);  // table and column number
        each.type = reader.uint32();
        reader.take(8);  // size, type modifier and format
    }
}

std::optional<protocol::pg_error>
command_portal::set_formats(std::span<const std::uint16_t> formats)
{
    if (formats.empty() || columns_.empty()) return std::nullopt;
    if (formats.size() > 1 && formats.size() != columns_.size()) {
        return protocol::pg_error{
            .sqlstate = "08P01",
            .message = fmt::format("bind message has {} result formats but query has {} columns",
                                   formats.size(), columns_.size())};
    }
    if (const auto code = std::ranges::max(formats); code > 1) {
        return protocol::pg_error{.sqlstate = "22023",
                                  .message = fmt::format("unsupported format code: {}", code)};
    }
    for (std::size_t i = 0; i < columns_.size(); ++i)
        columns_[i].is_binary = formats[i % formats.size()] == 1;
    return std::nullopt;
}

void command_portal::describe(protocol::message_buffer& out) const
{
    std::string body;
    if (returns_rows()) append_big_endian(body, std::ssize(columns_), 2);
    for (const auto& each : columns_) {
        body.append(each.name).push_back('\0');
        append_big_endian(body, 0, 6);  // no table
        append_big_endian(body, each.type, 4);
        append_big_endian(body, each.type == bigint_type_oid ? 8 : -1, 2);
        append_big_endian(body, -1, 4);  // no type modifier
        append_big_endian(body, each.is_binary ? 1 : 0, 2);
    }
    out.head(returns_rows() ? 'T' : 'n',
             static_cast<std::uint32_t>(sizeof(std::uint32_t) + body.size()));
    out.raw(protocol::as_byte_span(body));
}

void command_portal::set_result(std::vector<std::byte> replies)
{
    always_assert(!has_run_);
    replies_ = std::move(replies);
    has_run_ = true;
}

void command_portal::fetch(std::uint32_t row_count_max, protocol::message_buffer& out)
{
    always_assert(has_run_);
    std::uint32_t count = 0;
    while (const auto next = protocol::whole_message(std::span{replies_}.subspan(fetched_bytes_))) {
        const auto body = next->whole.subspan(protocol::frame_header::size);
        if (next->type == 'C') {
            // As in PostgreSQL, the tag counts the rows of this Execute, and a later one gets none.
            if (protocol::as_text(body).starts_with("SELECT"))
                out.command_complete(fmt::format("SELECT {}", count));
            else
                out.raw(next->whole);
            replies_ = std::vector(next->whole.begin(), next->whole.end());
            fetched_bytes_ = 0;
            return;
        }
        fetched_bytes_ += next->whole.size();
        if (next->type == 'N') out.raw(next->whole);
        if (next->type != 'D') continue;
        append_row(body, out);
        if (++count == row_count_max) {
            out.head('s', sizeof(std::uint32_t));  // PortalSuspended
            return;
        }
    }
}

void command_portal::append_row(std::span<const std::byte> body,
                                protocol::message_buffer& out) const
{
    protocol::byte_reader reader{body};
    reader.uint16();
    std::vector<std::string> values;
    for (const auto& each : columns_) {
        const auto text = protocol::as_text(reader.take(reader.uint32()));
        values.push_back(each.is_binary ? binary_column_value(each.type, text) : std::string{text});
    }
    out.data_row(std::span<const std::string>{values});
}

}  // namespace pgtorii::core
