#pragma once

#include "config/load/load.hpp"
#include "core/base/clock.hpp"

#include <chrono>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace pgtorii::admin::problems {

using config::severity;

/// Something that needs an administrator's attention now, or a notice (see notices.hpp).
struct problem {
    std::string_view code{};  ///< A string literal that scripts rely on; see docs/operating.md.
    severity level = severity::warning;
    int node = -1;          ///< -1 if the problem does not concern a single server.
    std::string subject{};  ///< Distinguishes problems with the same code and node.
    std::string message{};  ///< What is wrong. Does not name the node.
    std::string detail{};   ///< The cause, unless the message names it.
    std::string hint{};     ///< The remedy.
    /// A condition that is normal for a moment is listed only after it has lasted this long.
    clock::duration grace{};
    std::chrono::system_clock::time_point since{};  ///< When first found; set by problem_list.

    std::string_view severity_name() const
    {
        if (level == severity::notice) return "notice";
        return level == severity::error ? "error" : "warning";
    }
};

inline void append(std::vector<problem>& to, std::optional<problem> one)
{
    if (one) to.push_back(std::move(*one));
}

inline void append(std::vector<problem>& to, std::vector<problem> more)
{
    for (auto& each : more) to.push_back(std::move(each));
}

}  // namespace pgtorii::admin::problems
