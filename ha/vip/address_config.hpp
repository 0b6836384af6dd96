#pragma once

#include "config/auth/ip_address.hpp"
#include "config/parameters/settings.hpp"
#include "ha/vip/interface_address.hpp"

#include <chrono>
#include <optional>
#include <string>
#include <string_view>

namespace pgtorii::ha {

/// The settings of the virtual IP and its commands. Commands are ready to pass to a shell; an empty
/// one is not run.
struct address_config {
    std::string text;  ///< delegate_ip; empty if there is no virtual IP.
    std::optional<config::ip_address> address{};
    /// The interface on which pgtorii itself adds the address; nullopt if up_command adds it.
    std::optional<interface_binding> binding{};

    std::string up_command{};  ///< $_LFT_$ in it stands for the address's lifetime.
    std::string down_command{};
    std::string announce_command{};
    /// announce_command is arping, so pgtorii may replace it or repeat it.
    bool is_arping = false;
    /// Pings the virtual IP.
    std::string test_command{};

    /// A new leader invalidates the query cache (clear_memqcache_on_escalation).
    bool clears_cache = false;
    std::string escalation_command{};
    std::string de_escalation_command{};

    /// Returns true if up_command sets a lifetime, and so must be rerun before that expires.
    bool has_lifetime() const;
};

address_config address_config_of(const config::settings& settings);

/// Returns the interface that if_up_cmd or if_down_cmd names. Returns nullopt unless the command is
/// a plain `ip addr add` or `ip addr del`, with or without sudo. The address may be written
/// literally or as `$_IP_$`.
std::optional<interface_binding> binding_from(std::string_view command,
                                              const config::ip_address& address);

/// Returns the command with the number of seconds in place of $_LFT_$.
std::string with_lifetime(std::string_view command, std::chrono::seconds lifetime);

}  // namespace pgtorii::ha
