#pragma once

#include <string_view>

namespace pgtorii::routing {

/// Returns true if the result of a query in dynamic SQL may depend on the values of a sequence,
/// should a relation with a computed name be one. Those values run ahead on a standby.
bool may_read_computed_sequence(std::string_view sql);

}  // namespace pgtorii::routing
