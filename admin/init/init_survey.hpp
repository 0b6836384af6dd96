#pragma once

#include "admin/cli/secret_prompt.hpp"
#include "admin/init/init_target.hpp"

#include <string>
#include <vector>

/// `pgtorii init`: what it asks the servers, and what it has them do.
namespace pgtorii::admin::init {

struct found_server {
    address where;
    std::string application_name;  ///< As a standby; empty: none is known.
    int connection_count_max = 0;  ///< For users other than superusers.
    bool has_tls = false;          ///< Its parameter ssl.
    /// The rest is known only to a superuser.
    std::string config_directory{};
    std::string data_directory{};
    bool can_rewind = false;  ///< It has data checksums or wal_log_hints.
};

struct survey {
    std::vector<found_server> servers;  ///< The primary first.
    std::vector<std::string> warnings;  ///< Of standbys that were not found or need a setting.
    std::string role;                   ///< A name that no role and no schema has yet.
    bool is_superuser = false;          ///< The user of the connection string.
    bool keeps_md5 = false;             ///< password_encryption
    bool creates_roles = false;
    bool reads_passwords = false;  ///< The user can create the function for auth_query.
    std::string synchronous_names;
    int major = 0;
};

/// Finds the primary among the servers of `where`, and the standbys that stream from it, directly
/// or in a cascade. `named`: standbys that the user has named. `known_hosts`: names to prefer for
/// discovered ones. Asks for the password if a server wants one, and puts it into `where`. Changes
/// nothing on the servers. Throws failure.
survey survey_cluster(target& where, const std::vector<address>& named,
                      const std::vector<std::string>& known_hosts, const secret_prompt& ask);

/// Runs `sql` on the primary, and waits a few seconds at most for the standbys to replay it. Throws
/// failure.
void apply_sql(const target& where, const survey& cluster, const std::string& sql);

/// Runs each query, and then the statement that it returns, as psql's \gexec does. Returns these
/// statements. Throws failure.
std::vector<std::string> run_generated(const target& where, const address& server,
                                       const std::vector<std::string>& queries);

/// Waits a few seconds at most until each standby streams under its name in `names`.
void wait_for_names(const target& where, const survey& cluster,
                    const std::vector<std::string>& names);

}  // namespace pgtorii::admin::init
