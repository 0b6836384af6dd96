#pragma once

#include "admin/init/init_output.hpp"
#include "admin/init/init_plan.hpp"

#include <filesystem>
#include <map>
#include <span>
#include <string>

/// `pgtorii init --hosts`: the shell scripts in the directory of a host. No I/O.
namespace pgtorii::admin::init {

/// Returns the script that runs `pgtorii rejoin` with the options of one server.
std::string rejoin_script(const plan& setup, std::size_t node);

struct host_installation {
    std::string host;
    bool runs_pgtorii = false;
    std::string interface{};  ///< For the virtual IP.
    std::string unit{};       ///< A shell word for the unit of its server; empty if there is none.
    bool copies_data = false;
    /// For a file that is a copy: its original, to which a link is preferred.
    std::map<std::string, std::string> originals{};
    /// For a file whose mode and owner are not those of its file_access: the options of install.
    std::map<std::string, std::string> modes{};
};

host_installation installation_of(const plan& setup, const site_host& host);
/// Returns the unit of a cluster in Debian's layout, and otherwise an empty string.
std::string debian_unit_of(const std::filesystem::path& config_directory);

/// Returns the script that installs `files` on the host, and starts its services.
std::string install_script(const host_installation& what, std::span<const new_file> files);

}  // namespace pgtorii::admin::init
