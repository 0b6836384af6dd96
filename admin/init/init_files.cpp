#include "admin/init/init_files.hpp"

#include "admin/check/check_findings.hpp"
#include "admin/init/init_names.hpp"
#include "config/auth/password_cipher.hpp"
#include "config/pgbouncer/conf_writer.hpp"
#include "core/links/connection_budget.hpp"
#include "core/runtime/self_signed.hpp"
#include "core/runtime/tls_context.hpp"
#include "protocol/pcp_packet.hpp"
#include "protocol/scram_keys.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace pgtorii::admin::init {

namespace {

constexpr std::string_view setup_sql =
    R"(-- The role that pgtorii uses to monitor the servers and to look up client passwords.
-- Run it once on the primary, as a superuser, in database {2}.
BEGIN;
CREATE ROLE {0} LOGIN PASSWORD '{1}' IN ROLE pg_monitor;
GRANT CONNECT ON DATABASE {2} TO {0};
CREATE SCHEMA {0};
CREATE FUNCTION {0}.secret_of(wanted text, OUT name text, OUT secret text)
    LANGUAGE sql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
    SELECT rolname, CASE WHEN rolvaliduntil < now() THEN NULL ELSE rolpassword END
    FROM pg_authid WHERE rolname = wanted AND rolcanlogin $$;
REVOKE ALL ON FUNCTION {0}.secret_of(text) FROM PUBLIC;
GRANT USAGE ON SCHEMA {0} TO {0};
GRANT EXECUTE ON FUNCTION {0}.secret_of(text) TO {0};
COMMIT;
)";

constexpr std::string_view failover_offer = R"(
# Automatic failover with synchronous replication. Commits then wait for a standby.
# Run ALTER ROLE {} SUPERUSER on the primary, enable both lines, and run pgtorii check.
#auto_promote = on
#synchronous_mode = on
)";

template <class Optional>
auto required(Optional made)
{
    if (!made)
        throw failure{"could not perform cryptographic operation: OpenSSL reported an error"};
    return std::move(*made);
}

int smallest_server_limit(const survey& cluster)
{
    return std::ranges::min(cluster.servers, {}, &found_server::connection_count_max)
        .connection_count_max;
}

class conf_maker {
public:
    void set(const std::string& name, const std::string& value, std::string remark = {})
    {
        if (const auto wrong = conf_.set(name, value, std::move(remark)))
            throw failure{wrong->message};
    }

    void set_host(const host_plan& host)
    {
        set("listen_addresses", host.listen_addresses,
            "use * to accept connections from other hosts");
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

    void set_servers(const survey& cluster)
    {
        const auto names = node_names_of(cluster);
        for (std::size_t i = 0; i < cluster.servers.size(); ++i) {
            const auto& server = cluster.servers[i];
            set(fmt::format("backend_hostname{}", i), server.where.host);
            set(fmt::format("backend_port{}", i), std::to_string(server.where.port));
            set(fmt::format("backend_weight{}", i), "1");
            set(fmt::format("backend_application_name{}", i), names[i]);
        }
        if (cluster.servers.size() > 1) {
            set("causal_reads", "global", "reads see all earlier commits");
            set("causal_reads_by_table", "on", "tables that are not written stay on the standbys");
            set("load_balance_read_write_transactions", "off",
                "only READ ONLY transactions and single statements use standbys");
        }
    }

    void set_pools(const survey& cluster)
    {
        set("num_init_children", std::to_string(pool_size_for(cluster)),
            fmt::format("server connections per node; the server allows {}",
                        smallest_server_limit(cluster)));
        set("max_pool", "1", "all users and databases share them, and one may use them all");
        set("pool_mode", "session",
            "use transaction to share server connections among connected clients");
        set("backend_pid_source", "session", "pg_backend_pid() returns the ID reported at login");
    }

    void set_logins(const target& where, const survey& cluster)
    {
        for (const std::string prefix : {"sr_check", "health_check"}) {
            set(prefix + "_user", cluster.role, "its password is in pool_passwd");
            set(prefix + "_database", where.login.database);
        }
        set("health_check_period", "5");
        set("health_check_max_retries", "2");
        set("enable_pool_hba", "on");
        set("auth_query", fmt::format("SELECT * FROM {}.secret_of($1)", cluster.role),
            "setup.sql creates it");
        set("auth_user", cluster.role);
        set("auth_dbname", where.login.database);
    }

    /// The client certificate of the connection string is the administrator's, and is left out.
    void set_tls_to_servers(const config::settings& given, const survey& cluster)
    {
        const auto& row = *config::find_plain("backend_ssl_mode");
        const bool is_everywhere = std::ranges::all_of(cluster.servers, &found_server::has_tls);
        const bool is_raised =
            given.backend_ssl_mode == config::server_tls::prefer && is_everywhere;
        set("backend_ssl_mode", is_raised ? "require" : config::to_text(row, row.get(given, 0)));
        if (!given.backend_ssl_ca_cert.empty())
            set("backend_ssl_ca_cert", given.backend_ssl_ca_cert);
        if (!given.backend_ssl_crl_file.empty())
            set("backend_ssl_crl_file", given.backend_ssl_crl_file);
    }

    std::string text() const
    {
        return "# Generated by pgtorii init. pgtorii --print-sample-config shows all "
               "parameters.\n" +
               conf_.text();
    }

private:
    config::conf_writer conf_;
};

std::string conf_text(const target& where, const survey& cluster, const host_plan& host)
{
    conf_maker conf;
    conf.set_host(host);
    conf.set_servers(cluster);
    conf.set_pools(cluster);
    conf.set_logins(where, cluster);
    conf.set_tls_to_servers(where.tls, cluster);
    return conf.text() +
           (cluster.servers.size() > 1 ? fmt::format(failover_offer, cluster.role) : "");
}

std::string hba_text(const survey& cluster)
{
    return fmt::format(
        "# The servers see only pgtorii's address, so restrict client addresses here.\n"
        "local    all  all                {0}\n"
        "host     all  all  127.0.0.1/32  {0}\n"
        "host     all  all  ::1/128       {0}\n"
        "hostssl  all  all  all           {0}\n",
        cluster.keeps_md5 ? "md5" : "scram-sha-256");
}

/// In double quotes, and on one line even in a comment.
std::string sql_identifier(std::string_view name)
{
    if (name.find_first_of("\n\r") != name.npos)
        throw failure{"database name must not contain a line break"};
    return check::sql_name(name);
}

}  // namespace

int pool_size_for(const survey& cluster)
{
    const int limit = smallest_server_limit(cluster);
    return std::max(1, limit - limit / 10 - core::own_connection_count_max);
}

std::vector<new_file> make_files(const target& where, const survey& cluster, const host_plan& host)
{
    const auto key = required(config::random_secret());
    const auto password = required(config::random_secret());
    const auto pcp_password = required(config::random_secret());
    const auto sealed = required(config::encrypt_password(password.view(), key.view()));
    // Neither the terminal nor the server's log gets the password itself.
    const auto verifier = required(protocol::scram_verifier::from_password(password.view()));
    runtime::certificate_pair tls;
    try {
        tls = runtime::make_self_signed(host.name);
    } catch (const runtime::tls_failure& wrong) {
        throw failure{wrong.what()};
    }
    std::vector<new_file> files;
    const auto add = [&files](std::string_view content, bool is_public = false) {
        files.push_back({file_names.at(files.size()), config::secret{content}, is_public});
    };
    add(conf_text(where, cluster, host), true);
    add(hba_text(cluster), true);
    add(fmt::format("{}:AES{}\n", cluster.role, sealed));
    add(fmt::format("{}\n", key.view()));
    add(fmt::format("admin:{}\n", protocol::pcp_stored_hash(pcp_password.view())));
    add(fmt::format("*:{}:admin:{}\n", host.pcp_port, pcp_password.view()));
    add(tls.certificate, true);
    add(tls.key.view());
    add(fmt::format(setup_sql, cluster.role, verifier.to_text(),
                    sql_identifier(where.login.database)));
    return files;
}

}  // namespace pgtorii::admin::init
