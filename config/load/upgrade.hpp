#pragma once

#include "config/load/load.hpp"

#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::config {

struct upgraded_config {
    std::string text;  ///< A pgpool.conf of today that loads; empty when there are errors.
    std::vector<diagnostic> diagnostics;  ///< On the new text, or on the old one if it has errors.

    bool has_errors() const { return any_error(diagnostics); }
};

/// Writes a pgpool.conf of Pgpool-II 3.0 or later anew: where a remark on a line knows the right
/// one (diagnostic::instead), that stands in its place, with the old line in a comment. All other
/// lines stay as they are, but for their ends. `name` stands for the file; relative includes start
/// at its directory, and are not changed.
upgraded_config upgrade_config(const std::string& name, std::string_view bytes);

}  // namespace pgtorii::config
