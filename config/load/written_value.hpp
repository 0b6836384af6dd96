#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace pgtorii::config {

/// `name = value` as it is written in a file: texts in quotes, others in quotes where they need
/// them.
std::string written_setting(std::string_view name, std::string_view value);

/// Reads what stands behind a name and is no value by the grammar ("9999;", "0,5", "\"x\"", "2
/// min") as its writer has meant it, and returns the value. Only a value that the parameter takes
/// is returned; nullopt if there is none, or more than one.
std::optional<std::string> meant_value(std::string_view name, std::string_view text);

/// Whether Pgpool-II reads this text, which stands without single quotes, as `value`, the one that
/// was meant: a lone star, a number with its own unit behind a blank ("30 s"), "on" in double
/// quotes.
bool is_read_as_meant(std::string_view name, std::string_view text, std::string_view value);

/// Whether a whole number like "1.000" is a thousand for some and one for others.
bool is_ambiguous_number(std::string_view text);

/// "Write port = 9999." for these lines, without values that are secrets; "Delete it." for none.
std::string advice_to_write(std::span<const std::string> lines);

/// Whether the parameter's value is a password or a key, or `text`, a command for one, has one in
/// it (PGPASSWORD=...): no message may show it.
bool holds_secret(std::string_view name, std::string_view text);

/// Whether any text is a value of the parameter. True for an unknown one.
bool takes_text(std::string_view name);

}  // namespace pgtorii::config
