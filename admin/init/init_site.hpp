#pragma once

#include "admin/init/init_options.hpp"
#include "admin/init/init_survey.hpp"

#include <optional>
#include <string>
#include <vector>

/// `pgtorii init --hosts`: what runs on each host, and where the virtual IP goes.
namespace pgtorii::admin::init {

struct site_host {
    std::string name;
    std::optional<std::size_t> watchdog_id{};  ///< Nullopt if the host runs only PostgreSQL.
    std::vector<std::size_t> servers{};        ///< The node IDs of its PostgreSQL servers.
    std::string interface{};                   ///< The network interface for the virtual IP.
};

/// The hosts of a high-availability installation (a "site").
struct site_layout {
    std::vector<site_host> hosts;  ///< The watchdog nodes first.
    std::string virtual_ip;        ///< Numeric; empty if there is none.
    int prefix_bits = 0;
    /// The names that clients can use, the preferred first.
    std::vector<std::string> client_names;
};

/// Returns true if the names are equal, or resolve to a common address.
bool is_same_host(const std::string& first, const std::string& second);

/// Resolves the host names, and finds the interface for the virtual IP. Throws `failure`.
site_layout lay_out_site(const request& opts, const survey& cluster);

}  // namespace pgtorii::admin::init
