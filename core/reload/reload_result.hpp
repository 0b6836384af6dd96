#pragma once

#include <chrono>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::core {

enum class reload_status : std::uint8_t {
    applied,
    rejected,          ///< Nothing has changed.
    restart_required,  ///< Applied, except for the parameters that need a restart.
};

struct reload_result {
    reload_status status = reload_status::applied;
    /// The errors, or a sentence for each parameter that needs a restart. Empty if `applied`.
    std::vector<std::string> reasons{};
    std::vector<std::string> warnings{};  ///< About the files; they don't affect the status.
    std::chrono::system_clock::time_point time{};

    /// The reasons on one line.
    std::string detail() const;
};

/// Why changed secrets are not in effect. Each text is empty if nothing has failed.
struct secret_failures {
    std::string certificates{};
    std::string passwords{};
    std::string command{};  ///< secret_refresh_command
};

inline constexpr const char* reload_rejected_message = "configuration was not reloaded";

/// Returns the name of the enumerator.
std::string_view name_of(reload_status status);

}  // namespace pgtorii::core
