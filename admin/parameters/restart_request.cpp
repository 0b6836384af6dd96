#include "admin/parameters/restart_request.hpp"

#include "config/text/text.hpp"
#include "core/base/sql_text.hpp"

#include <fmt/format.h>

namespace pgtorii::admin::parameters {
namespace {

/// Decodes a field in COPY's text format.
std::string without_copy_escapes(std::string_view field)
{
    constexpr std::string_view letters = "bfnrtv";
    constexpr std::string_view controls = "\b\f\n\r\t\v";
    std::string text;
    for (std::size_t i = 0; i < field.size(); ++i) {
        const bool is_escape = field[i] == '\\' && i + 1 < field.size();
        const auto control = is_escape ? letters.find(field[++i]) : letters.npos;
        text += control == letters.npos ? field[i] : controls[control];
    }
    return text;
}

}  // namespace

std::string undo_query(const change_map& undo)
{
    std::string query = "SELECT '', '', '' WHERE false";
    // The last column keeps the end of a value apart from the end of the line.
    for (const auto& [name, value] : undo)
        query += fmt::format(" UNION ALL SELECT {}, {}, '.'", quote_literal(name),
                             value ? quote_literal(*value) : "NULL");
    return query;
}

change_map parse_undo_file(std::string_view text)
{
    change_map undo;
    for (auto line : config::split_list(text, '\n')) {
        if (!line.ends_with("\t.")) continue;
        line.remove_suffix(2);
        const auto tab = line.find('\t');
        if (tab == line.npos || !is_parameter_name(line.substr(0, tab))) continue;
        const auto value = line.substr(tab + 1);
        undo[std::string{line.substr(0, tab)}] =
            value == "\\N" ? std::nullopt : std::optional{without_copy_escapes(value)};
    }
    return undo;
}

}  // namespace pgtorii::admin::parameters
