#include "config/parameters/parameter_tables.hpp"
#include "config/parameters/row.hpp"

namespace pgtorii::config {
namespace {

constexpr parameter connections_rows[] = {
    row<&settings::listen_addresses>(
        "listen_addresses", "localhost",
        "Addresses to listen on for clients; * is all interfaces and an empty value disables TCP. "
        "An address that cannot be bound is skipped with a warning; if none can be bound, startup "
        "fails."),
    row<&settings::listen_backlog_multiplier>(
        "listen_backlog_multiplier", "2",
        "Multiplied by num_init_children, the listen backlog, which is at least 4096.")
        .range(1, int_max),
    row<&settings::pcp_listen_addresses>("pcp_listen_addresses", "localhost",
                                         "Addresses to listen on for PCP administration clients; * "
                                         "is all interfaces and an empty value disables TCP."),
    row<&settings::pcp_port>("pcp_port", "9898", "TCP port for PCP administration clients.")
        .range(1024, 65535),
    row<&settings::pcp_socket_dir>(
        "pcp_socket_dir", socket_directory,
        "Directories in which PCP Unix sockets are created (a single directory before 4.5)."),
    row<&settings::port>("port", "9999", "TCP port for clients, also part of the Unix socket name.")
        .range(1024, 65535),
    row<&settings::serialize_accept>("serialize_accept", "off",
                                     "In Pgpool-II, takes a lock around accept so that only one "
                                     "idle worker process wakes per incoming client.")
        .without_effect("one process serves all clients, so there is nothing to serialize"),
    row<&settings::unix_socket_directories>(
        "socket_dir", socket_directory,
        "Directory in which the client Unix socket is created (4.3 only).")
        .old_name_of("unix_socket_directories"),
    row<&settings::unix_socket_directories>("unix_socket_directories", socket_directory,
                                            "Directories in which client Unix sockets are created.")
        .from("4.4"),
    row<&settings::unix_socket_group>(
        "unix_socket_group", "",
        "Group owner given to the client Unix sockets; empty keeps the process default.")
        .from("4.4"),
    row<&settings::unix_socket_permissions>(
        "unix_socket_permissions", "0777",
        "Mode bits of the client Unix sockets; write it with a leading 0 for octal.")
        .range(0, 0777)
        .octal()
        .from("4.4"),
    row<&settings::worker_threads>(
        "worker_threads", "0",
        "Maximum number of threads that serve clients; 0 allows one per CPU "
        "core, within the CPU limit of the container or service.")
        .range(0, 1024)
        .ours(),
    row<&settings::user_client_limit_list>(
        "user_client_limit_list", "",

        "Per-user limits on client connections, as user:number. The name * applies to each user "
        "that is not listed. Further clients are refused. A client counts after authentication, "
        "under the name that it has sent. The admin console is exempt.")
        .pairs_with_counts()
        .at_reload()
        .ours(),
    row<&settings::database_client_limit_list>(
        "database_client_limit_list", "",

        "Per-database limits on client connections, as database:number. The name * applies to "
        "each database that is not listed. Further clients are refused. An alias counts as a "
        "database of its own.")
        .pairs_with_counts()
        .at_reload()
        .ours(),
    row<&settings::max_client_connections>(
        "max_client_connections", "0",

        "Maximum number of client connections. Further clients are refused, but cancel requests "
        "are still accepted. With 0, only the system's open file limit applies. The server "
        "connections and about 400 other files count against that limit.")
        .at_reload()
        .ours(),
    row<&settings::message_size_max>(
        "message_size_max", "1GB",
        "Maximum size of a client message; a client that exceeds it is disconnected. Before "
        "authentication, PostgreSQL's limits apply: 10000 bytes for the startup packet, 64 kB for "
        "a password.")
        .in(unit::bytes)
        .range(10000, 1073741824)
        .at_reload()
        .ours(),
    row<&settings::shutdown_timeout>(
        "shutdown_timeout", "5s",
        "How long open transactions may continue after SIGINT, which stops the systemd service and "
        "the container. 0 terminates them immediately.")
        .range(0, 3600)
        .at_reload()
        .ours(),
    row<&settings::application_name_add_host>(
        "application_name_add_host", "off",

        "Appends the client's address and port to the application_name of its startup packet. In "
        "transaction pooling, this costs a SET whenever a connection passes to another client.")
        .at_reload()
        .ours(),
    row<&settings::tcp_keepalives_idle>(
        "tcp_keepalives_idle", "0",
        "Idle time of a client or server connection before a TCP keepalive is sent; 0 is the "
        "system's default.")
        .range(0, 32767)
        .ours(),
    row<&settings::tcp_keepalives_interval>(
        "tcp_keepalives_interval", "0",
        "Time between unanswered TCP keepalives; 0 is the system's default.")
        .range(0, 32767)
        .ours(),
    row<&settings::tcp_keepalives_count>(
        "tcp_keepalives_count", "0",
        "Number of unanswered TCP keepalives after which a connection is considered dead; 0 is the "
        "system's default.")
        .range(0, 127)
        .ours(),
    row<&settings::tcp_user_timeout>(
        "tcp_user_timeout", "0",
        "How long transmitted data may remain unacknowledged before a client or server connection "
        "is closed; 0 is the system's default.")
        .ours(),
    row<&settings::peer_hosts>(
        "peer_hosts", "",
        "Other pgtorii instances, as host or host:port, to which cancel requests for unknown "
        "sessions are forwarded. If empty, the watchdog nodes.")
        .at_reload()
        .ours(),
    row<&settings::proxy_protocol_networks>("proxy_protocol_networks", "",
                                            "Networks of load balancers, in CIDR notation, whose "
                                            "connections begin with a PROXY protocol header.")
        .at_reload()
        .ours(),
    row<&settings::so_reuseport>(
        "so_reuseport", "off",
        "Lets several instances listen on the same TCP port, so that they can be restarted one at "
        "a time. It cannot be used where pgtorii promotes servers.")
        .ours(),
};

constexpr parameter clustering_mode_rows[] = {
    row<&settings::backend_clustering_mode>(
        "backend_clustering_mode", "streaming_replication",
        "How backends are kept in sync, and so how queries are routed. native_replication and "
        "snapshot_isolation are refused at startup."),
    row<&settings::replication_mode>(
        "replication_mode", "off",
        "Enabled native replication before Pgpool-II 4.2; on is refused at startup."),
};

constexpr parameter backends_rows[] = {
    slot<&settings::backends, &backend::backend_hostname>(
        "backend_hostname", "",
        "Host name or address of the backend, or a socket directory when it starts with a slash; "
        "empty means the compiled-in socket directory.")
        .of_new_nodes(),
    slot<&settings::backends, &backend::backend_port>(
        "backend_port", "0",
        "TCP port of the backend with this node ID; a node exists only if its port is set.")
        .range(1024, 65535)
        .of_new_nodes(),
    slot<&settings::backends, &backend::backend_weight>(
        "backend_weight", "0",
        "Relative share of reads for this node; shares are normalised over all configured nodes.")
        .range(0, 100000000),
    slot<&settings::backends, &backend::backend_data_directory>(
        "backend_data_directory", "",
        "Data directory of the backend, used for recovery and in command placeholders; required on "
        "every node once a recovery stage command is set.")
        .of_new_nodes(),
    slot<&settings::backends, &backend::backend_application_name>(
        "backend_application_name", "",
        "application_name of the walreceiver of this standby, used to find its row in "
        "pg_stat_replication."),
    slot<&settings::backends, &backend::backend_flag>("backend_flag", "ALLOW_TO_FAILOVER",
                                                      "Node flags joined with |, case-sensitive."),
};

constexpr section connections_sections[] = {
    {"connections", connections_rows},
    {"clustering mode", clustering_mode_rows},
    {"backends", backends_rows},
};

}  // namespace

std::span<const section> connections_parameters()
{
    return connections_sections;
}

}  // namespace pgtorii::config
