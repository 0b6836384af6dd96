#pragma once

#include "admin/init/init_output.hpp"
#include "admin/init/init_plan.hpp"

#include <span>
#include <string>

/// `pgtorii init --hosts`: the shell scripts in the directory of a host. No I/O.
namespace pgtorii::admin::init {

/// Returns the script that runs `pgtorii rejoin` with the options of one server.
std::string rejoin_script(const plan& setup, std::size_t node);

/// Returns the script that installs `files` on the host, and starts its services.
std::string install_script(const plan& setup, const site_host& host,
                           std::span<const new_file> files);

}  // namespace pgtorii::admin::init
