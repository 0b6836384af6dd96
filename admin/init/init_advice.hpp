#pragma once

#include "admin/init/init_plan.hpp"

#include <iosfwd>

namespace pgtorii::admin::init {

/// Explains the limits of the setup, and prints the commands to run next. `has_errors` is true if
/// running the SQL or checking the files has reported errors.
void print_advice(const plan& setup, bool has_errors, std::ostream& terminal);

}  // namespace pgtorii::admin::init
