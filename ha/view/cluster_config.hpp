#pragma once

#include "config/parameters/settings.hpp"

#include <chrono>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::ha {

/// The authentication methods that a server may use, as in libpq's require_auth.
struct login_methods {
    bool none = true;
    bool password = true;
    bool md5 = true;
    bool scram = true;
    friend bool operator==(const login_methods&, const login_methods&) = default;
};

/// As whom a check logs in. An empty password: only servers that ask for none let it in.
struct check_login {
    std::string user;
    std::string database;
    std::string password;
    std::string application_name{};       ///< Empty: none is told.
    bool allows_password_command = true;  ///< server_password_command may override `password`.
    std::string options{};                ///< The startup parameter of that name.
    login_methods allowed_methods{};
    friend bool operator==(const check_login&, const check_login&) = default;
};

/// A password of the configuration (sr_check_password, health_check_password, auth_password), which
/// may say by the prefix TEXT that it is plain text.
std::string plain_password(const std::string& configured);

/// One configured server, as far as its watching is concerned.
struct node_config {
    int id = 0;
    bool is_configured = true;  ///< False: a hole between node ids.
    std::string hostname;       ///< A leading slash: the directory of a Unix-domain socket.
    int port = 0;
    /// Host and port; empty if those may name another server at another node of the watchdog.
    std::string identity;
    double weight = 0;
    std::string data_directory;
    std::string application_name;
    bool always_primary = false;
    bool disallow_failover = false;
    int failover_priority = 1;  ///< Zero: it is never promoted automatically.
    check_login login;  ///< Of looks at its role, and of all questions but the health check.
    check_login health_login;
    std::chrono::milliseconds connect_timeout{10'000};  ///< Zero: no limit.
    std::chrono::milliseconds check_timeout{20'000};    ///< For a whole look. Zero: no limit.
    std::chrono::milliseconds look_period{10'000};      ///< Zero: only when there is a reason.
    /// Zero: no health check. Looks at the role then tell whether the server is there, too.
    std::chrono::milliseconds health_period{};
    int failure_count_max = 0;                     ///< Failures in a row that are tolerated.
    std::chrono::milliseconds retry_delay{1'000};  ///< Between failures.
    bool checks_writes = false;                    ///< health_check_write
    bool is_discovered = false;  ///< By backend_discovery. `is_configured` is true as well.
    bool is_draining = false;    ///< It is discovered, and no longer listed.
    /// It comes from backend_discovery_query, so it need not report an identifier or a timeline.
    bool is_listed_by_primary = false;
    /// Probes read the system identifier also without WAL functions.
    bool needs_identifier = false;
    std::string ssl_name{};

    /// The name that verify-full requires in the server's certificate.
    const std::string& certificate_name() const { return ssl_name.empty() ? hostname : ssl_name; }
    friend bool operator==(const node_config&, const node_config&) = default;
};

/// A server that backend_discovery has found.
struct discovered_node {
    /// node_config::identity is this prefix and the address.
    static constexpr std::string_view identity_prefix = "discovered ";

    int id = 0;
    std::string host{};
    int port = 0;
    std::string name{};
    bool is_draining = false;
    friend bool operator==(const discovered_node&, const discovered_node&) = default;
};

/// How the delay of standbys is measured, and when it is logged.
struct delay_config {
    bool is_measured = true;  ///< Streaming replication, and sr_check_period is not zero.
    bool by_time = false;     ///< Delays are compared and shown as time.
    /// replication_delay_source_cmd; it takes the place of our own measuring. Empty: none.
    std::string command;
    std::chrono::milliseconds command_timeout{10'000};
    std::chrono::milliseconds period{10'000};  ///< Of the command and of log lines.
    config::delay_logging logging = config::delay_logging::none;
    std::int64_t threshold_bytes = 0;  ///< Zero: none.
    std::chrono::milliseconds threshold_time{};
    friend bool operator==(const delay_config&, const delay_config&) = default;
};

/// Who becomes the primary when the present one is lost, and by which commands.
struct failover_config {
    bool is_managed = false;  ///< By us: in streaming replication, and nobody else promotes.
    bool auto_promote = false;
    bool is_by_id = false;  ///< failover_candidate = main
    std::string failover_command{};
    std::string failback_command{};
    std::string follow_primary_command{};
    std::string fence_command{};
    std::string restart_command{};
    bool has_manager = false;   ///< cluster_manager is not builtin: no script runs.
    bool asks_patroni = false;  ///< Patroni's REST API names the primary.
    bool detaches_false_primary = false;
    std::int64_t lag_max = -1;  ///< failover_max_lag in bytes; -1: the default.
    std::chrono::milliseconds startup_grace{30'000};
    config::sync_guard guard = config::sync_guard::automatic;
    config::sync_mode synchronous_mode = config::sync_mode::off;  ///< Off unless `is_managed`.
    int synchronous_node_count = 1;
    bool synchronizes_slots = true;

    bool promotes() const { return is_managed && (auto_promote || !failover_command.empty()); }
    bool owns_standby_names() const { return synchronous_mode != config::sync_mode::off; }
    /// Whether a failover is blocked unless enough synchronous standbys are sealed.
    bool requires_proof() const
    {
        if (guard != config::sync_guard::automatic) return guard == config::sync_guard::on;
        return failover_command.empty() || owns_standby_names();
    }
    /// Whether pgtorii may change primary_conninfo in a failover. Pgpool-II leaves it to scripts.
    bool seals_standbys() const
    {
        return promotes() && (requires_proof() || moves_standbys() || failover_command.empty());
    }
    /// Whether pgtorii itself points standbys at a new primary.
    bool moves_standbys() const
    {
        return is_managed && (auto_promote || owns_standby_names()) &&
               follow_primary_command.empty();
    }
    friend bool operator==(const failover_config&, const failover_config&) = default;
};

/// What the watching of the cluster needs to know of the configuration.
struct cluster_config {
    config::clustering_mode mode = config::clustering_mode::streaming_replication;
    std::vector<node_config> nodes;  ///< Index is the node id.
    /// A session's report and one failed check that confirms it are enough
    /// (failover_on_backend_error).
    bool trusts_reports = true;
    bool fails_over_on_shutdown = false;  ///< failover_on_backend_shutdown
    delay_config delay;
    failover_config failover;
    /// A server that was lost serves again only when somebody attaches it, since a script has heard
    /// of its loss; or, with auto_failback, when it streams again.
    bool keeps_lost_away = false;
    bool has_auto_failback = false;
    std::chrono::milliseconds auto_failback_interval{60'000};
    /// How long a search goes on before it warns (search_primary_node_timeout); zero: it never
    /// does.
    std::chrono::milliseconds search_warning_after{300'000};
    std::chrono::milliseconds discovery_period{};  ///< Zero: backend_discovery is off.
    /// Only names with their own servers are configured, so no primary is missing.
    bool is_unused = false;

    bool discovers() const { return discovery_period.count() > 0; }
    bool is_raw() const { return mode == config::clustering_mode::raw; }
    /// The lowest node with ALWAYS_PRIMARY, or -1.
    int flagged_primary() const;
    /// Whether the servers share one WAL history, so that timelines and positions can be compared.
    bool compares_histories() const
    {
        return mode == config::clustering_mode::streaming_replication && flagged_primary() < 0;
    }
    friend bool operator==(const cluster_config&, const cluster_config&) = default;
};

/// The part of the settings that concerns the watching of servers.
///
/// Looks at roles log in as sr_check_user, health checks as the node's health_check_user. Where
/// only one is set it serves for both, and "postgres" where neither is.
cluster_config cluster_config_of(const config::settings& settings,
                                 const std::vector<discovered_node>& discovered = {});

/// A discovered node is checked according to the parameters without a node ID.
node_config node_config_of(const config::settings& settings, const discovered_node& found);

/// Whether "host:port" names another machine on each host.
bool is_local_address(std::string_view address);

/// Whether delays of standbys are measured, compared and shown as time instead of bytes.
bool measures_delay_by_time(const config::settings& settings);

}  // namespace pgtorii::ha
