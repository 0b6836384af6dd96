#pragma once

#include "admin/commands/running_site.hpp"
#include "admin/parameters/parameter_sync.hpp"

#include <cstdint>
#include <optional>
#include <vector>

namespace pgtorii::admin::control {

enum class restart_stage : std::uint8_t { standbys, switchover, primary };

/// Orders the restarts so that no standby ever has a lower limit than the primary. `running` has
/// the primary's limits.
std::vector<restart_stage> plan_restarts(const parameters::value_map& recorded,
                                         const parameters::value_map& running, bool has_standbys,
                                         bool has_restart_command);

/// `pgtorii restart-servers`. The functions throw parameter_error.
class rolling_restart {
public:
    explicit rolling_restart(const running_site& site) : site_(site) {}

    /// Returns a line for each stage.
    runtime::awaitable<std::vector<std::string>> run(bool is_dry_run);

private:
    runtime::awaitable<> read_primary();
    runtime::awaitable<> update(int node);
    runtime::awaitable<> restart_standbys();
    runtime::awaitable<> restart_primary();
    void switch_over();

    const running_site& site_;
    std::optional<parameters::server_session> primary_;  // holds the lock
    parameters::parameter_sync sync_;
};

}  // namespace pgtorii::admin::control
