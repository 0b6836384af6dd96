#include "config/parameters/parameter_tables.hpp"
#include "config/parameters/row.hpp"

namespace pgtorii::config {
namespace {

constexpr std::string_view by_wd_port =
    "heartbeats use the TCP connections of wd_port, several times within wd_heartbeat_deadtime";
constexpr std::string_view fixed_quorum =
    "the quorum always counts all configured nodes; remove a node from the file and restart";

constexpr parameter watchdog_rows[] = {
    slot<&settings::watchdog_nodes, &watchdog_node::hostname>(
        "hostname", "localhost",
        "Host name of this watchdog node, also its identity in the watchdog cluster.")
        .at_restart(),
    slot<&settings::watchdog_nodes, &watchdog_node::pgpool_port>(
        "pgpool_port", "0", "Client port of this watchdog node.")
        .range(1024, 65535)
        .at_restart(),
    slot<&settings::watchdog_nodes, &watchdog_node::wd_port>(
        "wd_port", "0",
        "Watchdog TCP port of this watchdog node; the highest index set gives the cluster size.")
        .range(1024, 65535)
        .at_restart(),
    slot<&settings::heartbeats, &heartbeat::heartbeat_device>(
        "heartbeat_device", "",
        "Semicolon-separated network devices matched by position with the heartbeat addresses; "
        "needs root.")
        .separated_by(';')
        .at_restart()
        .without_effect("the routing table chooses the device for each heartbeat_hostname"),
    slot<&settings::heartbeats, &heartbeat::heartbeat_hostname>(
        "heartbeat_hostname", "",
        "Semicolon-separated addresses at which the wd_port of this node is reached, besides its "
        "hostname.")
        .separated_by(';')
        .at_restart(),
    slot<&settings::heartbeats, &heartbeat::heartbeat_port>(
        "heartbeat_port", "0",
        "Setting any port enables the heartbeat_hostname of this node. The port itself is not "
        "opened: heartbeats use wd_port.")
        .range(1024, 65535)
        .at_restart(),
    row<&settings::allow_multiple_failover_requests_from_node>(
        "allow_multiple_failover_requests_from_node", "off",
        "Lets repeated failure reports from one watchdog node count as separate votes toward "
        "failover consensus."),
    row<&settings::arping_cmd>("arping_cmd",
                               "/usr/bin/sudo /usr/sbin/arping -U $_IP_$ -w 1 -I eth0",
                               "Command that announces the virtual IP after it is brought up; "
                               "$_IP_$ is replaced, no shell is used.")
        .command(),
    row<&settings::arping_path>("arping_path", "/usr/sbin",
                                "Directory prefixed to arping_cmd unless it starts with a slash."),
    row<&settings::clear_memqcache_on_escalation>(
        "clear_memqcache_on_escalation", "on",
        "Empties the in-memory query cache when this node becomes the watchdog leader.")
        .at_reload(),
    row<&settings::delegate_ip>(
        "delegate_IP", "", "Old spelling of delegate_ip (from 4.4 an alias that logs a warning).")
        .old_name_of("delegate_ip"),
    row<&settings::delegate_ip>(
        "delegate_ip", "", "Virtual IP address held by the watchdog leader; empty disables it.")
        .from("4.4"),
    row<&settings::enable_consensus_with_half_votes>(
        "enable_consensus_with_half_votes", "off",
        "With an even number of watchdog nodes, treats exactly half of the votes as a quorum. This "
        "risks split brain."),
    row<&settings::failover_require_consensus>(
        "failover_require_consensus", "on",
        "With the watchdog on and a quorum present, waits for enough watchdog nodes to report the "
        "same backend failure before failing over."),
    row<&settings::failover_when_quorum_exists>(
        "failover_when_quorum_exists", "on",
        "With the watchdog on, off lets the report of one node mark a server down. A failover "
        "needs a quorum with either value."),
    row<&settings::if_cmd_path>(
        "if_cmd_path", "/sbin",
        "Directory prefixed to if_up_cmd and if_down_cmd unless they start with a slash."),
    row<&settings::if_down_cmd>("if_down_cmd", "/usr/bin/sudo /sbin/ip addr del $_IP_$/24 dev eth0",
                                "Command that takes the virtual IP down; $_IP_$ is replaced, "
                                "arguments are split on spaces and no shell is used.")
        .command(),
    row<&settings::if_up_cmd>("if_up_cmd",
                              "/usr/bin/sudo /sbin/ip addr add $_IP_$/24 dev eth0 label eth0:0",
                              "Command that brings the virtual IP up; $_IP_$ is replaced, "
                              "arguments are split on spaces and no shell is used.")
        .command(),
    row<&settings::ping_path>(
        "ping_path", "/bin",
        "Directory that holds the ping program used to verify the virtual IP."),
    row<&settings::trusted_server_command>("trusted_server_command", "ping -q -c3 %h",
                                           "Shell command testing one trusted server; %h is the "
                                           "host, %% a percent sign, any other escape is dropped.")
        .command()
        .at_reload()
        .from("4.4"),
    row<&settings::trusted_servers>("trusted_servers", "",
                                    "Comma-separated hosts that are probed to verify that the "
                                    "upstream network works; spaces are not trimmed."),
    row<&settings::use_watchdog>(
        "use_watchdog", "off",
        "Turns on the watchdog (coordination among several pgtorii instances); requires a "
        "pgpool_node_id file in the directory of pgpool.conf."),
    row<&settings::wd_authkey>(
        "wd_authkey", "", "Shared secret for watchdog messages; empty disables authentication.")
        .password()
        .at_reload(),
    row<&settings::wd_de_escalation_command>(
        "wd_de_escalation_command", "",
        "Shell command (no placeholders) run when this node gives up leadership, after the "
        "virtual IP is released.")
        .command()
        .at_reload(),
    row<&settings::wd_escalation_command>(
        "wd_escalation_command", "",
        "Shell command (no placeholders) run when this node becomes watchdog leader, before the "
        "virtual IP is brought up.")
        .command()
        .at_reload(),
    row<&settings::wd_heartbeat_deadtime>("wd_heartbeat_deadtime", "30s",
                                          "Time without a leader heartbeat before an election. The "
                                          "value 30 means 5 seconds; any other is used as written.")
        .range(1, int_max),
    row<&settings::wd_heartbeat_keepalive>("wd_heartbeat_keepalive", "2s",
                                           "Interval between heartbeat signals sent.")
        .range(1, int_max)
        .without_effect(by_wd_port),
    row<&settings::wd_heartbeat_listen_addresses>(
        "wd_heartbeat_listen_addresses", "",
        "Semicolon-separated addresses that override the local heartbeat_hostname entry for "
        "receiving heartbeats; * means all.")
        .separated_by(';')
        .from("4.7.1")
        .without_effect("heartbeats arrive at wd_listen_address"),
    row<&settings::wd_heartbeat_listen_port>("wd_heartbeat_listen_port", "0",
                                             "Overrides the local heartbeat_port entry for "
                                             "receiving heartbeats; 0 keeps heartbeat_port.")
        .from("4.7.1")
        .without_effect("heartbeats arrive at wd_listen_port"),
    row<&settings::wd_no_show_node_removal_timeout>(
        "wd_initial_node_showup_time", "0",
        "Name of wd_no_show_node_removal_timeout in 4.3.0 only.")
        .at_reload()
        .old_name_of("wd_no_show_node_removal_timeout"),
    row<&settings::wd_interval>(
        "wd_interval", "10s",
        "Interval between query-mode life checks, and between probes of trusted_servers."),
    row<&settings::wd_ipc_socket_dir>(
        "wd_ipc_socket_dir", socket_directory,
        "Directory of the Unix socket through which local tools talk to the watchdog.")
        .without_effect("the watchdog has no socket for local tools: use PCP or REST"),
    row<&settings::wd_life_point>("wd_life_point", "3",
                                  "Number of consecutive failures after which a query-mode life "
                                  "check of a watchdog node fails."),
    row<&settings::wd_lifecheck_dbname>("wd_lifecheck_dbname", "template1",
                                        "Database name for the query-mode life check.")
        .at_reload(),
    row<&settings::wd_lifecheck_method>(
        "wd_lifecheck_method", "heartbeat",
        "How watchdog nodes check each other. Heartbeats are always used; query also tests each "
        "node's client port; external has no effect."),
    row<&settings::wd_lifecheck_password>(
        "wd_lifecheck_password", "",
        "Password for wd_lifecheck_user (plain, TEXT- or AES-prefixed; md5 is refused); empty "
        "means look it up in pool_passwd.")
        .at_reload()
        .password(),
    row<&settings::wd_lifecheck_query>(
        "wd_lifecheck_query", "SELECT 1",
        "Query sent to the other watchdog nodes when wd_lifecheck_method is query.")
        .command(),
    row<&settings::wd_lifecheck_user>("wd_lifecheck_user", "",
                                      "User name for the query-mode life check.")
        .at_reload(),
    row<&settings::wd_listen_address>("wd_listen_address", "",
                                      "Overrides the local hostname entry as the address that the "
                                      "watchdog listens on; * means all.")
        .from("4.7.1"),
    row<&settings::wd_listen_port>(
        "wd_listen_port", "0",
        "Overrides the local wd_port entry as the port that the watchdog listens on.")
        .range(1024, 65535)
        .from("4.7.1"),
    row<&settings::wd_lost_node_removal_timeout>(
        "wd_lost_node_removal_timeout", "0",
        "Time after which a lost watchdog node stops counting as a cluster member; 0 disables "
        "removal.")
        .at_reload()
        .without_effect(fixed_quorum),
    row<&settings::wd_monitoring_interfaces_list>(
        "wd_monitoring_interfaces_list", "",
        "Network interfaces whose link state is monitored; any means all but loopback and an empty "
        "list disables it."),
    row<&settings::wd_no_show_node_removal_timeout>(
        "wd_no_show_node_removal_timeout", "0",
        "Time after which a configured watchdog node that never appeared stops counting as a "
        "cluster member; 0 disables removal.")
        .at_reload()
        .from("4.3.1")
        .without_effect(fixed_quorum),
    row<&settings::wd_priority>("wd_priority", "1",
                                "Priority of this node in watchdog leader elections; the node with "
                                "the highest value is the first candidate."),
    row<&settings::wd_remove_shutdown_nodes>(
        "wd_remove_shutdown_nodes", "off",
        "Drops a watchdog node that shut down cleanly from cluster membership at once, shrinking "
        "the vote count.")
        .at_reload()
        .without_effect(fixed_quorum),
    row<&settings::wd_ssl>(
        "wd_ssl", "off",
        "Uses TLS between watchdog nodes. Each node presents ssl_cert, which must be signed by "
        "ssl_ca_cert and issued for the node's hostname. Must be the same on all watchdog nodes.")
        .ours(),
    row<&settings::wd_terminate_lost_connections>(
        "wd_terminate_lost_connections", "off",
        "Terminate all server sessions from the host of a watchdog node when that host is lost. "
        "sr_check_user must be a superuser, or have pg_monitor and pg_signal_backend.")
        .at_reload()
        .ours(),
};

constexpr section watchdog_sections[] = {
    {"watchdog", watchdog_rows},
};

}  // namespace

std::span<const section> watchdog_parameters()
{
    return watchdog_sections;
}

}  // namespace pgtorii::config
