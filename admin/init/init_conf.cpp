#include "admin/init/init_conf.hpp"

#include "config/pgbouncer/conf_writer.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace pgtorii::admin::init {
namespace {

constexpr std::string_view failover_template = R"(
# Automatic failover with synchronous replication. Commits then wait for a standby.
# Run ALTER ROLE {} SUPERUSER on the primary, and enable both lines.
# Then run pgtorii reload and pgtorii check.
#auto_promote = on
#synchronous_mode = on
)";

class conf_maker {
public:
    explicit conf_maker(const plan& setup) : setup_(setup) {}

    void set(const std::string& name, const std::string& value, std::string comment = {})
    {
        if (const auto error = conf_.set(name, value, std::move(comment)))
            throw failure{error->message};
    }

    void set_host()
    {
        const auto& host = setup_.host;
        set("listen_addresses", setup_.opts.listen_addresses,
            setup_.opts.is_multi_host() ? "" : "use * to accept connections from other hosts");
        set("port", std::to_string(host.port));
        set("pcp_port", std::to_string(host.pcp_port));
        set("rest_port", std::to_string(host.rest_port),
            "status page; the user and password are in pcppass");
        set("unix_socket_directories", host.socket_directory);
        set("pcp_socket_dir", host.socket_directory);
        set("pid_file_name", host.pid_file);
        set("work_dir", host.work_dir);
        set("ssl", "on");
        set("ssl_cert", "server.crt", "self-signed; replace it with one that clients can verify");
        set("ssl_key", "server.key");
    }

    void set_servers()
    {
        const auto& cluster = setup_.cluster;
        for (std::size_t i = 0; i < cluster.servers.size(); ++i) {
            const auto& server = cluster.servers[i];
            set(fmt::format("backend_hostname{}", i), server.where.host);
            set(fmt::format("backend_port{}", i), std::to_string(server.where.port));
            set(fmt::format("backend_weight{}", i), "1");
            set(fmt::format("backend_application_name{}", i), setup_.node_names[i]);
        }
    }

    void set_load_balancing()
    {
        const auto level = setup_.causal_reads();
        if (level == config::causality::off) return;
        if (level == config::causality::cluster) {
            set("causal_reads", "cluster", "reads see all earlier commits");
        } else {
            set("causal_reads", "global", "reads see all earlier commits through this pgtorii");
            set("causal_reads_by_table", "on", "tables that are not written stay on the standbys");
        }
        set("load_balance_driver_transactions", "on",
            "also balances pgjdbc's transactions; keep causal_reads with it");
        if (setup_.cluster.servers.size() < 3) return;
        // A weight of 0 would stay with its node in a failover, and make causal reads wait. Of the
        // three redirect lists, this one has the lowest priority.
        set("user_redirect_preference_list", ".*:standby",
            "keeps reads off the primary; put your own entries before this one");
        set("prefer_lower_delay_standby", "on", "another standby replaces one that is unfit");
    }

    void set_pools()
    {
        set("num_init_children", std::to_string(setup_.pool_size()),
            fmt::format("server connections per node; the server allows {}",
                        setup_.smallest_server_limit()));
        set("max_pool", "1", "all users and databases share them, and one may use them all");
        set("pool_mode", "session",
            "use transaction to share server connections among connected clients");
        set("defer_state_check", "on", "dynamic SQL costs a session one state check a second");
        set("analyze_nonstandard_texts", "on", "also balances sessions in encodings such as SJIS");
        set("catalog_read_ahead", "on", "looks up a schema's tables in batches");
        set("prepared_statement_memory_max", "1GB", "ends clients that leak prepared statements");
        set("fact_cache_size", "32MB", "for each worker; keeps thousands of statements parsed");
        if (setup_.opts.is_multi_host())
            set("backend_pid_source", "session",
                "pg_backend_pid() returns the ID reported at login");
        else
            set("backend_pid_source", "auto",
                "pg_backend_pid() returns the server's ID in session pooling");
    }

    void set_logins()
    {
        const auto& where = setup_.where;
        const auto& cluster = setup_.cluster;
        for (const std::string prefix : {"sr_check", "health_check"}) {
            set(prefix + "_user", cluster.role, "its password is in pool_passwd");
            set(prefix + "_database", where.login.database);
        }
        set("enable_pool_hba", "on");
        if (!cluster.can_read_passwords) return;
        set("auth_query", fmt::format("SELECT * FROM {}.secret_of($1)", cluster.role),
            "setup.sql creates it");
        set("auth_query_exact_user", "on");
        set("auth_user", cluster.role);
        set("auth_dbname", where.login.database);
    }

    /// Sets the backend_ssl_* parameters. The client certificate of the connection string is the
    /// administrator's, and is left out.
    void set_tls_to_servers()
    {
        set("backend_ssl_mode", server_ssl_mode(setup_));
        const auto set_file = [this](const char* name, const std::string& path, const char* copy) {
            if (!path.empty())
                set(name, setup_.opts.is_multi_host() && path != "system" ? copy : path);
        };
        set_file("backend_ssl_ca_cert", setup_.where.tls.backend_ssl_ca_cert, copied_ca_name);
        set_file("backend_ssl_crl_file", setup_.where.tls.backend_ssl_crl_file, copied_crl_name);
    }

    void set_health_check_timing()
    {
        const auto times = health_check_timing_for(setup_.opts.detection_time);
        set("health_check_period", std::to_string(times.period),
            fmt::format("with the timeout and one retry, a lost host is detected within {} s",
                        setup_.opts.detection_time.count()));
        set("health_check_timeout", std::to_string(times.timeout));
        set("connect_timeout", std::to_string(times.timeout * 1000));
        set("health_check_max_retries", "1");
        set("health_check_retry_delay", std::to_string(health_check_timing::retry_delay));
        set("sr_check_period", std::to_string(std::clamp(times.period, 2, 10)));
    }

    void set_watchdog(std::string_view interface, std::string_view key)
    {
        set("use_watchdog", "on");
        set("wd_authkey", std::string{key});
        set("wd_listen_address", "*", "a host may resolve its own name to a loopback address");
        set("wd_heartbeat_deadtime",
            std::to_string(health_check_timing_for(setup_.opts.detection_time).leader_timeout));
        for (std::size_t i = 0; i < setup_.opts.hosts.size(); ++i) {
            set(fmt::format("hostname{}", i), setup_.opts.hosts[i]);
            set(fmt::format("wd_port{}", i), std::to_string(setup_.host.wd_port));
            set(fmt::format("pgpool_port{}", i), std::to_string(setup_.host.port));
        }
        if (setup_.site.virtual_ip.empty()) return;
        const auto ip_arguments =
            fmt::format("$_IP_$/{} dev {}", setup_.site.prefix_bits, interface);
        set("delegate_ip", setup_.site.virtual_ip);
        set("if_up_cmd", "ip addr add " + ip_arguments);
        set("if_down_cmd", "ip addr del " + ip_arguments);
        set("arping_cmd", fmt::format("arping -U $_IP_$ -w 1 -I {}", interface));
    }

    void set_failover()
    {
        set("sr_check_user", setup_.failover_role(), "promotes; its password is in pool_passwd");
        set("auto_promote", "on");
        set("synchronous_mode", setup_.opts.is_synchronous ? "on" : "off",
            "if on, commits wait for a standby, and a failover loses none");
        set("synchronize_parameters", "on", "allows pgtorii set-parameter");
        if (!setup_.enables_rejoin()) return;
        set("pcp_listen_addresses", "*", "pgtorii rejoin asks for the primary here");
        set("pcp_rejoin_user", rejoin_pcp_user);
        set("wd_terminate_lost_connections", "on", "releases the locks of a lost host");
    }

    std::string text() const
    {
        return "# Generated by pgtorii init. pgtorii --print-sample-config shows all "
               "parameters.\n" +
               conf_.text();
    }

private:
    const plan& setup_;
    config::conf_writer conf_;
};

}  // namespace

std::string server_ssl_mode(const plan& setup)
{
    const auto& given = setup.where.tls;
    const auto& row = *config::find_plain("backend_ssl_mode");
    const bool can_require_tls = given.backend_ssl_mode == config::server_tls::prefer &&
                                 std::ranges::all_of(setup.cluster.servers, &found_server::has_tls);
    return can_require_tls ? "require" : config::to_text(row, row.get(given, 0));
}

std::string conf_text(const plan& setup, std::string_view interface, std::string_view watchdog_key)
{
    conf_maker conf{setup};
    conf.set_host();
    conf.set_servers();
    conf.set_load_balancing();
    conf.set_pools();
    conf.set_logins();
    conf.set_health_check_timing();
    conf.set_tls_to_servers();
    if (setup.opts.is_multi_host()) conf.set_watchdog(interface, watchdog_key);
    if (setup.enables_failover()) conf.set_failover();
    const auto& cluster = setup.cluster;
    const bool offers_failover =
        cluster.servers.size() > 1 && cluster.is_superuser && !setup.enables_failover();
    return conf.text() + (offers_failover ? fmt::format(failover_template, cluster.role) : "");
}

std::string hba_text(const plan& setup)
{
    const auto& cluster = setup.cluster;
    std::string text;
    if (setup.enables_failover()) {
        text = fmt::format("# pgtorii knows this superuser's password. Keep these lines first.\n"
                           "local    all  {0}       reject\n"
                           "host     all  {0}  all  reject\n",
                           setup.failover_role());
    }
    const auto* method = cluster.uses_md5 ? "md5" : "scram-sha-256";
    if (!cluster.can_read_passwords) {
        text +=
            "# pgtorii cannot read the stored passwords, so clients send theirs: keep hostssl.\n";
        method = "password";
    }
    return text +
           fmt::format(
               "# The servers see only pgtorii's address, so restrict client addresses here.\n"
               "local    all  all                {0}\n"
               "host     all  all  127.0.0.1/32  {0}\n"
               "host     all  all  ::1/128       {0}\n"
               "hostssl  all  all  all           {0}\n",
               method);
}

}  // namespace pgtorii::admin::init
