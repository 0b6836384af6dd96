#pragma once

#include "config/load/load.hpp"

#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::config {

struct upgraded_config {
    std::string text;                     ///< The converted pgpool.conf; empty if there are errors.
    std::vector<diagnostic> diagnostics;  ///< About the new text, or the old one if it has errors.

    bool has_errors() const { return any_error(diagnostics); }
};

/// Converts a pgpool.conf of Pgpool-II 3.0 or later. If a diagnostic proposes a correction
/// (diagnostic::instead), that replaces the line, and the old line becomes a comment. Other lines
/// are unchanged except for their line endings. `name` is the path of the file. Relative includes
/// are resolved from its directory, and included files are not changed.
upgraded_config upgrade_config(const std::string& name, std::string_view bytes);

}  // namespace pgtorii::config
