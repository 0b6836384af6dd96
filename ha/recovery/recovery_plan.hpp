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

/// How far an online recovery has come.
enum class recovery_step : std::uint8_t {
    none,          ///< There was no recovery yet.
    checking,      ///< Makes sure that the target does not run.
    first_stage,   ///< recovery_1st_stage_command copies the primary.
    remote_start,  ///< pgpool_remote_start starts the target.
    waiting,       ///< The target starts, and lets nobody in yet.
    attaching,     ///< Clients may go there again.
    done,
    failed,
};

/// A word for operators, as "1st stage".
std::string_view name_of(recovery_step step);

/// What one online recovery does. Fixed when it begins: a reload in the midst of it changes
/// nothing. Source: Pgpool-II, runtime-online-recovery.
struct recovery_plan {
    struct place {
        int node = 0;
        std::string hostname;  ///< A leading slash: the directory of a Unix-domain socket.
        int port = 0;
        std::string data_directory;

        /// As scripts are told it: they run on another host, perhaps.
        std::string_view hostname_for_scripts() const;
    };

    place source;       ///< The primary.
    place target;       ///< The server that comes back.
    check_login login;  ///< At both.
    std::string first_stage_command;
    std::chrono::milliseconds connect_timeout{};  ///< Zero: no limit.
    std::chrono::seconds start_limit{};           ///< For `waiting`.
};

/// As whom a recovery logs in, at all servers: recovery_user.
check_login login_of_recovery(const config::settings& settings);

/// The plan by which `node` comes back, or why it can't be made, in Pgpool-II's words.
std::variant<recovery_plan, refusal> plan_recovery(const cluster_view& view,
                                                   const config::settings& settings, int node);

/// What the log says when a step begins.
log_text announcement_of(recovery_step step, const recovery_plan& plan);

// Why a recovery was not begun, or has ended, in Pgpool-II's words. `cause`: the server's, or the
// connection's error.

/// Another recovery is at work.
refusal recovery_is_busy();
/// PostgreSQL runs on the target, and the script would remove the data below it.
refusal target_is_alive(const recovery_plan& plan);
refusal source_is_unreachable(const recovery_plan& plan, std::string_view cause);
refusal first_stage_failed(const recovery_plan& plan, std::string_view cause);
refusal remote_start_failed(std::string_view cause);
refusal target_did_not_start(const recovery_plan& plan, std::string_view cause);
/// It runs, and takes writes of its own: clients must not see it.
refusal target_is_no_standby(const recovery_plan& plan);
/// pgtorii stops.
refusal recovery_is_cut_short();

}  // namespace pgtorii::ha
