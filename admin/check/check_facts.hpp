#pragma once

#include "admin/check/rehearsal_facts.hpp"
#include "admin/problems/login_problems.hpp"
#include "admin/problems/server_problems.hpp"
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

/// The data that `pgtorii check` collects. The other files of this folder derive findings from it.
namespace pgtorii::admin::check {

/// The application_name of the probes.
inline constexpr const char* application_name = "pgtorii check";

using problems::configuration;
using problems::is_candidate;
using problems::login;
using problems::purpose;

/// An attempt to log in, and how it ended.
struct attempt {
    login by;
    ha::observation seen;
};

/// What sr_check_user may do at a server.
struct user_rights {
    bool is_superuser = false;
    bool sees_statistics = false;  ///< All columns of pg_stat_replication and its like.
    bool is_alter_system_off = false;
};

/// What pg_rewind needs of a server. Nothing: the server does not tell.
struct rewind_facts {
    std::optional<bool> logs_hints;  ///< By data checksums or wal_log_hints.
    std::optional<bool> writes_full_pages;
    std::optional<bool> keeps_wal;  ///< By wal_keep_size, or in an archive.
};

/// What a failover depends on, besides the result of the replication check.
struct replication_facts {
    int version = 0;  ///< server_version_num. Zero: the server did not answer.
    std::string synchronous_commit{};
    std::string reload_error{};                ///< See ha::reload_error_query.
    bool has_unlimited_delay = false;          ///< max_standby_streaming_delay is -1.
    bool lacks_feedback = false;               ///< A standby with hot_standby_feedback off.
    std::optional<std::string> slot_name{};    ///< primary_slot_name
    std::vector<std::string> awaited_slots{};  ///< synchronized_standby_slots
};

/// One configured server.
struct server_facts {
    int node = 0;
    attempt look;                       ///< At its role.
    std::optional<user_rights> rights;  ///< Nothing: the server does not tell.
    std::vector<attempt> others;        ///< With other users or databases than that of the look.
    rewind_facts rewind{};
    replication_facts replication{};
    rehearsal_facts rehearsal{};
};

/// What an online recovery needs of the primary. Nothing: the server does not tell.
struct recovery_facts {
    std::optional<bool> is_superuser;
    std::optional<bool> has_functions;
    std::optional<bool> has_first_stage;   ///< The script of recovery_1st_stage_command.
    std::optional<bool> has_remote_start;  ///< The script pgpool_remote_start.
};

/// How a user's secret of pool_passwd fared at one server.
struct secret_facts {
    std::string user;
    core::credential::kind kind = core::credential::kind::password;
    ha::observation seen;
    /// Of a SCRAM verifier: the server keeps the very same one. Nothing: not known.
    std::optional<bool> is_same_verifier;
    bool is_for_servers = false;  ///< Its entry has config::server_user_prefix.
};

/// An address in peer_hosts that does not respond as a client port.
struct peer_failure {
    std::string host;
    int port = 0;
    error_code connect_error;  ///< None: another service listens there.
};

struct cluster_facts {
    std::vector<server_facts> servers;
    // Of one server: the primary, or else the first that answers.
    int asked_node = -1;  ///< -1: none answers.
    std::optional<recovery_facts> recovery;
    std::string directory_refusal;  ///< The server's words about auth_query; empty: it has run.
    std::string login_trigger_databases;  ///< Their names, with commas between them.
    bool wants_passwords = false;  ///< It asks sr_check_user for one, and so probably all users.
    std::vector<secret_facts> secrets;
    std::map<std::string, ha::observation>
        command_logins;  ///< With server_password_command, by user.
    std::size_t untried_secret_count = 0;
    std::vector<std::string> patroni_failures;
    std::string memcached_failure;  ///< Empty: it answers, or the query cache does not use one.
    std::size_t watchdog_node_count = 0;
    std::vector<int> unreachable_watchdog_nodes;
    std::vector<std::string> unresolved_peers;
    std::vector<peer_failure> peer_failures;
};

/// Returns the results of the probes in the form that the failover logic reads, as of `when`.
ha::cluster_evidence evidence_of(const configuration& of, const cluster_facts& facts,
                                 clock::time_point when = {});

/// Whether online recovery is set up.
bool recovers(const config::settings& values);

/// Returns the distinct logins that pgtorii uses on this node, that of the replication check first.
std::vector<login> logins_at(const configuration& of, const ha::node_config& node);

}  // namespace pgtorii::admin::check
