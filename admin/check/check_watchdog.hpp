#pragma once

#include "admin/check/check_commands.hpp"

#include <vector>

namespace pgtorii::admin::check {

/// Checks whether this host can be the watchdog leader: the virtual IP, the escalation commands,
/// trusted_servers and work_dir. Runs no command and changes no address.
std::vector<config::diagnostic> check_watchdog(const configuration& conf,
                                               const process_user& account);

/// Warns if too few watchdog nodes accept connections for this one to serve writes, or if a name in
/// peer_hosts cannot be resolved.
std::vector<config::diagnostic> check_peers(const configuration& conf, const cluster_facts& facts,
                                            bool is_running);

/// Warns of wrong ports in peer_hosts, and if proxy_protocol_networks contains every address.
std::vector<config::diagnostic> check_load_balancing(const configuration& conf,
                                                     const cluster_facts& facts, bool is_running);

}  // namespace pgtorii::admin::check
