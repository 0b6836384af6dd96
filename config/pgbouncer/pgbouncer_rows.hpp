#pragma once

#include <cstdint>
#include <span>
#include <string_view>

/// The table of PgBouncer's settings, with one row for each that says how it is converted.
namespace pgtorii::config {

/// The section of pgbouncer.ini that contains a setting.
enum class pgbouncer_section : std::uint8_t { pgbouncer, databases, users, peers };

enum class conversion_kind : std::uint8_t {
    text,          ///< The value is copied unchanged.
    number,        ///< A decimal, octal or hexadecimal integer.
    seconds,       ///< Seconds, possibly fractional.
    milliseconds,  ///< Seconds, converted to milliseconds.
    flag,          ///< 0 and 1 are off and on.
    custom,        ///< Dedicated code converts the setting together with related ones.
    ignored,       ///< pgtorii does not need the setting.
    missing,       ///< pgtorii has no equivalent; `note` gives an alternative.
    refused,       ///< Like `missing`, but an error, because the setting restricts clients.
};

struct pgbouncer_row {
    pgbouncer_section section = pgbouncer_section::pgbouncer;
    std::string_view name;
    conversion_kind how = conversion_kind::custom;
    /// PgBouncer's default.
    std::string_view default_text{};
    /// The pgpool.conf parameter that gets the value or the default, if there is exactly one. For a
    /// custom row, the parameter that SHOW CONFIG shows.
    std::string_view parameter{};
    /// The hint for a setting without an equivalent.
    std::string_view note{};
    /// If not empty, the valid words, separated by commas.
    std::string_view choices{};
};

/// The settings of PgBouncer 1.18 to 1.25.
std::span<const pgbouncer_row> pgbouncer_rows();

/// Returns the row of a setting, or null.
const pgbouncer_row* find_pgbouncer_row(pgbouncer_section section, std::string_view name);

}  // namespace pgtorii::config
