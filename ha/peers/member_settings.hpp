#pragma once

#include "config/parameters/settings.hpp"
#include "core/base/clock.hpp"

#include <string>
#include <string_view>

namespace pgtorii::ha {

/// What all members of a watchdog should have alike in pgpool.conf, as a text: each tells it to the
/// others before anything else. `election` is what wd_heartbeat_deadtime comes to.
std::string shared_settings_of(const config::settings& settings, clock::duration election);

/// Whether the node with these shared settings reads the messages that is_extension() names.
bool reads_extensions(std::string_view its);
/// Whether that node reads the availability in a status message.
bool reads_availability(std::string_view its);

/// How the settings of another member differ, in sentences for the log.
struct settings_difference {
    std::string refusal{};  ///< With this the two must not be one watchdog; empty: they may.
    std::string remark{};   ///< It does no harm, but the leader's value counts; empty: nothing.
    friend bool operator==(const settings_difference&, const settings_difference&) = default;
};

/// `its` may be anything. What only one of them names doesn't count: it may be of another version.
settings_difference compare_settings(std::string_view own, std::string_view its);

}  // namespace pgtorii::ha
