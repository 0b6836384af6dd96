#include "admin/init/init_survey.hpp"

#include "admin/check/check_findings.hpp"
#include "admin/cli/blocking.hpp"
#include "admin/cli/server_challenge.hpp"
#include "admin/init/init_names.hpp"
#include "config/text/text.hpp"
#include "core/base/sql_text.hpp"
#include "core/runtime/tls/tls_context.hpp"
#include "ha/client/conninfo.hpp"
#include "ha/client/sql_connection_io.hpp"
#include "ha/orders/slot_order.hpp"
#include "ha/record/standby_names.hpp"
#include "ha/view/number_text.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <filesystem>
#include <optional>
#include <sys/stat.h>
#include <thread>

namespace pgtorii::admin::init {

namespace {

constexpr std::chrono::seconds server_timeout{10};

/// Lists the address and name of each physical standby. A logical WAL sender is excluded
/// because it has a database, and a base backup because it is not streaming.
constexpr const char* receivers_sql =
    "SELECT COALESCE(r.client_hostname, pg_catalog.host(r.client_addr)), r.application_name"
    " FROM pg_catalog.pg_stat_replication r JOIN pg_catalog.pg_stat_activity a USING (pid)"
    " WHERE a.datname IS NULL AND r.state IN ('streaming', 'catchup')"
    " AND r.application_name NOT IN ('pg_basebackup', 'pg_receivewal', 'barman_receive_wal')"
    " ORDER BY r.application_name, r.client_addr";

constexpr const char* settings_sql =
    "SELECT pg_catalog.current_setting('ssl'), pg_catalog.current_setting('is_superuser'),"
    " pg_catalog.current_setting('password_encryption'),"
    " (SELECT setting FROM pg_catalog.pg_settings WHERE name = 'unix_socket_directories')";

constexpr const char* privileges_sql =
    "SELECT rolsuper OR rolcreaterole,"
    " pg_catalog.has_table_privilege('pg_catalog.pg_authid', 'SELECT')"
    " AND pg_catalog.has_database_privilege(pg_catalog.current_database(), 'CREATE'),"
    " pg_catalog.current_setting('synchronous_standby_names'),"
    " pg_catalog.current_setting('server_version_num')::int / 10000"
    " FROM pg_catalog.pg_roles WHERE rolname = CURRENT_USER";

constexpr const char* rewind_sql = "SELECT pg_catalog.current_setting('config_file'), "
                                   "pg_catalog.current_setting('data_directory'),"
                                   " 'on' IN (pg_catalog.current_setting('wal_log_hints'),"
                                   " pg_catalog.current_setting('data_checksums'))";

constexpr const char* slots_sql =
    "SELECT pg_catalog.current_setting('max_slot_wal_keep_size', true) <> '-1', count(*) > 0,"
    " pg_catalog.current_setting('max_replication_slots')::int - count(*)"
    " FROM pg_catalog.pg_replication_slots";

constexpr const char* standby_name_sql =
    "SELECT (SELECT setting FROM pg_catalog.pg_settings WHERE name = 'primary_conninfo'),"
    " pg_catalog.current_setting('cluster_name')";

constexpr const char* unused_role_name_sql =
    "SELECT name FROM (SELECT n, 'pgtorii' || CASE WHEN n > 1 THEN '_' || n ELSE '' END AS name"
    " FROM pg_catalog.generate_series(1, 1000) n) names"
    " WHERE NOT EXISTS (SELECT FROM pg_catalog.pg_roles"
    " WHERE rolname IN (name, name || '_failover', name || '_rejoin'))"
    " AND NOT EXISTS (SELECT FROM pg_catalog.pg_namespace"
    " WHERE nspname IN (name, name || '_rejoin')) ORDER BY n LIMIT 1";

using text_row = std::array<std::string, 4>;
using text_rows = std::vector<text_row>;

/// Runs queries on servers, each on a new connection.
class server_access {
public:
    explicit server_access(const target& where) : where_(where)
    {
        try {
            tls_ = runtime::make_tls_contexts(where.tls).servers;
        } catch (const runtime::tls_failure& error) {
            throw failure{error.what()};
        }
    }

    ha::observation probe(const address& at) const
    {
        const auto node = node_at(at);
        return run_blocking<ha::observation>([&](runtime::executor executor) {
            return probe_once(executor, node, ha::look_for::role, tls_);
        });
    }

    /// Returns the rows of the result, with four columns each. NULL is an empty string.
    text_rows ask_for_rows(const address& at, const std::string& sql) const
    {
        return run_blocking<text_rows>(
            [&](runtime::executor executor) { return run_query(executor, at, sql); });
    }

    /// Returns the last such row, or an empty one.
    text_row ask(const address& at, const std::string& sql) const
    {
        auto rows = ask_for_rows(at, sql);
        return rows.empty() ? text_row{} : std::move(rows.back());
    }

    /// Polls until the query returns a row. Ignores errors and timeouts, because the subsequent
    /// `pgtorii check` reports that server.
    void wait_for_row(const address& at, const std::string& sql, clock::time_point until) const
    {
        try {
            while (ask(at, sql)[0].empty() && clock::now() < until)
                std::this_thread::sleep_for(std::chrono::milliseconds{50});
        } catch (const failure&) {
            return;
        }
    }

private:
    ha::node_config node_at(const address& at) const
    {
        ha::node_config node;
        node.hostname = at.host;
        node.port = at.port;
        node.login = node.health_login = where_.login;
        node.connect_timeout = node.check_timeout = server_timeout;
        return node;
    }

    runtime::awaitable<text_rows> run_query(runtime::executor executor, const address& at,
                                            const std::string& sql) const
    {
        ha::sql_connection connection(executor, node_at(at), tls_, server_timeout);
        co_await connection.ask(sql);
        if (!connection.cause().empty())
            throw failure{fmt::format("{}: {}", at.text(), config::printable(connection.cause()))};
        text_rows rows;
        for (const auto& row : connection.rows()) {
            auto& texts = rows.emplace_back();
            for (std::size_t i = 0; i < texts.size(); ++i) texts[i] = row[i].text;
        }
        co_return rows;
    }

    const target& where_;
    runtime::tls_context_ptr tls_;
};

bool is_local(std::string_view host)
{
    return host.empty() || host.starts_with('/') || host == "localhost" ||
           host.starts_with("127.") || host == "::1";
}

/// Returns the ports of the other local servers that have the same owner as this one. Other users'
/// sockets are skipped, because the process listening there would receive the password.
std::vector<int> other_local_ports(std::string_view socket_directories, int own_port)
{
    constexpr std::string_view prefix = ".s.PGSQL.";
    std::vector<int> ports;
    for (const auto directory : config::split_list(socket_directories, ',')) {
        struct stat own{};
        if (::stat(fmt::format("{}/{}{}", directory, prefix, own_port).c_str(), &own) != 0)
            continue;
        std::error_code ignored;
        for (const auto& entry : std::filesystem::directory_iterator{directory, ignored}) {
            const auto name = entry.path().filename().string();
            if (!name.starts_with(prefix)) continue;
            const auto port =
                ha::number_from<int>(std::string_view{name}.substr(prefix.size()), 10);
            struct stat other{};
            if (port && *port != own_port && ::lstat(entry.path().c_str(), &other) == 0 &&
                other.st_uid == own.st_uid)
                ports.push_back(*port);
        }
    }
    std::ranges::sort(ports);
    return ports;
}

class cluster_explorer {
public:
    cluster_explorer(target& where, const std::vector<std::string>& known_hosts)
        : where_(where),
          known_hosts_(known_hosts),
          servers_(where)
    {
    }

    survey run(const std::vector<address>& named, const secret_prompt& ask)
    {
        const auto primary = find_primary(ask);
        for (const auto& each : where_.servers) {
            if (each != primary) add_specified_standby(each);
        }
        for (const auto& each : named) add_specified_standby(each);
        for (std::size_t i = 0; i < survey_.servers.size(); ++i) add_receivers_of(i);
        name_primary();
        survey_.role = servers_.ask(primary, unused_role_name_sql)[0];
        read_privileges(primary);
        if (survey_.is_superuser) {
            read_directories();
            read_slots();
        }
        return std::move(survey_);
    }

private:
    /// Additional data about a server, needed only during discovery.
    struct server_details {
        ha::server_facts facts;
        std::string socket_directories;
        /// The server whose row of pg_stat_replication is matched to this one.
        std::optional<std::size_t> sender{};
    };

    void read_privileges(const address& primary)
    {
        const auto row = servers_.ask(primary, privileges_sql);
        survey_.can_create_roles = row[0] == "t";
        survey_.can_read_passwords = row[1] == "t";
        survey_.synchronous_names = row[2];
        survey_.major = ha::number_from<int>(row[3], 10).value_or(0);
    }

    void read_directories()
    {
        for (auto& each : survey_.servers) {
            const auto row = servers_.ask(each.where, rewind_sql);
            each.config_directory = std::filesystem::path{row[0]}.parent_path();
            each.data_directory = row[1];
            each.can_rewind = row[2] == "t";
        }
    }

    void read_slots()
    {
        constexpr int spare_slot_count = 2;  // for pg_basebackup and the like
        int free_count = 0;                  // on the primary
        for (std::size_t i = 0; i < survey_.servers.size(); ++i) {
            auto& server = survey_.servers[i];
            const auto row = servers_.ask(server.where, slots_sql);
            server.limits_slots = row[0] == "t";
            server.has_slots = row[1] == "t";
            if (i == 0) free_count = ha::number_from<int>(row[2], 10).value_or(0);
            if (server_details_[i].sender != 0U ||
                !servers_.ask(server.where, "SHOW primary_slot_name")[0].empty())
                continue;
            const auto name = ha::default_slot_name(static_cast<int>(i));
            const auto is_taken = servers_.ask(
                survey_.servers.front().where,
                "SELECT 'yes' FROM pg_catalog.pg_replication_slots WHERE slot_name = " +
                    quote_literal(name));
            server.needs_slot = is_taken[0].empty() && free_count-- > spare_slot_count;
            server.lacks_slot = !server.needs_slot;
        }
    }

    /// Sets the name that the primary would have as a standby, unless a standby already uses it.
    void name_primary()
    {
        auto& primary = survey_.servers.front();
        const auto row = servers_.ask(primary.where, standby_name_sql);
        auto options = ha::read_conninfo(ha::without_seal(row[0])).value_or(ha::conninfo_options{});
        for (const auto& name : {options["application_name"], row[1]}) {
            const auto has_name = [&](const auto& each) {
                return ha::normalized_name(each.application_name) == ha::normalized_name(name);
            };
            if (primary.application_name.empty() &&
                std::ranges::none_of(survey_.servers, has_name) &&
                std::ranges::none_of(server_details_.front().facts.receivers, has_name))
                primary.application_name = name;
        }
    }

    address find_primary(const secret_prompt& ask)
    {
        std::string why;
        for (const auto& at : where_.servers) {
            auto observed = servers_.probe(at);
            if (observed.failure == ha::errc::password_missing) {
                const auto typed = ask(fmt::format("Password for user {}: ", where_.login.user));
                if (!typed || typed->empty())
                    throw failure{
                        "server requires a password: enter it at the prompt, or set PGPASSWORD"};
                where_.login.password = typed->view();
                observed = servers_.probe(at);
            }
            if (observed.verdict == ha::verdict::answered && !observed.facts.in_recovery) {
                add(at, observed.facts);
                return at;
            }
            why += fmt::format("\n{}: {}", at.text(),
                               observed.verdict == ha::verdict::answered
                                   ? "server is a standby; specify its primary"
                                   : config::printable(check::cause_of(observed)));
        }
        throw failure{"could not connect to a primary" + why};
    }

    void add(const address& at, const ha::server_facts& facts)
    {
        const auto row = servers_.ask(at, settings_sql);
        if (survey_.servers.empty()) {
            survey_.is_superuser = row[1] == "on";
            survey_.uses_md5 = row[2] == "md5";
        } else if (servers_.ask(at, "SHOW hot_standby_feedback")[0] == "off") {
            survey_.warnings.push_back(fmt::format(
                "hot_standby_feedback is off on {}, so long reads and cursors there can fail with "
                "SQLSTATE 40001: turn it on in postgresql.conf",
                at.text()));
        }
        survey_.servers.push_back({.where = at,
                                   .application_name = {},
                                   .connection_count_max = facts.connection_count_max,
                                   .has_tls = row[0] == "on"});
        server_details_.push_back({facts, row[3]});
    }

    /// Adds the server if it is a standby of this cluster and is not known under another address.
    /// Returns an empty string for a standby of this cluster, and otherwise the reason.
    std::string try_standby(const address& at)
    {
        if (std::ranges::count(survey_.servers, at, &found_server::where) > 0) return {};
        const auto observed = servers_.probe(at);
        if (observed.verdict != ha::verdict::answered)
            return config::printable(check::cause_of(observed));
        if (observed.facts.system_identifier != server_details_.front().facts.system_identifier)
            return "server belongs to another cluster";
        if (!observed.facts.in_recovery) return "server is not a standby";
        const bool is_known = std::ranges::any_of(server_details_, [&](const server_details& each) {
            return each.facts.start_time == observed.facts.start_time;
        });
        if (!is_known) add(at, observed.facts);
        return {};
    }

    void add_specified_standby(const address& at)
    {
        if (const auto why = try_standby(at); !why.empty())
            throw failure{fmt::format("{}: {}", at.text(), why)};
    }

    /// Matches a name from pg_stat_replication to a known standby that has this name, or else to
    /// one whose name is unknown. Returns false if there is neither.
    bool match_standby(std::string_view name, std::size_t sender)
    {
        for (const bool must_match : {true, false}) {
            for (std::size_t i = 1; i < server_details_.size(); ++i) {
                const auto& own = server_details_[i].facts.standby_name;
                if (server_details_[i].sender || (must_match ? own != name : !own.empty()))
                    continue;
                server_details_[i].sender = sender;
                if (must_match) survey_.servers[i].application_name = name;
                return true;
            }
        }
        return false;
    }

    /// Returns the addresses to try for a standby, whose port its upstream server (`sender`) does
    /// not know. The ports are the sender's own, 5432 and, on this host, those of the Unix sockets
    /// beside the sender's.
    std::vector<address> candidate_addresses(std::string_view host, std::size_t sender) const
    {
        const auto& from = survey_.servers[sender].where;
        const std::string standby_host{is_local(host) ? std::string_view{from.host} : host};
        std::vector<int> ports{from.port};
        if (is_local(host)) {
            std::ranges::copy(
                other_local_ports(server_details_[sender].socket_directories, from.port),
                std::back_inserter(ports));
        }
        if (!is_local(standby_host) && std::ranges::count(ports, 5432) == 0) ports.push_back(5432);
        std::vector<address> addresses;
        // Prefer host names: certificates and password files usually contain names, and a failover
        // points the standbys at backend_hostname.
        if (!host.empty() && host != "127.0.0.1" && host != "::1") {
            auto names = known_hosts_;
            std::erase_if(names, [&](const auto& each) {
                return !resolves_only_to(each, std::string{host});
            });
            std::ranges::copy(host_names_of(std::string{host}, from.host),
                              std::back_inserter(names));
            for (const auto& name : names) {
                for (const int port : ports) addresses.push_back({name, port});
            }
        }
        // A standby with another loopback address may listen only on that address.
        if (host.starts_with("127.") && host != standby_host && is_local(standby_host))
            addresses.push_back({std::string{host}, from.port});
        for (const int port : ports) addresses.push_back({standby_host, port});
        return addresses;
    }

    void add_receivers_of(std::size_t sender)
    {
        const auto from = survey_.servers[sender].where;
        const auto receivers = servers_.ask_for_rows(from, receivers_sql);
        const auto& rows = server_details_[sender].facts.receivers;
        if (std::ranges::any_of(rows, [](const auto& each) { return each.state.empty(); })) {
            survey_.warnings.push_back(
                fmt::format("user {} lacks permission to see the standbys of {}: connect as a "
                            "superuser or a member of pg_monitor, or specify them with --standby",
                            config::in_quotes(where_.login.user), from.text()));
        }
        for (const auto& each : receivers) add_receiver(each[0], each[1], sender);
    }

    void add_receiver(std::string_view host, std::string_view name, std::size_t sender)
    {
        if (match_standby(name, sender)) return;
        std::string tried;
        for (const auto& at : candidate_addresses(host, sender)) {
            const auto why = try_standby(at);
            if (match_standby(name, sender)) return;
            if (!why.empty()) tried += fmt::format(" ({}: {})", at.text(), why);
        }
        survey_.warnings.push_back(fmt::format(
            "standby {} at {} is omitted: it was not found{}; specify it with --standby HOST:PORT, "
            "or add it to pgpool.conf",
            config::in_quotes(name), host.empty() ? "[local]" : config::printable(host), tried));
    }

    target& where_;
    const std::vector<std::string>& known_hosts_;
    server_access servers_;
    survey survey_;
    std::vector<server_details> server_details_;  // in the order of survey_.servers
};

}  // namespace

survey survey_cluster(target& where, const std::vector<address>& named,
                      const std::vector<std::string>& known_hosts, const secret_prompt& ask)
{
    return cluster_explorer{where, known_hosts}.run(named, ask);
}

void apply_sql(const target& where, const survey& cluster, const std::string& sql)
{
    const server_access servers{where};
    servers.ask(cluster.servers.front().where, sql);
    const auto has_role = fmt::format("SELECT 'yes' FROM pg_catalog.pg_roles WHERE rolname = {}",
                                      quote_literal(cluster.role));
    const auto until = clock::now() + server_timeout;
    for (const auto& each : cluster.servers) servers.wait_for_row(each.where, has_role, until);
}

void wait_for_standbys(const target& where, const survey& cluster,
                       const std::vector<std::string>& names)
{
    const server_access servers{where};
    const auto until = clock::now() + server_timeout;
    for (std::size_t i = 1; i < names.size(); ++i) {
        const auto& server = cluster.servers[i];
        const std::string streams =
            "SELECT 'yes' FROM pg_catalog.pg_stat_wal_receiver WHERE status = 'streaming' AND ";
        if (names[i] != server.application_name)
            servers.wait_for_row(server.where,
                                 fmt::format("{}strpos(conninfo, {}) > 0", streams,
                                             quote_literal(" application_name=" + names[i])),
                                 until);
        if (server.needs_slot)
            servers.wait_for_row(server.where, streams + "slot_name <> ''", until);
    }
}

std::vector<std::string> run_generated_sql(const target& where, const address& server,
                                           const std::vector<std::string>& queries)
{
    const server_access servers{where};
    std::vector<std::string> statements;
    for (const auto& each : queries) {
        const auto statement = servers.ask(server, each)[0];
        if (!statement.empty()) servers.ask(server, statements.emplace_back(statement));
    }
    return statements;
}

}  // namespace pgtorii::admin::init
