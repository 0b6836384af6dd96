#pragma once

#include "admin/init/init_target.hpp"
#include "admin/rejoin/rejoin_plan.hpp"
#include "ha/client/conninfo.hpp"

#include <chrono>
#include <filesystem>
#include <span>
#include <string>
#include <vector>

namespace pgtorii::admin::rejoin {

extern const char* const help;

/// The command line. Paths are absolute, or empty if not given.
struct options {
    std::filesystem::path directory;
    std::filesystem::path bin_directory;
    std::filesystem::path save_directory;
    /// The PCP addresses of pgtorii (--host). An empty host is the default socket.
    std::vector<init::address> proxies;
    std::string pcp_user;
    ha::conninfo_options source;  ///< --conninfo, which has no host, port or password.
    std::string replication_user;
    std::string application_name;
    std::string slot;               ///< --slot, the name of a replication slot.
    std::string supervised_unit;    ///< --supervise
    std::string copy_command;       ///< --copy-command
    std::chrono::seconds wait{10};  ///< --timeout
    permissions permitted;
    bool rebuilds = false;
    bool discards_data = false;
    bool is_dry_run = false;
    bool waits_until_replaced = false;
    bool wants_help = false;
};

/// Parses the command line. Throws std::runtime_error.
options parse_options(std::span<const std::string> arguments);

}  // namespace pgtorii::admin::rejoin
