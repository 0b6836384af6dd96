#pragma once

#include "admin/problems/configuration.hpp"
#include "admin/problems/problem.hpp"
#include "ha/record/cluster_record.hpp"
#include "ha/view/evidence.hpp"

#include <optional>
#include <string>
#include <vector>

/// Rules that find problems with servers and replication. `pgtorii check` applies them to its own
/// probes, and the running process to its periodic checks.
namespace pgtorii::admin::problems {

/// Whether the server is a standby that may be promoted automatically.
bool is_candidate(const ha::server_evidence& server);

/// Reports the servers that run as primaries beside the real one.
std::vector<problem> find_extra_primaries(const ha::cluster_evidence& evidence,
                                          const ha::cluster_record& record);

/// Reports a privilege that sr_check_user lacks. Roles are the same on all servers of a cluster, so
/// one server is enough.
std::optional<problem> find_missing_privilege(const configuration& conf,
                                              const ha::server_evidence& server);

/// Reports a primary with default_transaction_read_only on, unless a switchover has set it.
std::optional<problem> find_read_only_primary(const ha::server_evidence& server);

/// Reports a standby that receives no WAL. `primary` is null if it is not known.
std::optional<problem> find_broken_stream(const ha::server_evidence& standby,
                                          const ha::node_config* primary);

/// Lists the settings because of which `standby` cannot replay the WAL of node `primary_id`.
std::string lower_settings(const ha::server_facts& standby, const ha::server_facts& primary,
                           int primary_id);

/// Reports a standby that has diverged, or whose replay is paused. `primary` may be null.
std::vector<problem> find_replay_problems(const ha::server_evidence& standby,
                                          const ha::server_evidence* primary,
                                          const ha::cluster_record& record);

std::vector<problem> find_slot_problems(const configuration& conf,
                                        const ha::server_evidence& server,
                                        const ha::cluster_record& record);

/// Reports that all running standbys have failover priority 0.
std::optional<problem> find_zero_priorities(const ha::cluster_evidence& evidence);

std::optional<problem> find_paused_failover(const configuration& conf,
                                            const ha::cluster_record& record);

problem detached_node(int node);

}  // namespace pgtorii::admin::problems
