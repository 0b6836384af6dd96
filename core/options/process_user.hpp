#pragma once

#include <string>

namespace pgtorii::core {

/// Switches to the operating system user that a pgbouncer.ini names. Does nothing if `name` is
/// empty or the current user. Throws std::runtime_error if that is impossible.
void become_process_user(const std::string& name);

}  // namespace pgtorii::core
