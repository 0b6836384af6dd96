#include "config/parameters/parameter_text.hpp"

#include <fmt/format.h>

namespace pgtorii::config {
namespace {

std::string_view text_of(context when)
{
    switch (when) {
    case context::restart: return "A change needs a restart.";
    case context::reload: return "A change takes effect at reload.";
    case context::session:
        return "A change takes effect at reload; PGPOOL SET changes it in a session.";
    }
    return "";
}

std::string_view text_of(rights who)
{
    switch (who) {
    case rights::raised_by_users: return " Only an administrator's session may log less.";
    case rights::set_by_administrators: return " Only administrators may set it.";
    case rights::seen_by_administrators: return " Only administrators see its value.";
    case rights::open:
    case rights::password: break;
    }
    return "";
}

std::string limits_of(const parameter& row)
{
    if (row.kind == kind::word || !row.words.empty()) {
        std::string list;
        for (const auto& each : row.words) {
            if (!each.is_alias && !each.is_refused)
                list += fmt::format("{}{}", list.empty() ? "" : ", ", each.text);
        }
        return fmt::format(" Values: {}.", list);
    }
    if (row.kind != kind::integer && row.kind != kind::real) return {};
    const auto bound = [&](std::int64_t number) {
        return row.is_octal ? fmt::format("{:#o}", number) : std::to_string(number);
    };
    std::string text =
        row.maximum == int_max || row.maximum == int64_max
            ? fmt::format(" Minimum: {}", bound(row.minimum))
            : fmt::format(" Range: {} to {}", bound(row.minimum), bound(row.maximum));
    if (row.unit != unit::none)
        text += fmt::format(", in {}{}", plural_of(row.unit),
                            row.takes_suffix ? "" : " (written without a unit)");
    return text + ".";
}

}  // namespace

std::string explained(const parameter& row)
{
    const auto when = row.change_text.empty() ? text_of(row.context) : row.change_text;
    return fmt::format("{}{} {}{}{}", row.meaning, limits_of(row), when, text_of(row.rights),
                       row.is_ours ? " Not in Pgpool-II." : "");
}

std::string written_default(const parameter& row)
{
    // A value for one node overrides the parameter without an index, even if both are the default.
    if (row.slots != slots::none && find_plain(row.name) != nullptr) return {};
    if (parse_value(row, indexed_name(row, 0), row.default_text).has_error()) return {};
    if (row.kind != kind::text && row.kind != kind::text_list) return std::string(row.default_text);
    std::string text = "'";
    for (const char c : row.default_text) text += c == '\'' ? std::string("''") : std::string(1, c);
    return text + "'";
}

}  // namespace pgtorii::config
