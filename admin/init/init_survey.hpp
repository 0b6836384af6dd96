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
};

struct survey {
    std::vector<found_server> servers;  ///< The primary first.
    std::vector<std::string> warnings;  ///< Of standbys that were not found or need a setting.
    std::string role;                   ///< A name that no role and no schema has yet.
    bool is_superuser = false;          ///< The user of the connection string.
    bool keeps_md5 = false;             ///< password_encryption
};

/// Finds the primary among the servers of `where`, and the standbys that stream from it, directly
/// or in a cascade. `named`: standbys that the user has named. Asks for the password if a server
/// wants one, and puts it into `where`. Changes nothing on the servers. Throws failure.
survey survey_cluster(target& where, const std::vector<address>& named, const secret_prompt& ask);

/// Runs `sql` on the primary, and waits a few seconds at most for the standbys to replay it. Throws
/// failure.
void apply_sql(const target& where, const survey& cluster, const std::string& sql);

}  // namespace pgtorii::admin::init
