#pragma once

#include "admin/init/init_options.hpp"

#include <iosfwd>

namespace pgtorii::admin::init {

/// `pgtorii init --add-host`: writes the directory of a host that pgpool.conf lists, from the files
/// that are installed on this one. Throws `failure`.
void write_added_host(const request& opts, std::ostream& terminal);

}  // namespace pgtorii::admin::init
