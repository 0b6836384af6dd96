#pragma once

#include "config/load/load.hpp"

#include <string>

namespace pgtorii::test {

/// All that is said of a file, a line for each remark.
inline std::string remarks(const config::load_outcome& outcome)
{
    std::string text;
    for (const auto& each : outcome.diagnostics) text += to_text(each) + '\n';
    return text;
}

}  // namespace pgtorii::test
