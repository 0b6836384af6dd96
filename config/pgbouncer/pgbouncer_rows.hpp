#pragma once

#include <cstdint>
#include <span>
#include <string_view>

/// What becomes of PgBouncer's settings: each is declared once, by its row.
namespace pgtorii::config {

/// Where a setting of PgBouncer's stands.
enum class pgbouncer_section : std::uint8_t { pgbouncer, databases, users };

enum class carrying : std::uint8_t {
    text,          ///< The value is the parameter's.
    number,        ///< A whole number, also octal or hexadecimal.
    seconds,       ///< Seconds, also with a fraction.
    milliseconds,  ///< The same, for a parameter in milliseconds.
    flag,          ///< 0 and 1 are off and on.
    together,      ///< Code reads it, with others.
    needless,      ///< pgtorii does as well without it.
    missing,       ///< There is no counterpart: `note` says what to do.
};

struct pgbouncer_row {
    pgbouncer_section section = pgbouncer_section::pgbouncer;
    std::string_view name;
    carrying how = carrying::together;
    /// The value that counts without a line: PgBouncer's default.
    std::string_view default_text{};
    /// The parameter of pgpool.conf that gets the value, also the default one; empty: code does it.
    std::string_view parameter{};
    /// What to do instead, where it is missing: sentences. {name} stands for the database or user,
    /// as SQL writes it, {value} for the value.
    std::string_view note{};
};

/// The settings of PgBouncer 1.18 to 1.25.
std::span<const pgbouncer_row> pgbouncer_rows();

/// The row of a setting, or null.
const pgbouncer_row* find_pgbouncer_row(pgbouncer_section section, std::string_view name);

}  // namespace pgtorii::config
