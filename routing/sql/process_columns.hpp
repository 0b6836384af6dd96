#pragma once

#include <cstddef>
#include <string_view>
#include <vector>

namespace pgtorii::routing {

/// Returns the offsets of the column references that certainly mean the column `pid` of a system
/// view, directly or through a subquery. `sql` has been accepted by the analyzer before.
std::vector<std::size_t> find_process_columns(std::string_view sql);

}  // namespace pgtorii::routing
