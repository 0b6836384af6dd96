#pragma once

#include "config/text/problem.hpp"

#include <optional>
#include <string>
#include <string_view>

namespace pgtorii::ha {

/// Replaces the state file atomically and durably. It blocks. Calls must not overlap.
///
/// A spare file beside it reserves disk blocks. If no new file can be written, the spare is
/// overwritten and exchanged with the state file, which needs no free space unless the text has
/// outgrown its blocks, or the file system copies on write.
std::optional<config::problem> write_state_file(const std::string& path, std::string_view text);

}  // namespace pgtorii::ha
