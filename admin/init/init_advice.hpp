#pragma once

#include "admin/init/init_plan.hpp"

#include <iosfwd>

namespace pgtorii::admin::init {

/// Explains the limits of the setup, and prints the commands to run next.
void print_advice(const plan& setup, std::ostream& terminal);

}  // namespace pgtorii::admin::init
