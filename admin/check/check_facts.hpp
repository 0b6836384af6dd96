#pragma once

#include "admin/check/rehearsal_facts.hpp"
#include "admin/problems/login_problems.hpp"
#include "admin/problems/server_problems.hpp"
#include "admin/problems/server_survey.hpp"
#include "config/parameters/settings.hpp"
#include "core/login/credential.hpp"
#include "ha/view/cluster_config.hpp"
#include "ha/view/evidence.hpp"
#include "ha/view/observation.hpp"

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

/// The data that `pgtorii check` collects. The other files of this folder derive its findings
/// (errors, warnings and notices) from that data.
namespace pgtorii::admin::check {

/// The application_name with which `pgtorii check` connects to the servers.
inline constexpr const char* application_name = "pgtorii check";

using problems::configuration;
using problems::is_candidate;
using problems::login;
using problems::purpose;

/// A login attempt and its result.
struct attempt {
    login by;  ///< The login that was tried.
    ha::observation observed;
};

/// The privileges of sr_check_user on a server.
struct user_privileges {
    bool is_superuser = false;
    bool sees_statistics = false;  ///< The user can read all columns of pg_stat_replication.
};

/// The probe results for one configured server.
struct server_facts {
    int node = 0;
    attempt role_check;  ///< The replication check, which detects the server's role.
    std::optional<user_privileges> rights;  ///< Nullopt if the privileges could not be read.
    /// Pgtorii's logins with another user or database than that of `role_check`.
    std::vector<attempt> other_logins;
    problems::server_survey survey{};
    rehearsal_facts rehearsal{};
};

/// The requirements of online recovery on the primary. A member is nullopt if it could not be read.
struct recovery_facts {
    std::optional<bool> is_superuser;
    std::optional<bool> has_functions;
    std::optional<bool>
        has_first_stage_script;  ///< The script in recovery_1st_stage_command exists.
    std::optional<bool> has_remote_start_script;  ///< The script pgpool_remote_start exists.
};

/// The result of testing a user's entry in pool_passwd against one server.
struct password_test {
    std::string user;
    core::credential::kind kind = core::credential::kind::password;
    ha::observation observed;
    /// For a SCRAM verifier, whether the server stores the identical one. Nullopt if unknown.
    std::optional<bool> is_same_verifier;
    /// The entry is for logins to the servers, not for clients (config::server_user_prefix).
    bool is_server_credential = false;
};

/// An address in peer_hosts that does not respond as a client port.
struct peer_failure {
    std::string host;
    int port = 0;
    error_code connect_error;  ///< Not set if another service listens on that port.
};

struct cluster_facts {
    std::vector<server_facts> servers;
    // The server for the cluster-wide queries: the primary, or else the first that responds.
    int queried_node = -1;  ///< -1 if no server responds.
    std::optional<recovery_facts> recovery;
    std::string auth_query_error;         ///< The error of auth_query; empty if it succeeded.
    std::string login_trigger_databases;  ///< A comma-separated list of names.
    /// The server requires a password from sr_check_user, and so probably from all users.
    bool requires_passwords = false;
    /// The results for the entries of pool_passwd.
    std::vector<password_test> secrets;
    std::map<std::string, ha::observation>
        password_command_logins;  ///< The results of logins with server_password_command, by user.
    /// The number of passwords that a time or count limit has left untested.
    std::size_t untested_password_count = 0;
    std::vector<std::string> patroni_failures;
    std::string memcached_failure;  ///< Empty if memcached responds or is not used.
    std::size_t watchdog_node_count = 0;
    std::vector<int> unreachable_watchdog_nodes;
    std::vector<std::string> unresolved_peers;  ///< Names in peer_hosts.
    std::vector<peer_failure> peer_failures;
};

/// Returns the results of the probes in the form that the failover logic reads, as of `when`.
ha::cluster_evidence evidence_of(const configuration& conf, const cluster_facts& facts,
                                 clock::time_point when = {});

problems::server_surveys surveys_of(const cluster_facts& facts);

/// Whether online recovery is set up.
bool uses_online_recovery(const config::settings& values);

/// Returns the distinct logins that pgtorii uses on this node, that of the replication check first.
std::vector<login> logins_at(const configuration& conf, const ha::node_config& node);

}  // namespace pgtorii::admin::check
