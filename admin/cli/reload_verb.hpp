#pragma once

#include <filesystem>
#include <iosfwd>
#include <optional>

namespace pgtorii::admin {

/// Reloads the process that runs with `config_file`, prints errors and warnings on `terminal`, and
/// returns the exit code. Returns nullopt if no process has a control socket for that file.
std::optional<int> reload_by_control_socket(const std::filesystem::path& config_file,
                                            std::ostream& terminal);

}  // namespace pgtorii::admin
