#pragma once

#include "config/parameters/settings.hpp"

#include <chrono>
#include <filesystem>
#include <optional>
#include <span>
#include <string>
#include <vector>

/// `pgtorii init`: its command line.
namespace pgtorii::admin::init {

extern const char* const help;

/// The parsed options of `pgtorii init`.
struct request {
    std::string conninfo;
    std::filesystem::path directory = ".";  ///< Absolute after parsing.
    std::vector<std::string> standbys;
    std::string listen_addresses;
    int port = 0;                         ///< Zero if not given.
    std::vector<std::string> hosts;       ///< The watchdog nodes. Empty for a single instance.
    std::string virtual_ip;               ///< An address or a name, with an optional "/BITS".
    std::vector<std::string> interfaces;  ///< None, or one for each host.
    std::string added_host;               ///< --add-host
    std::chrono::seconds detection_time{0};
    /// --causal-reads, or nullopt if it is not given.
    std::optional<config::causality> causal_reads;
    bool is_synchronous = false;  ///< --synchronous
    bool applies_sql = false;     ///< --apply
    bool wants_help = false;

    bool is_multi_host() const { return !hosts.empty(); }
};

/// Parses the command line. Throws `failure`.
request read_request(std::span<const std::string> arguments);

/// Whether a host or interface name can be used in a path, a script and a certificate.
bool is_plain_name(std::string_view name);

}  // namespace pgtorii::admin::init
