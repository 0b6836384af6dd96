#pragma once

#include <string_view>

namespace pgtorii::routing {

/// Recognizes the query of Sequelize's findOrCreate(), which wraps an INSERT in a temporary
/// function to catch a unique violation, calls the function and drops it. Whether it succeeds or
/// fails, it leaves only what the INSERT leaves. Returns the wrapped text, or an empty one if any
/// token around it differs.
std::string_view wrapped_insert(std::string_view sql);

}  // namespace pgtorii::routing
