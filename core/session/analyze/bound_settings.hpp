#pragma once

#include "core/prepared/prepared_statements.hpp"

#include <cstddef>
#include <span>

namespace pgtorii::core {

/// Returns the statement as the portal of this Bind runs it, if the parameters show more of what
/// its calls of set_config() do than the text does. Otherwise returns null.
prepared_ptr bind_settings(const prepared_statement& statement, std::span<const std::byte> bind,
                           bool is_ascii_safe_encoding);

}  // namespace pgtorii::core
