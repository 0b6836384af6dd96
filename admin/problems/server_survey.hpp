#pragma once

#include "core/runtime/control/executor.hpp"
#include "ha/client/sql_connection_io.hpp"

#include <functional>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::admin::problems {

/// What keeps ALTER SYSTEM and a reload from working on a server. It can change without a reload.
struct config_file_faults {
    std::string
        reload_error{};  ///< The error in its files that would make a reload fail, or empty.
    bool is_unwritable = false;  ///< It cannot replace postgresql.auto.conf.
};

/// The configuration of a server, as far as it matters after a promotion.
struct server_survey {
    /// Stands in `settings` for a value that may hold a secret, or is meant to differ by host.
    static constexpr const char* hidden = "(set)";

    bool is_known = false;
    /// The parameters that differ from their built-in defaults.
    std::map<std::string, std::string, std::less<>> settings{};
    /// Those of them that ALTER ROLE or ALTER DATABASE has set, which hides the server's value.
    std::set<std::string, std::less<>> login_defaults{};
    /// A hash of the pg_hba.conf lines that apply to clients; empty if they cannot be read.
    std::string client_hba_hash{};
    bool has_fixed_conninfo = false;  ///< primary_conninfo is set on the command line.
    int version = 0;                  ///< server_version_num
    std::vector<std::string> synchronized_slots{};  ///< synchronized_standby_slots
    config_file_faults files{};                     ///< Filled in by the caller.

    /// Returns an empty string if the parameter has its built-in default.
    std::string_view setting(std::string_view name) const
    {
        const auto found = settings.find(name);
        return found == settings.end() ? std::string_view{} : found->second;
    }
    bool has_unlimited_replay_delay() const
    {
        return setting("max_standby_streaming_delay") == "-1";
    }
};

/// By node ID.
using server_surveys = std::map<int, server_survey>;

runtime::awaitable<server_survey> survey_server(ha::sql_connection& server);

/// Yields true if the server cannot replace postgresql.auto.conf. It changes nothing, but runs a
/// shell on the server's host, and so needs a superuser.
extern const char* const unwritable_auto_conf_query;

}  // namespace pgtorii::admin::problems
