#include "admin/route/route_input.hpp"

#include "config/text/text.hpp"
#include "core/base/ascii.hpp"

#include <algorithm>
#include <array>
#include <utility>

namespace pgtorii::admin::route {

namespace {

constexpr std::size_t block_bytes = 64 * 1024;

constexpr std::array<std::pair<std::string_view, input_format>, 3> formats{
    {{"sql", input_format::sql},
     {"csvlog", input_format::csvlog},
     {"jsonlog", input_format::jsonlog}}};

/// Whether a text has the shape of `pattern`, where 0 stands for any digit, at its start.
bool begins_like(std::string_view text, std::string_view pattern)
{
    if (text.size() < pattern.size()) return false;
    return std::equal(pattern.begin(), pattern.end(), text.begin(), [](char wanted, char found) {
        return wanted == '0' ? is_digit(found) : wanted == found;
    });
}

constexpr std::string_view jsonlog_start = "{\"timestamp\"";

/// A time stamp, and a comma behind its fraction and time zone.
bool begins_csvlog_record(std::string_view text)
{
    constexpr std::size_t time_bytes_max = 33;
    if (text.starts_with('"')) text.remove_prefix(1);
    const auto field = text.substr(0, text.find_first_of(",\n"));
    return begins_like(text, "0000-00-00 00:00:00") && field.size() <= time_bytes_max &&
           text.substr(field.size()).starts_with(',');
}

/// Eight hexadecimal digits and a point: the start of a session id.
bool has_session_column(std::string_view line)
{
    return std::ranges::any_of(config::split_list(line, ','), [](std::string_view field) {
        if (field.starts_with('"')) field.remove_prefix(1);
        return field.size() > 9 && field[8] == '.' &&
               field.find_first_not_of("0123456789abcdef") == 8;
    });
}

/// Log shippers sort the keys, or add their own.
bool is_jsonlog_record(std::string_view line)
{
    return line.contains("\"session_id\":") &&
           (line.starts_with(jsonlog_start) ||
            (line.starts_with('{') && line.contains("\"error_severity\":")));
}

/// Returns the name of the format if the input is compressed, or an empty string.
std::string_view compression_of(std::string_view head)
{
    using namespace std::string_view_literals;
    constexpr std::array<std::pair<std::string_view, std::string_view>, 6> signatures{
        {{"\x1F\x8B", "gzip"},
         {"BZh", "bzip2"},
         {"\xFD\x37zXZ\0"sv, "xz"},
         {"\x28\xB5\x2F\xFD", "zstd"},
         {"\x04\x22\x4D\x18", "lz4"},
         {"PK\x03\x04", "zip"}}};
    for (const auto& [signature, name] : signatures) {
        if (head.starts_with(signature)) return name;
    }
    return {};
}

/// log_destination = stderr, whose lines can't be told apart by session.
bool is_plain_log(std::string_view head)
{
    const auto line = head.substr(0, head.find('\n'));
    return std::ranges::any_of(std::array{"LOG:  ", "ERROR:  ", "FATAL:  ", "STATEMENT:  "},
                               [line](const char* word) { return line.contains(word); });
}

}  // namespace

std::string_view name_of(input_format format)
{
    for (const auto& [name, each] : formats) {
        if (each == format) return name;
    }
    return "";
}

std::optional<input_format> format_named(std::string_view name)
{
    for (const auto& [each, format] : formats) {
        if (each == name) return format;
    }
    return std::nullopt;
}

bool window::read_more()
{
    if (is_at_end_ || is_full()) return false;
    buffer_.erase(0, std::exchange(start_, 0));
    const auto held = buffer_.size();
    // Twice as much each time: what is looked at again from its start costs a constant factor.
    const auto wanted = std::min(std::max(block_bytes, held), bytes_max_ - held);
    buffer_.resize(held + wanted);
    input_.read(buffer_.data() + held, static_cast<std::streamsize>(wanted));
    const auto got = static_cast<std::size_t>(input_.gcount());
    buffer_.resize(held + got);
    is_at_end_ = got < wanted;
    return got > 0;
}

void window::consume(std::size_t count)
{
    const auto taken = bytes().substr(0, count);
    line_ += static_cast<std::size_t>(std::ranges::count(taken, '\n'));
    start_ += taken.size();
}

void window::skip_line()
{
    for (;;) {
        const auto held = bytes();
        const auto end = held.find('\n');
        if (end != std::string_view::npos) {
            consume(end + 1);
            return;
        }
        consume(held.size());
        if (!read_more()) return;
    }
}

void count_unreadable(input_counts& counts, std::size_t line)
{
    if (counts.unreadable++ == 0) counts.first_unreadable = line;
}

input_format recognise(std::string_view head)
{
    if (is_csvlog_title(head) || begins_csvlog_record(head)) return input_format::csvlog;
    if (head.starts_with(jsonlog_start)) return input_format::jsonlog;
    // A log that was cut begins inside a record. A script may quote a line of one, but rarely the
    // session id.
    for (const auto line : config::split_list(head, '\n')) {
        if (is_jsonlog_record(line)) return input_format::jsonlog;
        if (begins_csvlog_record(line) && has_session_column(line)) return input_format::csvlog;
    }
    return input_format::sql;
}

bool is_csvlog_title(std::string_view text)
{
    return text.starts_with("log_time,") || text.starts_with("\"log_time\",");
}

input_format read_input(std::istream& input, std::optional<input_format> format,
                        const limits& bounds, const sink& take, input_counts& counts)
{
    window held{input, std::max(bounds.record_bytes_max, bounds.text_bytes_max)};
    held.read_more();
    counts.compression = compression_of(held.bytes());
    if (!counts.compression.empty()) return input_format::sql;
    constexpr std::string_view byte_order_mark = "\xEF\xBB\xBF";
    if (held.bytes().starts_with(byte_order_mark)) held.consume(byte_order_mark.size());
    const auto kind = format ? *format : recognise(held.bytes());
    if (!format && kind == input_format::sql && is_plain_log(held.bytes())) {
        counts.has_plain_log = true;
        return kind;
    }
    switch (kind) {
    case input_format::sql: read_sql(held, bounds, take, counts); break;
    case input_format::csvlog: read_csvlog(held, bounds, take, counts); break;
    case input_format::jsonlog: read_jsonlog(held, bounds, take, counts); break;
    }
    counts.is_broken_off = counts.is_broken_off || held.is_broken();
    return kind;
}

}  // namespace pgtorii::admin::route
