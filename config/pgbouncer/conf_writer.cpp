#include "config/pgbouncer/conf_writer.hpp"

#include "config/load/written_value.hpp"
#include "config/text/lexer.hpp"
#include "config/text/text.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <tuple>

namespace pgtorii::config {
namespace {

struct found_parameter {
    const parameter* row = nullptr;
    std::size_t index = 0;
};

found_parameter find(std::string_view name)
{
    if (const auto* const row = find_plain(name)) return {row, 0};
    const auto digits = name.find_last_not_of("0123456789") + 1;
    std::size_t index = 0;
    std::from_chars(name.data() + digits, name.data() + name.size(), index);
    return {find_indexed(name.substr(0, digits)), index};
}

/// Returns true if parsing the line yields `value` again. A quote after a backslash cannot be
/// written.
bool round_trips(const std::string& written, std::string_view value)
{
    lexer input(written);
    input.next();
    input.next();
    return input.next().text == value && input.next().kind == token_kind::end;
}

}  // namespace

std::optional<problem> conf_writer::set(const std::string& name, const std::string& value,
                                        std::string comment)
{
    const auto [row, index] = find(name);
    if (row == nullptr || index > index_max(*row))
        return problem{fmt::format("parameter {} does not exist", name), {}};
    auto text = written_setting(name, value);
    if (!round_trips(text, value))
        return problem{
            fmt::format("the value of {} contains characters that cannot be written to pgpool.conf",
                        name),
            "Write it without a backslash."};
    if (auto error = assign(values_, *row, index, name, value)) return error;
    // If the value ends with a backslash, a quote in the comment could be read as its closing
    // quote.
    std::erase(comment, '\'');
    if (!comment.empty()) text += fmt::format("  # {}", printable(comment));
    const auto same = std::ranges::find_if(
        lines_, [&](const line& each) { return each.row == row && each.index == index; });
    if (same == lines_.end())
        lines_.push_back({row, index, std::move(text)});
    else
        same->text = std::move(text);
    return std::nullopt;
}

std::string conf_writer::text() const
{
    std::string output;
    for (const auto& part : sections()) output += text_of(part);
    return output;
}

std::string conf_writer::text_of(const section& part) const
{
    std::vector<const line*> section_lines;
    for (const auto& each : lines_) {
        if (each.row >= part.rows.data() && each.row < part.rows.data() + part.rows.size())
            section_lines.push_back(&each);
    }
    if (section_lines.empty()) return {};
    std::ranges::sort(section_lines, {},
                      [](const line* each) { return std::tuple{each->index, each->row}; });
    auto output = fmt::format("\n# {}\n", part.name);
    for (const auto* const each : section_lines) output += each->text + '\n';
    return output;
}

}  // namespace pgtorii::config
