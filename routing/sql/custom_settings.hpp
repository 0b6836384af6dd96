#pragma once

#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace pgtorii::routing {

// PostgreSQL does not list custom settings ("app.user"), so a session state check must know their
// names. For code that cannot be analyzed, its words are the only hint. Hints never narrow
// a statement's possible effects.

/// Returns true if code, such as the body of a DO, may set a custom setting for longer than its
/// transaction.
bool sets_custom_setting(std::string_view code);

/// Returns true for the name of a custom setting, in lower case, that a query can ask for in any
/// encoding.
bool is_checkable_setting(std::string_view name);

/// What the words of code show, including those in its strings.
struct setting_hints {
    std::vector<std::string> names;        ///< Checkable settings that it sets or reads.
    bool has_computed_local_name = false;  ///< It may set another one for its transaction.
    bool has_computed_name = false;        ///< It may set another custom setting for the session.
    bool changes_session = false;          ///< SET, RESET or set_config()
    bool reads_server_state = false;
    std::vector<std::pair<std::string, std::string>> calls;  ///< Schema and name.
};
setting_hints scan_settings(std::string_view code);

}  // namespace pgtorii::routing
