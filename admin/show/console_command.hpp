#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace pgtorii::admin {

/// A command of the console: a keyword and at most one argument, or SET with a name and a value.
struct console_command {
    std::string keyword;     ///< In lower case.
    std::string argument{};  ///< Without quotes. As in PgBouncer, it is never case-folded.
    std::string value{};
};

/// Returns nullopt for a text of any other form.
std::optional<console_command> parse_console_command(std::string_view text);

}  // namespace pgtorii::admin
