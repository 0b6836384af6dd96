#pragma once

#include "config/parameters/parameter.hpp"
#include "config/parameters/settings.hpp"

#include <string>
#include <string_view>
#include <variant>
#include <vector>

namespace pgtorii::config {

struct show_row {
    std::string item;
    std::string value;
    std::string description;
};

struct show_error {
    std::string message;
    std::string detail;  ///< May be empty.
};

/// Answer to PGPOOL SHOW: one value (a column with the parameter's name), rows (columns item, value
/// and description), or an error.
using show_answer = std::variant<std::string, std::vector<show_row>, show_error>;

/// Returns true if `asker` gets stars instead of this value. The default of a command is no secret.
bool is_hidden(const parameter& row, std::string_view text, privilege asker);

/// The value of a parameter as SHOW prints it for `asker`.
std::string shown_value(const settings& values, const parameter& row, std::size_t index,
                        privilege asker);

/// Answers PGPOOL SHOW `name`; the name is folded already. Texts are Pgpool-II's, but for the
/// descriptions.
show_answer show(const settings& values, std::string_view name, privilege asker = privilege::user);

/// PGPOOL SHOW ALL: the groups backend, watchdog, heartbeat and health_check, then the other
/// parameters, the longest names first.
std::vector<show_row> show_all(const settings& values, privilege asker = privilege::user);

}  // namespace pgtorii::config
