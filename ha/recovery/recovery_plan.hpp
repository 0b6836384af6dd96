#pragma once

#include "config/parameters/settings.hpp"
#include "ha/view/cluster_config.hpp"
#include "ha/view/cluster_event.hpp"
#include "ha/view/cluster_view.hpp"
#include "ha/view/refusal.hpp"

#include <chrono>
#include <cstdint>
#include <string>
#include <string_view>
#include <variant>

namespace pgtorii::ha {

/// The steps of an online recovery.
enum class recovery_step : std::uint8_t {
    none,          ///< There was no recovery yet.
    checking,      ///< Makes sure that the target does not run.
    first_stage,   ///< recovery_1st_stage_command copies the primary.
    remote_start,  ///< pgpool_remote_start starts the target.
    waiting,       ///< The target is starting, and accepts no connections yet.
    attaching,     ///< The target is being attached.
    done,
    failed,
};

/// Returns the name for display, such as "1st stage".
std::string_view name_of(recovery_step step);

/// The parameters of one online recovery. They are fixed when it begins, so a reload has no effect
/// on it. Source: Pgpool-II, runtime-online-recovery.
struct recovery_plan {
    struct server_location {
        int node = 0;
        std::string hostname;  ///< A leading slash: the directory of a Unix-domain socket.
        int port = 0;
        std::string data_directory;

        /// Returns the host name to pass to scripts: "localhost" instead of a socket directory.
        std::string_view hostname_for_scripts() const;
    };

    server_location source;  ///< The primary.
    server_location target;  ///< The server being recovered.
    check_login login;       ///< Used for both servers.
    std::string first_stage_command;
    std::chrono::milliseconds connect_timeout{};  ///< Zero: no limit.
    std::chrono::seconds start_timeout{};         ///< The timeout of the step `waiting`.
};

/// Returns the credentials of recovery_user, which apply to all servers.
check_login login_of_recovery(const config::settings& settings);

/// Returns the plan for recovering `node`, or an error in Pgpool-II's wording.
std::variant<recovery_plan, refusal> plan_recovery(const cluster_view& view,
                                                   const config::settings& settings, int node);

/// Returns the log message for the start of a step.
log_text log_text_of(recovery_step step, const recovery_plan& plan);

// The errors of online recovery, in Pgpool-II's wording. `cause` is the error from the server or
// the connection.

/// Another recovery is running.
refusal recovery_is_busy();
/// PostgreSQL is running on the target, whose data directory the script would remove.
refusal target_is_alive(const recovery_plan& plan);
refusal source_is_unreachable(const recovery_plan& plan, std::string_view cause);
refusal first_stage_failed(const recovery_plan& plan, std::string_view cause);
refusal remote_start_failed(std::string_view cause);
refusal target_did_not_start(const recovery_plan& plan, std::string_view cause);
/// The target has started as a writable server, so clients must not use it.
refusal target_is_not_standby(const recovery_plan& plan);
/// pgtorii is shutting down.
refusal recovery_was_interrupted();

}  // namespace pgtorii::ha
