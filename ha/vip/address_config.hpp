#pragma once

#include "config/auth/ip_address.hpp"
#include "config/parameters/settings.hpp"
#include "ha/vip/interface_address.hpp"

#include <chrono>
#include <optional>
#include <string>
#include <string_view>

namespace pgtorii::ha {

/// The parameters of the virtual IP address and of the commands around it. Commands are ready for a
/// shell; an empty one is not run.
struct address_config {
    std::string text;  ///< delegate_ip. Empty: there is no such address.
    std::optional<config::ip_address> address{};
    /// pgtorii itself adds the address there; nullopt: up_command does it.
    std::optional<interface_place> place{};

    std::string up_command{};  ///< May hold $_LFT_$: see with_lifetime().
    std::string down_command{};
    std::string announce_command{};
    /// announce_command is arping: pgtorii can do the same, and do it again.
    bool is_arping = false;
    std::string test_command{};

    bool clears_cache = false;
    std::string escalation_command{};
    std::string de_escalation_command{};

    /// up_command gives the address a lifetime, and so has to be run again before its end.
    bool has_lifetime() const;
};

address_config address_config_of(const config::settings& settings);

/// Returns the place to which if_up_cmd adds the address, or from which if_down_cmd removes it.
/// Returns nullopt if the command is not simply `ip addr add` or `ip addr del`, with or without
/// sudo. In `command` the address stands as `$_IP_$` or as itself.
std::optional<interface_place> place_from(std::string_view command,
                                          const config::ip_address& address);

/// Returns the command with the number of seconds in place of $_LFT_$.
std::string with_lifetime(std::string_view command, std::chrono::seconds lifetime);

}  // namespace pgtorii::ha
