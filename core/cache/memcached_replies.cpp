#include "core/cache/memcached_replies.hpp"

#include <fmt/format.h>

#include <charconv>

namespace pgtorii::core {

namespace {

constexpr std::string_view line_end = "\r\n";

/// Parses `VALUE <name> <flags> <bytes>`, and returns the name and the size.
std::optional<std::pair<std::string_view, std::size_t>> parse_value_line(std::string_view line)
{
    if (!line.starts_with("VALUE ")) return std::nullopt;
    line.remove_prefix(6);
    const auto name_end = line.find(' ');
    const auto flags_end = line.find(' ', name_end + 1);
    if (name_end == std::string_view::npos || flags_end == std::string_view::npos)
        return std::nullopt;
    const auto number = line.substr(flags_end + 1);
    std::size_t bytes = 0;
    const auto [end, failure] =
        std::from_chars(number.data(), number.data() + number.size(), bytes);
    const bool is_valid = failure == std::errc{} && end == number.data() + number.size() &&
                          bytes <= memcached_response::value_bytes_max;
    if (!is_valid) return std::nullopt;
    return std::pair{line.substr(0, name_end), bytes};
}

}  // namespace

bool memcached_response::take(std::string& input)
{
    constexpr std::size_t line_bytes_max = 1024;
    std::size_t at = 0;
    bool is_complete = false;
    while (!is_complete && !is_broken_) {
        const std::string_view rest{input.data() + at, input.size() - at};
        const auto end = rest.substr(0, line_bytes_max).find(line_end);
        if (end == std::string_view::npos) {
            is_broken_ = rest.size() >= line_bytes_max;
            break;
        }
        const auto line = rest.substr(0, end);
        if (line == "END") {
            at += end + line_end.size();
            is_complete = true;
            continue;
        }
        const auto head = parse_value_line(line);
        is_broken_ = !head;
        if (!head) break;
        const auto& [name, bytes] = *head;
        const auto begin = end + line_end.size();
        if (rest.size() < begin + bytes + line_end.size()) break;
        is_broken_ = !rest.substr(begin + bytes).starts_with(line_end);
        if (is_broken_) break;
        found_.insert_or_assign(std::string{name}, std::string{rest.substr(begin, bytes)});
        at += begin + bytes + line_end.size();
    }
    input.erase(0, at);
    return is_complete;
}

std::string item_name(std::string_view generation, char kind, std::string_view rest)
{
    return fmt::format("pgtorii:{}:{}:{}", generation, kind, rest);
}

const std::string* value_of(const memcached_response::values& found, const std::string& name)
{
    const auto at = found.find(name);
    return at == found.end() ? nullptr : &at->second;
}

std::string set_command(std::string_view name, std::string_view value, long seconds)
{
    return fmt::format("set {} 0 {} {} noreply\r\n{}\r\n", name, seconds, value.size(), value);
}

std::string add_command(std::string_view name, std::string_view value)
{
    return fmt::format("add {} 0 0 {} noreply\r\n{}\r\n", name, value.size(), value);
}

std::string append_command(std::string_view name, std::string_view value)
{
    return fmt::format("append {} 0 0 {} noreply\r\n{}\r\n", name, value.size(), value);
}

std::string count_command(std::string_view name, bool increments, std::uint64_t by)
{
    return fmt::format("{} {} {} noreply\r\n", increments ? "incr" : "decr", name, by);
}

}  // namespace pgtorii::core
