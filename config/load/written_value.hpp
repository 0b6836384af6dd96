#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace pgtorii::config {

/// Formats `name = value` for a configuration file. Strings are always quoted, and other values
/// only if necessary.
std::string written_setting(std::string_view name, std::string_view value);

/// Guesses the intended value of a syntactically invalid one ("9999;", "0,5", "\"x\"", "2 min").
/// Returns nullopt if no reading is valid for the parameter, or if the text is ambiguous.
std::optional<std::string> intended_value(std::string_view name, std::string_view text);

/// Returns true if Pgpool-II reads `text`, which has no single quotes, as the intended `value`.
/// This holds for a lone asterisk, a number followed by a space and the parameter's own unit ("30
/// s"), and "on" in double quotes.
bool is_read_as_intended(std::string_view name, std::string_view text, std::string_view value);

/// Returns true for a number like "1.000", which means one or a thousand depending on the locale.
bool is_ambiguous_number(std::string_view text);

/// Returns a hint such as "Write port = 9999.", with secrets masked. If `lines` is empty, the hint
/// is to delete the line.
std::string advice_to_write(std::span<const std::string> lines);

/// Returns true if messages must not show the value, because the parameter is a password or key, or
/// `text` contains one (PGPASSWORD=...).
bool holds_secret(std::string_view name, std::string_view text);

/// Returns true if the parameter is a string or a list, or is unknown.
bool takes_text(std::string_view name);

}  // namespace pgtorii::config
