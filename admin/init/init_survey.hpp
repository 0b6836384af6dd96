#pragma once

#include "admin/cli/secret_prompt.hpp"
#include "admin/init/init_target.hpp"

#include <string>
#include <vector>

/// `pgtorii init`: inspects the servers, and runs SQL on them.
namespace pgtorii::admin::init {

struct found_server {
    address where;
    std::string application_name;  ///< The server's name as a standby; empty if unknown.
    int connection_count_max = 0;  ///< The connection limit for users other than superusers.
    bool has_tls = false;          ///< The server has ssl = on.
    /// Only a superuser can read the following values.
    std::string config_directory{};
    std::string data_directory{};
    bool can_rewind = false;    ///< Data checksums or wal_log_hints are on.
    bool limits_slots = false;  ///< max_slot_wal_keep_size is set.
    bool has_slots = false;
    /// It streams from the primary without a replication slot, and the primary has room for one.
    bool needs_slot = false;
    bool lacks_slot = false;  ///< Likewise, but there is no room, or the name is taken.
};

/// The servers of a cluster and the user's privileges, as found by `pgtorii init`.
struct survey {
    std::vector<found_server> servers;  ///< The primary first.
    std::vector<std::string> warnings;  ///< About standbys that were not found or need a setting.
    std::string role;                   ///< An unused name for the monitoring role and its schema.
    bool is_superuser = false;          ///< The user in the connection string is a superuser.
    bool uses_md5 = false;              ///< password_encryption is md5.
    bool can_create_roles = false;
    bool can_read_passwords = false;  ///< The user can create the function for auth_query.
    std::string synchronous_names;    ///< The primary's synchronous_standby_names.
    int major = 0;                    ///< PostgreSQL's major version.
};

/// Finds the primary among the servers of `where`, and the standbys that stream from it, directly
/// or in a cascade. `named` lists the standbys from --standby. Discovered standbys get a name from
/// `known_hosts` if possible. Prompts for the password if a server requires one, and stores it in
/// `where`. Changes nothing on the servers. Throws `failure`.
survey survey_cluster(target& where, const std::vector<address>& named,
                      const std::vector<std::string>& known_hosts, const secret_prompt& ask);

/// Runs `sql` on the primary, and waits a few seconds at most for the standbys to replay it. Throws
/// `failure`.
void apply_sql(const target& where, const survey& cluster, const std::string& sql);

/// Runs each query, and then the statement that it returns, as psql's \gexec does. Returns these
/// statements. Throws `failure`.
std::vector<std::string> run_generated_sql(const target& where, const address& server,
                                           const std::vector<std::string>& queries);

/// Waits a few seconds at most until each standby streams under its name in `names`, and through
/// its new replication slot.
void wait_for_standbys(const target& where, const survey& cluster,
                       const std::vector<std::string>& names);

}  // namespace pgtorii::admin::init
