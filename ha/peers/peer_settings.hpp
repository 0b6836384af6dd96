#pragma once

#include "config/parameters/settings.hpp"
#include "core/base/clock.hpp"

#include <string>
#include <string_view>

namespace pgtorii::ha {

/// Serializes the settings that should be equal on all watchdog nodes. Nodes exchange this text
/// first on each connection. `election` is the effective wd_heartbeat_deadtime.
std::string shared_settings_of(const config::settings& settings, clock::duration election);

/// Whether the node with these shared settings can read `status` and `succession` messages.
bool reads_extensions(std::string_view remote);
/// Whether that node reads the availability in a status message.
bool reads_availability(std::string_view remote);

/// Describes for the log how a peer's settings differ.
struct settings_difference {
    std::string refusal{};  ///< A difference that forbids the connection, if any.
    std::string notice{};   ///< Harmless differences, for which the leader's value applies.
    friend bool operator==(const settings_difference&, const settings_difference&) = default;
};

/// `remote` is untrusted. A setting that only one node lists is ignored, because their versions may
/// differ.
settings_difference compare_settings(std::string_view own, std::string_view remote);

}  // namespace pgtorii::ha
