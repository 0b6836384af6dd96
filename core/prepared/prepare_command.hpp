#pragma once

#include <string_view>

namespace pgtorii::core {

/// The parts of `PREPARE name [(types)] AS query` that are needed to replay it.
struct prepare_command {
    std::string_view query;
    bool infers_types = false;  ///< The query may have a parameter without a declared type.
};

/// Reads a PREPARE command that a server has accepted.
prepare_command read_prepare_command(std::string_view sql);

}  // namespace pgtorii::core
