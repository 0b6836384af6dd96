#pragma once

#include "admin/init/init_output.hpp"
#include "admin/init/init_plan.hpp"

#include <vector>

/// `pgtorii init`: the files that it writes.
namespace pgtorii::admin::init {

/// Generates all files, with new keys and passwords. The last file is setup.sql. Throws `failure`.
std::vector<new_file> make_files(const plan& setup);

}  // namespace pgtorii::admin::init
