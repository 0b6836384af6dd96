#pragma once

#include "config/load/load.hpp"

#include <string>

namespace pgtorii::test {

/// Returns all diagnostics of a file, one per line.
inline std::string remarks(const config::load_outcome& outcome)
{
    std::string text;
    for (const auto& each : outcome.diagnostics) text += to_text(each) + '\n';
    return text;
}

}  // namespace pgtorii::test
