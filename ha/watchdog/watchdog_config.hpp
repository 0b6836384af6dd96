#pragma once

#include "config/parameters/settings.hpp"
#include "ha/consensus/consensus_config.hpp"

#include <cstdint>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::ha {

/// A member of the watchdog, as pgpool.conf has it.
struct watchdog_place {
    int id = 0;  ///< The N of hostnameN.
    std::string hostname;
    int pgpool_port = 0;
    int wd_port = 0;
    /// Where it is reached: the host name, then those of heartbeat_hostnameN.
    std::vector<std::string> addresses{};
};

/// What several pgtorii need to be one watchdog.
struct watchdog_config {
    consensus_config consensus;
    std::vector<watchdog_place> places;  ///< By ascending id, with oneself.
    std::vector<std::string> listen_addresses;
    std::uint16_t listen_port = 0;

    const watchdog_place& own_place() const { return *find(consensus.self); }
    /// Null: there is no such member.
    const watchdog_place* find(int id) const;
};

/// The watchdog can't be started with this configuration. For the start only.
struct watchdog_refusal : std::runtime_error {
    watchdog_refusal(const std::string& what, std::string right)
        : std::runtime_error(what),
          hint(std::move(right))
    {
    }
    std::string hint;
};

/// `node_id` is the content of `path`, the file pgpool_node_id; empty where there is none. Throws
/// watchdog_refusal if it names no member.
watchdog_config watchdog_config_of(const config::settings& settings, std::string_view node_id,
                                   const std::string& path);

}  // namespace pgtorii::ha
