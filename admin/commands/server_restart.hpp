#pragma once

#include "admin/commands/running_site.hpp"

namespace pgtorii::admin::control {

/// The restart of one server by its supervisor, and the trial of new values on it. The functions
/// throw parameter_error, after they have put the previous values back.
class server_restart {
public:
    server_restart(const running_site& site, int node);

    /// Stores the values and reloads. Returns them as ALTER SYSTEM has written them.
    runtime::awaitable<parameters::value_map> try_values(parameters::value_map values);
    /// Makes the trial cover those of the parameters that the restart will change.
    runtime::awaitable<> cover_pending(parameters::value_map recorded);
    /// Restarts the server. A standby is detached meanwhile; for the primary, failover is paused.
    runtime::awaitable<> restart();
    /// Puts back what try_values() has changed, if the server can be reached.
    runtime::awaitable<> undo();
    /// Ends the trial, so that the supervisor no longer undoes it.
    runtime::awaitable<> keep();

private:
    runtime::awaitable<> store_and_log_in(parameters::value_map values);
    runtime::awaitable<> restart_out_of_service();
    runtime::awaitable<std::string> request_restart();
    runtime::awaitable<> write_undo_file();
    runtime::awaitable<parameters::server_state> await_start(std::string earlier_start);
    runtime::awaitable<> undo_after_failure(runtime::awaitable<> step);

    const running_site& site_;
    parameters::server_session server_;
    parameters::value_map tried_;
    parameters::change_map undo_;
};

}  // namespace pgtorii::admin::control
