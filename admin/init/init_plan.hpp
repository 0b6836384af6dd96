#pragma once

#include "admin/init/init_site.hpp"

#include <chrono>
#include <string>
#include <vector>

/// `pgtorii init`: the decisions that it derives from the options and the cluster before writing
/// any file.
namespace pgtorii::admin::init {

/// The ports and paths of an instance. With --hosts, they are the same on all hosts.
struct host_plan {
    std::vector<std::string> names;  ///< The host names for the TLS certificate.
    int port = 0;
    int pcp_port = 0;
    int rest_port = 0;
    int wd_port = 0;
    std::string socket_directory;
    std::string pid_file;
    std::string work_dir;
};

/// Health check settings in seconds. An unresponsive server is marked down after one period, a
/// failed attempt, the retry delay and one retry.
struct health_check_timing {
    static constexpr int retry_delay = 1;
    int period = 0;
    int timeout = 0;
    int leader_timeout = 0;  ///< wd_heartbeat_deadtime
};

health_check_timing health_check_timing_for(std::chrono::seconds detection_time);

/// The PCP user that `pgtorii rejoin` logs in as.
inline constexpr const char* rejoin_pcp_user = "rejoin";

/// Everything that `pgtorii init` needs to generate its files and SQL.
struct plan {
    request opts;
    /// The servers and the login from the connection string.
    target where;
    survey cluster;
    site_layout site{};  ///< Empty without --hosts.
    host_plan host{};
    std::vector<std::string> node_names{};  ///< backend_application_name, by node ID.

    /// Returns the level of causal reads: `off` if there is no standby and no option asks for one.
    config::causality causal_reads() const;
    /// Whether pgtorii is to promote standbys.
    bool enables_failover() const;
    /// Whether the database hosts get the files for `pgtorii rejoin`.
    bool enables_rejoin() const { return enables_failover() && opts.is_multi_host(); }
    bool enables_rejoin(const site_host& on) const
    {
        return enables_rejoin() && on.servers.size() == 1;
    }
    std::string failover_role() const { return cluster.role + "_failover"; }
    std::string rejoin_role() const { return cluster.role + "_rejoin"; }
    int smallest_server_limit() const;
    /// Returns the number of connections to each server that the sessions of an instance may use. A
    /// tenth of the smallest server's connections is left to direct clients.
    int pool_size() const;
};

/// Throws `failure` if the cluster or the user's privileges do not allow what is requested.
plan make_plan(request opts, target where, survey cluster);

}  // namespace pgtorii::admin::init
