#include "core/settings/date_style.hpp"

#include "core/base/ascii.hpp"
#include "core/base/sql_text.hpp"

#include <algorithm>
#include <initializer_list>

namespace pgtorii::core {

namespace {

/// The parts of DateStyle that a SET names. The others are empty.
struct date_style {
    std::string output;
    std::string order;
    bool names_default = false;  // the other parts are reset, not kept
};

/// Follows check_datestyle() of PostgreSQL, for a value that a server has accepted.
date_style read_date_style(std::string_view value)
{
    date_style style;
    bool implies_dmy = false;
    for (const auto& word : split_identifiers(lower_case(value))) {
        const auto is_any_of = [&word](std::initializer_list<std::string_view> names) {
            return std::ranges::contains(names, word);
        };
        if (is_any_of({"iso", "sql", "german"}) || word.starts_with("postgres")) {
            style.output = word.starts_with("postgres") ? "postgres" : word;
            implies_dmy = word == "german";
        } else if (word == "dmy" || word.starts_with("euro")) {
            style.order = "dmy";
        } else if (is_any_of({"mdy", "us"}) || word.starts_with("noneuro")) {
            style.order = "mdy";
        } else if (word == "ymd") {
            style.order = word;
        } else if (word == "default") {
            style.names_default = true;
            implies_dmy = false;
        }
    }
    if (implies_dmy && style.order.empty()) style.order = "dmy";
    return style;
}

}  // namespace

std::string complete_date_style(std::string_view value, std::string_view previous, bool is_local)
{
    auto style = read_date_style(value);
    if (!style.names_default && !previous.empty()) {
        previous.remove_suffix(1);
        const auto kept = read_date_style(previous.substr(previous.find('\'') + 1));
        if (style.output.empty()) style.output = kept.output;
        if (style.order.empty()) style.order = kept.order;
    }
    // "default" fills in the parts that no word before it has named.
    auto list = style.output.empty() ? style.order : style.output;
    if (!list.empty()) list += ", ";
    list += style.output.empty() || style.order.empty() ? "default" : style.order;
    return std::string{is_local ? "SET LOCAL" : "SET"} + " DateStyle TO '" + list + "'";
}

}  // namespace pgtorii::core
