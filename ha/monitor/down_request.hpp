#pragma once

#include <string_view>

namespace pgtorii::ha {

/// Whether the testing aid of health_check_test calls a server down. `text` is the file
/// backend_down_request: lines of a node id, a tab and "down". Other lines say nothing.
bool calls_down(std::string_view text, int node);

}  // namespace pgtorii::ha
