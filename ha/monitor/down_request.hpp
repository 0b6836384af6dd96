#pragma once

#include <string_view>

namespace pgtorii::ha {

/// Returns true if the file backend_down_request (see health_check_test) marks the node as down.
/// `text` has lines of a node ID, a tab and "down"; other lines are ignored.
bool is_marked_down(std::string_view text, int node);

}  // namespace pgtorii::ha
