#pragma once

#include "core/prepared/prepared_statements.hpp"

#include <cstddef>
#include <span>

namespace pgtorii::core {

/// Returns a copy of the statement that is specialized for this Bind, if the parameters reveal more
/// about its set_config() calls than the text does. Otherwise returns null.
prepared_ptr bind_settings(const prepared_statement& statement, std::span<const std::byte> bind,
                           bool is_ascii_safe_encoding);

}  // namespace pgtorii::core
