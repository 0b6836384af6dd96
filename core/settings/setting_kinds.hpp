#pragma once

#include <algorithm>
#include <array>
#include <string>
#include <string_view>

namespace pgtorii::core {

/// Returns true for settings that affect how SQL text is parsed. Literals are converted at that
/// time, and keep their values in a prepared statement.
inline bool affects_parsing(std::string_view name)
{
    constexpr std::array<std::string_view, 11> names{
        "datestyle",       "intervalstyle", "timezone",
        "client_encoding", "xmloption",     "standard_conforming_strings",
        "backslash_quote", "array_nulls",   "transform_null_equals",
        "lc_monetary",     "lc_time"};
    return std::ranges::contains(names, name);
}

/// Returns true for settings that change the current user, and so the right to change others.
inline bool is_identity_setting(std::string_view name)
{
    return name == "role" || name == "session_authorization";
}

/// The name recorded for SET SESSION CHARACTERISTICS, which sets default_transaction_*.
inline constexpr std::string_view characteristics = "session characteristics";

/// The value of this setting is resolved with the search_path at the time of the SET.
inline constexpr std::string_view text_search_setting = "default_text_search_config";

/// Common settings that any role may set, regardless of search_path. Any other setting may need a
/// privilege (PGC_SUSET, or a setting of an extension).
inline constexpr auto unprivileged_settings =
    std::to_array<std::string_view>({"bytea_output",
                                     "check_function_bodies",
                                     "client_encoding",
                                     "client_min_messages",
                                     "datestyle",
                                     "default_transaction_deferrable",
                                     "default_transaction_isolation",
                                     "default_transaction_read_only",
                                     "extra_float_digits",
                                     "idle_in_transaction_session_timeout",
                                     "idle_session_timeout",
                                     "intervalstyle",
                                     "jit",
                                     "lock_timeout",
                                     "maintenance_work_mem",
                                     "plan_cache_mode",
                                     "role",
                                     "row_security",
                                     "search_path",
                                     "session characteristics",
                                     "session_authorization",
                                     "standard_conforming_strings",
                                     "statement_timeout",
                                     "synchronous_commit",
                                     "timezone",
                                     "transaction_timeout",
                                     "work_mem"});
static_assert(std::ranges::is_sorted(unprivileged_settings));

/// Returns true if the statement reads the same in every client encoding.
inline bool is_ascii_sql(std::string_view text)
{
    return std::ranges::none_of(text, [](char each) { return (each & 0x80) != 0; });
}

/// Returns a RESET statement. Each part of the name is quoted, since it may be a keyword:
/// "app"."user".
inline std::string reset_statement_of(std::string_view name)
{
    std::string sql = "RESET \"";
    for (const char each : name) {
        if (each == '.') {
            sql += "\".\"";
        } else {
            sql.push_back(each);
        }
    }
    return sql + '"';
}

}  // namespace pgtorii::core
