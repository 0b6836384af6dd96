#include "ha/view/status_file.hpp"

#include "core/base/ascii.hpp"

#include <algorithm>
#include <array>
#include <cstring>
#include <optional>

namespace pgtorii::ha {
namespace {

constexpr std::size_t node_count_max = 128;
constexpr std::size_t binary_format_bytes = node_count_max * sizeof(std::int32_t);

bool begins_with(std::string_view line, std::string_view word)
{
    return equals_ignoring_case(line.substr(0, word.size()), word);
}

/// Returns nullopt if the line has no known status.
std::optional<remembered_status> status_of(std::string_view line)
{
    if (begins_with(line, "up") || begins_with(line, "unused")) return remembered_status::usable;
    if (begins_with(line, "down a")) return remembered_status::detached;
    if (begins_with(line, "down u")) return remembered_status::unreachable;
    if (begins_with(line, "down s")) return remembered_status::rejoining;
    if (begins_with(line, "down")) return remembered_status::down;
    return std::nullopt;
}

/// Parses Pgpool-II's binary format: 0 unused, 1 waiting, 2 up, 3 down. Returns nullopt for any
/// other format.
std::optional<status_file> read_binary_format(std::string_view bytes)
{
    if (bytes.size() < binary_format_bytes ||
        bytes.substr(0, binary_format_bytes).find('\0') == bytes.npos)
        return std::nullopt;
    std::array<std::int32_t, node_count_max> numbers;
    std::memcpy(numbers.data(), bytes.data(), binary_format_bytes);
    status_file read;
    for (const auto number : numbers) {
        if (number < 0 || number > 3) return std::nullopt;
        read.nodes.push_back(number == 3 ? remembered_status::down : remembered_status::usable);
        read.has_no_node_up = read.has_no_node_up && number != 1 && number != 2;
    }
    return read;
}

std::string_view line_of(const node_view& node)
{
    if (node.status == node_status::unused) return "unused\n";
    if (node.is_valid()) return "up\n";
    if (node.is_discovered) return "unused\n";  // another server may get its ID after a restart
    switch (node.why_down) {
    case down_reason::unreachable: return "down u\n";
    case down_reason::administrator: return "down a\n";
    case down_reason::remembered:
    case down_reason::foreign_system:
        return node.pg_role == node_role::standby ? "down s\n" : "down\n";
    default: return "down\n";
    }
}

}  // namespace

status_file read_status_file(std::string_view bytes)
{
    if (auto read = read_binary_format(bytes)) return std::move(*read);
    status_file read;
    while (!bytes.empty() && read.nodes.size() < node_count_max) {
        const auto end = std::min(bytes.find('\n'), bytes.size());
        const auto line = bytes.substr(0, end);
        bytes.remove_prefix(std::min(end + 1, bytes.size()));
        const auto status = status_of(line);
        read.nodes.push_back(status.value_or(remembered_status::usable));
        if (!status && read.unreadable_line == 0)
            read.unreadable_line = static_cast<int>(read.nodes.size());
        if (begins_with(line, "up")) read.has_no_node_up = false;
    }
    return read;
}

std::string status_file_text(const cluster_view& view)
{
    if (view.main_node() < 0) return {};
    std::string text;
    for (const auto& node : view.nodes) text += line_of(node);
    return text;
}

}  // namespace pgtorii::ha
