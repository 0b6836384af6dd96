#pragma once

#include "admin/init/init_survey.hpp"
#include "config/text/secret.hpp"

#include <array>
#include <string>
#include <vector>

/// `pgtorii init`: the files that it writes.
namespace pgtorii::admin::init {

/// What is decided of this host.
struct host_plan {
    std::string name;  ///< For the certificate.
    std::string listen_addresses;
    int port = 0;
    int pcp_port = 0;
    int rest_port = 0;
    std::string socket_directory;
    std::string pid_file;
    std::string work_dir;
};

/// All that make_files() makes, in its order.
inline constexpr std::array file_names{"pgpool.conf", "pool_hba.conf", "pool_passwd",
                                       "pool_key",    "pcp.conf",      "pcppass",
                                       "server.crt",  "server.key",    "setup.sql"};

struct new_file {
    std::string name;
    config::secret content;
    bool is_public = false;  ///< Anybody may read it.
};

/// Returns the connections to each server that sessions may use. A tenth of the smallest server's
/// connections is left to direct clients.
int pool_size_for(const survey& cluster);

/// With new keys and passwords. The last one is the SQL that the servers need. Throws failure.
std::vector<new_file> make_files(const target& where, const survey& cluster, const host_plan& host);

}  // namespace pgtorii::admin::init
