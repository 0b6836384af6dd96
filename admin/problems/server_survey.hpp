#pragma once

#include "core/runtime/control/executor.hpp"
#include "ha/client/sql_connection_io.hpp"

#include <functional>
#include <map>
#include <string>

namespace pgtorii::admin::problems {

/// The configuration of a server, as far as it matters after a promotion.
struct server_survey {
    /// Stands in `settings` for a value that may hold a secret, or is meant to differ by host.
    static constexpr const char* hidden = "(set)";

    bool is_known = false;
    /// The parameters that differ from their built-in defaults.
    std::map<std::string, std::string, std::less<>> settings{};
    /// A hash of the pg_hba.conf lines that apply to clients; empty if they cannot be read.
    std::string client_hba_hash{};
    bool has_fixed_conninfo = false;  ///< primary_conninfo is set on the command line.
};

/// By node ID.
using server_surveys = std::map<int, server_survey>;

runtime::awaitable<server_survey> survey_server(ha::sql_connection& server);

}  // namespace pgtorii::admin::problems
