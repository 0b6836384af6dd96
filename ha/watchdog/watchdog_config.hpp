#pragma once

#include "config/parameters/settings.hpp"
#include "ha/consensus/consensus_config.hpp"

#include <cstdint>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::ha {

/// A watchdog node as configured in pgpool.conf.
struct watchdog_node_config {
    int id = 0;  ///< The N of hostnameN.
    std::string hostname;
    int pgpool_port = 0;
    int wd_port = 0;
    /// The addresses to try: hostnameN, then those in heartbeat_hostnameN.
    std::vector<std::string> addresses{};
};

/// The configuration of the watchdog cluster, as seen by this node.
struct watchdog_config {
    consensus_config consensus;
    std::vector<watchdog_node_config> nodes;  ///< By ascending ID, including this node.
    std::vector<std::string> listen_addresses;
    std::uint16_t listen_port = 0;

    const watchdog_node_config& own_node() const { return *find(consensus.self); }
    /// Returns null if there is no such node.
    const watchdog_node_config* find(int id) const;
};

/// Thrown at startup if the watchdog's configuration is invalid.
struct watchdog_config_error : std::runtime_error {
    watchdog_config_error(const std::string& what, std::string hint_text)
        : std::runtime_error(what),
          hint(std::move(hint_text))
    {
    }
    std::string hint;
};

/// `node_id` is the contents of the file pgpool_node_id at `path`, or empty if the file is missing.
/// Throws watchdog_config_error if it names no configured node.
watchdog_config watchdog_config_of(const config::settings& settings, std::string_view node_id,
                                   const std::string& path);

}  // namespace pgtorii::ha
