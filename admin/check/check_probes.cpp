#include "admin/check/check_probes.hpp"

#include "admin/check/rehearsal_probes.hpp"
#include "admin/cli/server_challenge.hpp"
#include "config/parameters/address_lists.hpp"
#include "config/parameters/database_names.hpp"
#include "config/text/text.hpp"
#include "core/base/scope_exit.hpp"
#include "core/base/sql_text.hpp"
#include "core/cache/memcached_replies.hpp"
#include "core/login/user_directory.hpp"
#include "core/runtime/control/task_group.hpp"
#include "ha/client/address_source_io.hpp"
#include "ha/client/conninfo.hpp"
#include "ha/client/password_source_io.hpp"
#include "ha/client/probe_io.hpp"
#include "ha/client/sql_connection_io.hpp"
#include "ha/orders/sql_action_io.hpp"
#include "ha/patroni/patroni_io.hpp"
#include "ha/recovery/recovery_plan.hpp"
#include "ha/watchdog/watchdog_io.hpp"
#include "protocol/authentication.hpp"
#include "protocol/startup.hpp"

#include <boost/asio/io_context.hpp>
#include <fmt/format.h>

#include <algorithm>
#include <arpa/inet.h>
#include <array>
#include <chrono>
#include <map>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <utility>

namespace pgtorii::admin::check {

namespace {

using runtime::awaitable;

constexpr std::chrono::seconds default_probe_timeout{10};   // replaces a timeout of 0
constexpr std::chrono::seconds password_tests_timeout{20};  // for all users together
constexpr std::chrono::seconds memcached_timeout{2};
constexpr std::chrono::seconds watchdog_timeout{3};
constexpr std::size_t tested_password_count_max = 200;

std::optional<bool> bool_column(const ha::sql_connection& connection, std::size_t column)
{
    const auto value = connection.row()[column].text;
    if (value == "t") return true;
    if (value == "f") return false;
    return std::nullopt;
}

/// Returns SQL that runs auth_query for one user and only counts the rows, so that the password
/// does not leave the server.
std::string auth_query_test_sql(std::string_view query, std::string_view user)
{
    auto text = std::string{config::trimmed(query)};
    while (text.ends_with(';') || text.ends_with(' ')) text.pop_back();
    for (auto at = text.find("$1"); at != std::string::npos; at = text.find("$1", at)) {
        const auto value = quote_literal(user);
        text.replace(at, 2, value);
        at += value.size();
    }
    return fmt::format("START TRANSACTION READ ONLY; SELECT pg_catalog.count(*) FROM (\n{}\n) AS "
                       "asked (name, secret); ROLLBACK",
                       text);
}

bool has_server_user_everywhere(const config::settings& values)
{
    const auto has_server_user = [&](std::string_view name) {
        return config::server_user_of(values, name).has_value();
    };
    const auto item_has_server_user = [&](std::string_view item) {
        return has_server_user(config::trimmed(item.substr(0, item.find(':'))));
    };
    if (!values.allowed_database_list.empty() && !values.allowed_database_list.contains("*"))
        return std::ranges::all_of(values.allowed_database_list, has_server_user);
    return has_server_user("*") &&
           std::ranges::all_of(values.server_user_list, item_has_server_user);
}

/// Connects to the servers and other configured services, and collects the cluster_facts.
class prober {
public:
    prober(const configuration& conf, const core::login_rules_ptr& users, runtime::tls_contexts tls)
        : conf_(conf),
          users_(users),
          tls_(tls.servers),
          patroni_tls_(tls.patroni),
          executor_(loop_.get_executor()),
          passwords_(executor_, conf.values),
          probe_tasks_(executor_),
          rehearsals_(executor_),
          main_task_(executor_)
    {
    }

    cluster_facts run()
    {
        main_task_.spawn([this] { return probe_all(); });
        loop_.run();
        return std::move(facts_);
    }

private:
    awaitable<void> probe_all()
    {
        const scope_exit stop_passwords{[this] { passwords_.stop(); }};
        for (const auto& node : conf_.cluster.nodes) {
            if (!node.is_configured) continue;
            auto& server = facts_.servers.emplace_back();
            server.node = node.id;
        }
        for (auto& server : facts_.servers)
            probe_tasks_.spawn([this, &server] { return probe_server(server); });
        for (const auto& each : other_watchdog_nodes())
            probe_tasks_.spawn([this, each] { return probe_watchdog_port(each); });
        for (const auto& each : conf_.values.peer_hosts)
            probe_tasks_.spawn([this, each] { return resolve_peer(each); });
        co_await probe_tasks_.join();
        for (const auto& url : conf_.values.patroni_urls) {
            const auto answer = co_await ha::ask_patroni(executor_, url, patroni_tls_);
            if (!answer.failure.empty()) facts_.patroni_failures.push_back(answer.failure);
        }
        if (conf_.values.memory_cache_enabled &&
            conf_.values.memqcache_method == config::cache_store::memcached)
            facts_.memcached_failure = co_await probe_memcached();
        choose_server();
        if (facts_.queried_node < 0) co_return;
        co_await probe_recovery();
        co_await find_login_triggers();
        co_await test_auth_query();
        if (const auto& as = queried_server().role_check.by.as; !as.password.empty())
            facts_.requires_passwords = (co_await challenge_of(as)).wants_password;
        co_await try_password_command();
        co_await test_stored_passwords();
        if (!conf_.cluster.failover.promotes() ||
            queried_server().role_check.observed.facts.in_recovery)
            co_return;
        for (auto& server : facts_.servers)
            rehearsals_.spawn([this, &server] { return probe_failover_readiness(server); });
        co_await rehearsals_.join();
    }

    /// Tests the server as a failover candidate, and as a standby of each other candidate.
    awaitable<void> probe_failover_readiness(server_facts& server)
    {
        if (server.role_check.observed.verdict != ha::verdict::answered) co_return;
        const auto& own = server.role_check.observed.facts;
        const auto node = node_of(server.node, server.role_check.by.as);
        ha::order_target target{executor_, tls_, node, {}, {}, nullptr};
        const auto& rules = conf_.cluster.failover;
        const auto observed = evidence_of(conf_, facts_);
        for (const auto& each : observed.servers) {
            if (!is_candidate(each) || each.facts.system_identifier != own.system_identifier)
                continue;
            if (each.id() == server.node) {
                co_await test_client_logins(server);
            } else if (rules.moves_standbys() && own.may_alter_system) {
                target.other = node_of(each.id(), logins_at(conf_, each.config).front().as);
                const auto test = co_await test_stream(target, own.in_recovery);
                server.rehearsal.streams[each.id()] = test;
            }
        }
    }

    /// Tests whether a failover candidate accepts the pool_passwd logins that the primary has
    /// accepted, and records the first that fails.
    awaitable<void> test_client_logins(server_facts& candidate)
    {
        constexpr int count_max = 20;
        int count = 0;
        for (const auto& each : facts_.secrets) {
            if (each.observed.verdict != ha::verdict::answered) continue;
            if (++count > count_max) break;
            const auto& known =
                each.is_server_credential ? users_->server_credentials : users_->credentials;
            const auto as = client_login_of(each.user, *known.at(each.user));
            auto observed = co_await probe(candidate.node, as, ha::look_for::life);
            if (observed.verdict == ha::verdict::answered) continue;
            candidate.rehearsal.rejected_client = {each.user, std::move(observed)};
            break;
        }
    }

    std::vector<ha::watchdog_node_config> other_watchdog_nodes()
    {
        if (!conf_.values.use_watchdog) return {};
        try {
            auto watchdog = ha::read_watchdog_config(conf_.values, conf_.file);
            facts_.watchdog_node_count = watchdog.nodes.size();
            std::erase_if(watchdog.nodes,
                          [&](const auto& each) { return each.id == watchdog.consensus.self; });
            return std::move(watchdog.nodes);
        } catch (const ha::watchdog_config_error&) {
            return {};  // check_start() reports the error
        }
    }

    awaitable<void> probe_watchdog_port(ha::watchdog_node_config node)
    {
        for (const auto& host : node.addresses) {
            const auto until = clock::now() + watchdog_timeout;
            ha::address_source resolver(executor_, host, node.wd_port);
            const auto found = co_await resolver.resolve(until);
            if (!found) continue;
            const auto connection = std::make_shared<runtime::control_connection>(executor_);
            const auto failure =
                co_await ha::connect(*connection, *found, host, nullptr, {}, until);
            if (!failure) co_return;
        }
        facts_.unreachable_watchdog_nodes.push_back(node.id);
        std::ranges::sort(facts_.unreachable_watchdog_nodes);
    }

    awaitable<void> resolve_peer(std::string item)
    {
        const auto host = config::parse_peer_host(item, conf_.values.port);
        if (!host) co_return;
        ha::address_source resolver(executor_, host->name, host->port);
        const auto found = co_await resolver.resolve(clock::now() + watchdog_timeout);
        if (!found) {
            facts_.unresolved_peers.push_back(host->name);
            co_return;
        }
        for (const auto& address : *found)
            probe_tasks_.spawn(
                [this, address, port = host->port] { return probe_peer_port(address, port); });
    }

    /// Tests a peer's client port with a GSSENCRequest. pgtorii declines that request without a log
    /// message, even if it expects a PROXY header.
    awaitable<void> probe_peer_port(ha::socket_address address, int port)
    {
        const std::vector addresses{address};
        const auto host = ha::numeric_host(address);
        const auto connection = std::make_shared<runtime::control_connection>(executor_);
        const auto failure = co_await ha::connect(*connection, addresses, host, nullptr, {},
                                                  clock::now() + watchdog_timeout);
        if (!failure) {
            const std::array request{htonl(8), htonl(protocol::gssenc_request_code)};
            (void)co_await connection->send(std::as_bytes(std::span{request}));
            std::array<std::byte, 1> answer{};
            const auto received = co_await connection->receive(answer);
            if (received && answer[0] == std::byte{'N'}) co_return;
        }
        facts_.peer_failures.push_back({host, port, failure});
    }

    /// Returns why memcached does not answer a `get`; empty if it does.
    awaitable<std::string> probe_memcached()
    {
        const auto& host = conf_.values.memqcache_memcached_host;
        const auto until = clock::now() + memcached_timeout;
        ha::address_source resolver(executor_, host, conf_.values.memqcache_memcached_port);
        const auto found = co_await resolver.resolve(until);
        if (!found) co_return "could not resolve host name";
        const auto connection = std::make_shared<runtime::control_connection>(executor_);
        auto failure =
            co_await ha::connect(*connection, *found, host, nullptr, memcached_timeout, until);
        constexpr std::string_view query = "get pgtorii:check\r\n";
        if (!failure) failure = co_await connection->send(std::as_bytes(std::span{query}));
        core::memcached_response answer;
        std::string input;
        while (!failure && !answer.take(input)) {
            if (answer.is_broken()) co_return "response is not in the memcached text protocol";
            std::array<char, 256> buffer;
            const auto received =
                co_await connection->receive(std::as_writable_bytes(std::span{buffer}));
            if (received)
                input.append(buffer.data(), *received);
            else
                failure = received.error();
        }
        if (connection->is_late()) co_return "timed out waiting for a response";
        co_return failure ? failure.message() : std::string{};
    }

    /// Returns the node's configuration with the given login, and with nonzero timeouts. As in
    /// the running pgtorii, a login and its queries may take health_check_timeout.
    ha::node_config node_of(int id, const ha::check_login& as) const
    {
        auto node = conf_.node(id);
        if (node.connect_timeout.count() == 0) node.connect_timeout = default_probe_timeout;
        if (node.check_timeout.count() == 0) node.check_timeout = default_probe_timeout;
        node.check_timeout = std::max(node.check_timeout, node.connect_timeout);
        node.login = as;
        node.health_login = as;
        return node;
    }

    awaitable<ha::observation> probe(int id, const ha::check_login& as, ha::look_for what)
    {
        const auto node = node_of(id, as);
        co_return co_await probe_once(executor_, node, what, tls_);
    }

    awaitable<server_challenge> challenge_of(const ha::check_login& as)
    {
        return read_auth_challenge(executor_, node_of(facts_.queried_node, as), tls_);
    }

    awaitable<void> probe_server(server_facts& server)
    {
        const auto logins = logins_at(conf_, conf_.node(server.node));
        server.role_check.by = logins.front();
        server.role_check.observed =
            co_await probe(server.node, logins.front().as, ha::look_for::role);
        if (server.role_check.observed.verdict == ha::verdict::absent) co_return;
        if (server.role_check.observed.verdict == ha::verdict::answered)
            co_await read_privileges(server);
        for (std::size_t i = 1; i < logins.size(); ++i) {
            attempt tried;
            tried.by = logins[i];
            tried.observed = co_await probe(server.node, tried.by.as, ha::look_for::life);
            const bool is_unreachable = tried.observed.verdict == ha::verdict::absent;
            server.other_logins.push_back(std::move(tried));
            if (is_unreachable) co_return;
        }
    }

    awaitable<void> read_privileges(server_facts& server)
    {
        const auto node = node_of(server.node, server.role_check.by.as);
        ha::sql_connection connection(executor_, node, tls_, node.check_timeout);
        // The role pg_read_all_stats is looked up in pg_roles, because it exists only since
        // PostgreSQL 10.
        const std::string query =
            "SELECT u.rolsuper, u.rolsuper OR EXISTS (SELECT 1 FROM pg_catalog.pg_roles r WHERE"
            " r.rolname = 'pg_read_all_stats' AND pg_catalog.pg_has_role(r.oid, 'USAGE'))"
            " FROM pg_catalog.pg_roles u WHERE u.rolname = current_user";
        co_await connection.ask(query);
        const auto is_superuser = bool_column(connection, 0);
        const auto sees_statistics = bool_column(connection, 1);
        if (is_superuser && sees_statistics)
            server.rights = user_privileges{*is_superuser, *sees_statistics};
        server.survey = co_await problems::survey_server(connection);
        if (!conf_.cluster.failover.seals_standbys()) co_return;
        server.survey.files.reload_error = co_await connection.ask(ha::reload_error_query);
        if (server.role_check.observed.facts.may_alter_system)
            server.survey.files.is_unwritable =
                co_await connection.ask(problems::unwritable_auto_conf_query) == "t";
    }

    void choose_server()
    {
        for (const auto& each : facts_.servers) {
            const auto& observed = each.role_check.observed;
            if (observed.verdict != ha::verdict::answered) continue;
            if (facts_.queried_node < 0) facts_.queried_node = each.node;
            if (observed.facts.in_recovery) continue;
            facts_.queried_node = each.node;
            return;
        }
    }

    const server_facts& queried_server() const
    {
        return *std::ranges::find(facts_.servers, facts_.queried_node, &server_facts::node);
    }

    awaitable<void> probe_recovery()
    {
        const bool is_primary = !queried_server().role_check.observed.facts.in_recovery;
        if (!uses_online_recovery(conf_.values) || !is_primary) co_return;
        auto as = ha::login_of_recovery(conf_.values);
        as.application_name = application_name;
        const auto node = node_of(facts_.queried_node, as);
        ha::sql_connection connection(executor_, node, tls_, node.check_timeout);
        const std::string functions =
            "SELECT rolsuper, pg_catalog.to_regprocedure('pgpool_recovery(text, text, text, text,"
            " integer, text, text)') IS NOT NULL AND"
            " pg_catalog.to_regprocedure('pgpool_remote_start(text, text)') IS NOT NULL"
            " FROM pg_catalog.pg_roles WHERE rolname = current_user";
        co_await connection.ask(functions);
        recovery_facts recovery;
        recovery.is_superuser = bool_column(connection, 0);
        recovery.has_functions = bool_column(connection, 1);
        if (recovery.is_superuser == true) {
            const auto& script = conf_.values.recovery_1st_stage_command;
            const auto scripts = fmt::format(
                "SELECT {} OR (pg_catalog.pg_stat_file({}, true)).size IS NOT NULL,"
                " (pg_catalog.pg_stat_file('pgpool_remote_start', true)).size IS NOT NULL",
                script.empty(), quote_literal(script));
            co_await connection.ask(scripts);
            recovery.has_first_stage_script = bool_column(connection, 0);
            recovery.has_remote_start_script = bool_column(connection, 1);
        }
        facts_.recovery = recovery;
    }

    awaitable<void> find_login_triggers()
    {
        const auto node = node_of(facts_.queried_node, queried_server().role_check.by.as);
        ha::sql_connection connection(executor_, node, tls_, node.check_timeout);
        // to_json() avoids an error before PostgreSQL 17, which added the column dathasloginevt.
        const std::string query =
            "SELECT pg_catalog.string_agg(pg_catalog.quote_ident(datname), ', ' ORDER BY datname)"
            " FROM pg_catalog.pg_database d WHERE pg_catalog.to_json(d) ->> 'dathasloginevt' = "
            "'true'";
        facts_.login_trigger_databases = co_await connection.ask(query);
    }

    awaitable<void> test_auth_query()
    {
        const bool runs_on_other_node = conf_.values.auth_query_node >= 0 &&
                                        conf_.values.auth_query_node != facts_.queried_node;
        if (conf_.values.auth_query.empty() || runs_on_other_node) co_return;
        auto as = core::login_of_directory(conf_.values);
        as.application_name = application_name;
        const bool has_login_failed =
            std::ranges::any_of(queried_server().other_logins, [&](const auto& each) {
                return each.by.as == as && each.observed.verdict != ha::verdict::answered;
            });
        if (has_login_failed) co_return;  // check_logins() reports the failed login
        const auto node = node_of(facts_.queried_node, as);
        ha::sql_connection connection(executor_, node, tls_, node.check_timeout);
        const auto query = auth_query_test_sql(conf_.values.auth_query, as.user);
        co_await connection.ask(query);
        facts_.auth_query_error = connection.cause();
        if (connection.cause().empty() && !conf_.values.auth_query.contains("$1"))
            facts_.auth_query_error = "query has no parameter $1 for the user name";
    }

    /// Tests server_password_command by logging in as each user that it applies to, as far as the
    /// configuration files name them.
    awaitable<void> try_password_command()
    {
        const auto& values = conf_.values;
        std::set<std::string> users;
        for (const std::string_view item : values.server_user_list) {
            const auto database = config::trimmed(item.substr(0, item.find(':')));
            if (const auto user = config::server_user_of(values, database)) users.insert(*user);
        }
        if (values.enable_pool_hba && users_ && !has_server_user_everywhere(values)) {
            for (const auto& user : values.server_password_user_list) users.insert(user);
            for (const auto& [user, known] : users_->credentials) users.insert(user);
        }
        const auto deadline = clock::now() + password_tests_timeout;
        const auto& own = queried_server().role_check.by.as;
        for (const auto& user : users) {
            if (!passwords_.covers(user)) continue;
            auto& observed = facts_.password_command_logins[user];
            const ha::check_login as{user, own.database, {}, application_name};
            if (clock::now() < deadline)
                observed = co_await probe(facts_.queried_node, as, ha::look_for::life);
            else
                ++facts_.untested_password_count;
        }
    }

    awaitable<void> test_stored_passwords()
    {
        if (!users_) co_return;
        std::map<std::string, core::credential_ptr> sorted{users_->credentials.begin(),
                                                           users_->credentials.end()};
        // If server_user_list covers every database, client passwords never reach a server.
        if (has_server_user_everywhere(conf_.values)) sorted.clear();
        for (const auto& [user, known] : users_->server_credentials) sorted[user] = known;
        for (const auto& [user, observed] : facts_.password_command_logins) sorted.erase(user);
        const auto deadline = clock::now() + password_tests_timeout;
        for (const auto& [user, known] : sorted) {
            const bool may_continue =
                clock::now() < deadline && facts_.secrets.size() < tested_password_count_max &&
                (facts_.secrets.empty() ||
                 facts_.secrets.back().observed.verdict != ha::verdict::absent);
            if (!may_continue) break;
            auto tried = co_await test_stored_password(user, *known);
            tried.is_server_credential = users_->server_credentials.contains(user);
            facts_.secrets.push_back(std::move(tried));
        }
        facts_.untested_password_count += sorted.size() - facts_.secrets.size();
    }

    ha::check_login client_login_of(const std::string& user, const core::credential& known) const
    {
        using kind = core::credential::kind;
        ha::check_login as{user, queried_server().role_check.by.as.database, {}, application_name};
        as.allows_password_command = false;
        if (known.what() == kind::password) as.password = known.password();
        if (known.what() == kind::md5) as.password = known.md5_verifier(user);
        return as;
    }

    awaitable<password_test> test_stored_password(const std::string& user,
                                                  const core::credential& known)
    {
        using kind = core::credential::kind;
        password_test tried;
        tried.user = user;
        tried.kind = known.what();
        const auto as = client_login_of(user, known);
        tried.observed = co_await probe(facts_.queried_node, as, ha::look_for::life);
        // A SCRAM verifier cannot be used to log in, so it is compared with the server's instead.
        const auto own = known.verifier();
        if (tried.kind != kind::verifier || tried.observed.verdict != ha::verdict::refused || !own)
            co_return tried;
        if (queried_server().rights && queried_server().rights->is_superuser) {
            tried.is_same_verifier = co_await compare_verifier(user, known);
            co_return tried;
        }
        // Only a superuser can read the server's verifier, so compare the salts. The server sends
        // the salt to any client, and each password change generates a new salt.
        const auto challenge = co_await challenge_of(as);
        if (challenge.scram &&
            own->salt != std::string(challenge.scram->salt.begin(), challenge.scram->salt.end()))
            tried.is_same_verifier = false;
        co_return tried;
    }

    /// Compares hashes of the two verifiers, so that the server's verifier is not transmitted and
    /// the local one does not appear in the server log.
    awaitable<std::optional<bool>> compare_verifier(const std::string& user,
                                                    const core::credential& known)
    {
        const auto own = known.verifier();
        const auto hash =
            own ? protocol::md5_verifier({}, own->to_text()) : result<std::string>{error_code{}};
        std::optional<bool> is_same;
        if (!own || !hash) co_return is_same;
        const auto node = node_of(facts_.queried_node, queried_server().role_check.by.as);
        ha::sql_connection connection(executor_, node, tls_, node.check_timeout);
        const auto query =
            fmt::format("SELECT pg_catalog.md5(rolpassword) FROM pg_catalog.pg_authid WHERE"
                        " rolname = {}",
                        quote_literal(user));
        const auto server_hash = co_await connection.ask(query);
        // A missing role or password also prevents the login, and counts as a mismatch.
        if (connection.cause().empty()) is_same = "md5" + server_hash == *hash;
        co_return is_same;
    }

    const configuration& conf_;
    const core::login_rules_ptr& users_;
    runtime::tls_context_ptr tls_;
    runtime::tls_context_ptr patroni_tls_;
    boost::asio::io_context loop_{1};
    runtime::executor executor_;
    ha::password_source passwords_;
    runtime::task_group probe_tasks_;
    runtime::task_group rehearsals_;
    runtime::task_group main_task_;
    cluster_facts facts_;
};

}  // namespace

cluster_facts probe_servers(const configuration& conf, const core::login_rules_ptr& users,
                            runtime::tls_contexts tls)
{
    return prober{conf, users, std::move(tls)}.run();
}

}  // namespace pgtorii::admin::check
