#pragma once

#include <cstdlib>

namespace pgtorii {

/// Returns true if the entry point of the container image has made the configuration from
/// environment variables, which hints should then name.
inline bool is_configured_by_variables()
{
    static const bool is_set = std::getenv("PGTORII_HAS_IMAGE_VARIABLES") != nullptr;
    return is_set;
}

}  // namespace pgtorii
