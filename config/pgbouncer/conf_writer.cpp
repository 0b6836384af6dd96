#include "config/pgbouncer/conf_writer.hpp"

#include "config/load/written_value.hpp"
#include "config/text/lexer.hpp"
#include "config/text/text.hpp"

#include <fmt/format.h>

#include <charconv>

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
    lines_[{index, row}] = std::move(text);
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
    std::string output;
    for (const auto& row : part.rows) {
        for (const auto& [key, line] : lines_) {
            if (key.second == &row) output += line + '\n';
        }
    }
    return output.empty() ? output : fmt::format("\n# {}\n{}", part.name, output);
}

}  // namespace pgtorii::config
