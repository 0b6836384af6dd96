#include "admin/check/check_probes.hpp"

#include "admin/check/rehearsal_probes.hpp"
#include "admin/check/replication_probes.hpp"
#include "admin/cli/server_challenge.hpp"
#include "config/parameters/address_lists.hpp"
#include "config/parameters/database_names.hpp"
#include "config/text/text.hpp"
#include "core/base/scope_exit.hpp"
#include "core/base/sql_text.hpp"
#include "core/cache/memcached_replies.hpp"
#include "core/login/user_directory.hpp"
#include "core/runtime/task_group.hpp"
#include "ha/client/address_source_io.hpp"
#include "ha/client/conninfo.hpp"
#include "ha/client/password_source_io.hpp"
#include "ha/client/probe_io.hpp"
#include "ha/client/sql_connection_io.hpp"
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

constexpr std::chrono::seconds usual_limit{10};    // used if connect_timeout is 0
constexpr std::chrono::seconds secrets_limit{20};  // for all users together
constexpr std::chrono::seconds memcached_limit{2};
constexpr std::chrono::seconds watchdog_limit{3};
constexpr std::size_t secret_count_max = 200;
constexpr const char* rewind_question =
    "SELECT pg_catalog.bool_or(name IN ('data_checksums', 'wal_log_hints')),"
    " pg_catalog.bool_or(name = 'full_page_writes'),"
    " pg_catalog.bool_or(name IN ('wal_keep_size', 'wal_keep_segments', 'restore_command'))"
    " FROM pg_catalog.pg_settings WHERE setting NOT IN ('off', '0', '')";

std::optional<bool> truth_in(const ha::sql_connection& visit, std::size_t column)
{
    const auto& row = visit.row();
    if (!visit.cause().empty() || column >= row.size()) return std::nullopt;
    if (row[column] == "t") return true;
    if (row[column] == "f") return false;
    return std::nullopt;
}

/// Returns SQL that runs auth_query for one user and only counts the rows, so that the password
/// does not leave the server.
std::string directory_question(std::string_view query, std::string_view user)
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
    const auto has_one = [&](std::string_view name) {
        return config::server_user_of(values, name).has_value();
    };
    const auto left_has_one = [&](std::string_view item) {
        return has_one(config::trimmed(item.substr(0, item.find(':'))));
    };
    if (!values.allowed_database_list.empty() && !values.allowed_database_list.contains("*"))
        return std::ranges::all_of(values.allowed_database_list, has_one);
    return has_one("*") && std::ranges::all_of(values.server_user_list, left_has_one);
}

class prober {
public:
    prober(const configuration& of, const core::login_rules_ptr& users, runtime::tls_contexts tls)
        : of_(of),
          users_(users),
          tls_(tls.servers),
          patroni_tls_(tls.patroni),
          home_(loop_.get_executor()),
          passwords_(home_, of.values),
          visits_(home_),
          rehearsals_(home_),
          whole_(home_)
    {
    }

    cluster_facts run()
    {
        whole_.spawn([this] { return ask_all(); });
        loop_.run();
        return std::move(facts_);
    }

private:
    awaitable<void> ask_all()
    {
        const scope_exit stop_passwords{[this] { passwords_.stop(); }};
        for (const auto& node : of_.cluster.nodes) {
            if (!node.is_configured) continue;
            auto& server = facts_.servers.emplace_back();
            server.node = node.id;
        }
        for (auto& server : facts_.servers)
            visits_.spawn([this, &server] { return probe_server(server); });
        for (const auto& each : other_watchdog_nodes())
            visits_.spawn([this, each] { return reach_watchdog_node(each); });
        for (const auto& each : of_.values.peer_hosts)
            visits_.spawn([this, each] { return resolve_peer(each); });
        co_await visits_.join();
        for (const auto& url : of_.values.patroni_urls) {
            const auto answer = co_await ha::ask_patroni(home_, url, patroni_tls_);
            if (!answer.failure.empty()) facts_.patroni_failures.push_back(answer.failure);
        }
        if (of_.values.memory_cache_enabled &&
            of_.values.memqcache_method == config::cache_store::memcached)
            facts_.memcached_failure = co_await ask_memcached();
        choose_server();
        if (facts_.asked_node < 0) co_return;
        co_await ask_about_recovery();
        co_await ask_about_login_triggers();
        co_await ask_directory();
        if (const auto& as = asked_server().look.by.as; !as.password.empty())
            facts_.wants_passwords = (co_await challenge_of(as)).wants_password;
        co_await try_password_command();
        co_await try_secrets();
        if (!of_.cluster.failover.promotes() || asked_server().look.seen.facts.in_recovery)
            co_return;
        for (auto& server : facts_.servers)
            rehearsals_.spawn([this, &server] { return rehearse_on(server); });
        co_await rehearsals_.join();
    }

    /// Tests the server as a failover candidate, and as a standby of each other candidate.
    awaitable<void> rehearse_on(server_facts& server)
    {
        if (server.look.seen.verdict != ha::verdict::answered) co_return;
        const auto& own = server.look.seen.facts;
        const auto node = node_of(server.node, server.look.by.as);
        ha::order_target target{home_, tls_, node, {}, {}, nullptr};
        server.rehearsal = co_await read_rehearsal_facts(target);
        const auto& rules = of_.cluster.failover;
        const auto seen = evidence_of(of_, facts_);
        for (const auto& each : seen.servers) {
            if (!is_candidate(each) || each.facts.system_identifier != own.system_identifier)
                continue;
            if (each.id() == server.node) {
                co_await try_clients_on(server);
            } else if (rules.moves_standbys() && own.may_alter_system) {
                target.other = node_of(each.id(), logins_at(of_, each.config).front().as);
                const auto test = co_await test_stream(target, own.in_recovery);
                server.rehearsal.streams[each.id()] = test;
            }
        }
    }

    /// Repeats logins from pool_passwd that the primary has accepted.
    awaitable<void> try_clients_on(server_facts& candidate)
    {
        constexpr int count_max = 20;
        int count = 0;
        for (const auto& each : facts_.secrets) {
            if (each.seen.verdict != ha::verdict::answered) continue;
            if (++count > count_max) break;
            const auto& known =
                each.is_for_servers ? users_->server_credentials : users_->credentials;
            const auto as = client_login_of(each.user, *known.at(each.user));
            auto seen = co_await probe(candidate.node, as, ha::look_for::life);
            if (seen.verdict == ha::verdict::answered) continue;
            candidate.rehearsal.rejected_client = {each.user, std::move(seen)};
            break;
        }
    }

    std::vector<ha::watchdog_place> other_watchdog_nodes()
    {
        if (!of_.values.use_watchdog) return {};
        try {
            auto watchdog = ha::read_watchdog_config(of_.values, of_.file);
            facts_.watchdog_node_count = watchdog.places.size();
            std::erase_if(watchdog.places,
                          [&](const auto& each) { return each.id == watchdog.consensus.self; });
            return std::move(watchdog.places);
        } catch (const ha::watchdog_refusal&) {
            return {};  // check_start() reports the error
        }
    }

    awaitable<void> reach_watchdog_node(ha::watchdog_place node)
    {
        for (const auto& host : node.addresses) {
            const auto until = clock::now() + watchdog_limit;
            ha::address_source names(home_, host, node.wd_port);
            const auto found = co_await names.resolve(until);
            if (!found) continue;
            const auto with = std::make_shared<runtime::control_connection>(home_);
            const auto failure = co_await ha::connect(*with, *found, host, nullptr, {}, until);
            if (!failure) co_return;
        }
        facts_.unreachable_watchdog_nodes.push_back(node.id);
        std::ranges::sort(facts_.unreachable_watchdog_nodes);
    }

    awaitable<void> resolve_peer(std::string item)
    {
        const auto host = config::parse_peer_host(item, of_.values.port);
        if (!host) co_return;
        ha::address_source names(home_, host->name, host->port);
        const auto found = co_await names.resolve(clock::now() + watchdog_limit);
        if (!found) {
            facts_.unresolved_peers.push_back(host->name);
            co_return;
        }
        for (const auto& address : *found)
            visits_.spawn([this, address, port = host->port] { return reach_peer(address, port); });
    }

    /// pgtorii declines a GSSENCRequest without a log message, even if it expects a PROXY header.
    awaitable<void> reach_peer(ha::socket_address address, int port)
    {
        const std::vector addresses{address};
        const auto host = ha::numeric_host(address);
        const auto with = std::make_shared<runtime::control_connection>(home_);
        const auto failure = co_await ha::connect(*with, addresses, host, nullptr, {},
                                                  clock::now() + watchdog_limit);
        if (!failure) {
            const std::array request{htonl(8), htonl(protocol::gssenc_request_code)};
            (void)co_await with->send(std::as_bytes(std::span{request}));
            std::array<std::byte, 1> answer{};
            const auto got = co_await with->receive(answer);
            if (got && answer[0] == std::byte{'N'}) co_return;
        }
        facts_.peer_failures.push_back({host, port, failure});
    }

    /// Returns why memcached does not answer a `get`; empty if it does.
    awaitable<std::string> ask_memcached()
    {
        const auto& host = of_.values.memqcache_memcached_host;
        const auto until = clock::now() + memcached_limit;
        ha::address_source names(home_, host, of_.values.memqcache_memcached_port);
        const auto found = co_await names.resolve(until);
        if (!found) co_return "could not resolve host name";
        const auto with = std::make_shared<runtime::control_connection>(home_);
        auto failure = co_await ha::connect(*with, *found, host, nullptr, memcached_limit, until);
        constexpr std::string_view question = "get pgtorii:check\r\n";
        if (!failure) failure = co_await with->send(std::as_bytes(std::span{question}));
        core::memcached_answer answer;
        std::string input;
        while (!failure && !answer.take(input)) {
            if (answer.is_broken()) co_return "response is not in the memcached text protocol";
            std::array<char, 256> buffer;
            const auto got = co_await with->receive(std::as_writable_bytes(std::span{buffer}));
            if (got)
                input.append(buffer.data(), *got);
            else
                failure = got.error();
        }
        if (with->is_late()) co_return "timed out waiting for a response";
        co_return failure ? failure.message() : std::string{};
    }

    /// Returns the node's configuration with the given login, and with nonzero timeouts.
    ha::node_config node_of(int id, const ha::check_login& as) const
    {
        auto node = of_.node(id);
        if (node.connect_timeout.count() == 0) node.connect_timeout = usual_limit;
        node.check_timeout = node.connect_timeout;
        node.login = as;
        node.health_login = as;
        return node;
    }

    awaitable<ha::observation> probe(int id, const ha::check_login& as, ha::look_for what)
    {
        const auto node = node_of(id, as);
        co_return co_await probe_once(home_, node, what, tls_);
    }

    awaitable<server_challenge> challenge_of(const ha::check_login& as)
    {
        return ask_for_challenge(home_, node_of(facts_.asked_node, as), tls_);
    }

    awaitable<void> probe_server(server_facts& server)
    {
        const auto logins = logins_at(of_, of_.node(server.node));
        server.look.by = logins.front();
        server.look.seen = co_await probe(server.node, logins.front().as, ha::look_for::role);
        if (server.look.seen.verdict == ha::verdict::absent) co_return;
        if (server.look.seen.verdict == ha::verdict::answered) co_await ask_rights(server);
        for (std::size_t i = 1; i < logins.size(); ++i) {
            attempt tried;
            tried.by = logins[i];
            tried.seen = co_await probe(server.node, tried.by.as, ha::look_for::life);
            const bool is_gone = tried.seen.verdict == ha::verdict::absent;
            server.others.push_back(std::move(tried));
            if (is_gone) co_return;
        }
    }

    awaitable<void> ask_rights(server_facts& server)
    {
        const auto node = node_of(server.node, server.look.by.as);
        ha::sql_connection visit(home_, node, tls_, node.check_timeout);
        // pg_read_all_stats exists since PostgreSQL 10.
        const std::string question =
            "SELECT u.rolsuper, u.rolsuper OR EXISTS (SELECT 1 FROM pg_catalog.pg_roles r WHERE"
            " r.rolname = 'pg_read_all_stats' AND pg_catalog.pg_has_role(r.oid, 'USAGE'))"
            " FROM pg_catalog.pg_roles u WHERE u.rolname = current_user";
        co_await visit.ask(question);
        const auto is_superuser = truth_in(visit, 0);
        const auto sees_statistics = truth_in(visit, 1);
        if (is_superuser && sees_statistics)
            server.rights = user_rights{*is_superuser, *sees_statistics,
                                        *is_superuser && !server.look.seen.facts.may_alter_system};
        co_await visit.ask(rewind_question);
        server.rewind = {truth_in(visit, 0), truth_in(visit, 1), truth_in(visit, 2)};
        if (of_.cluster.compares_histories())
            server.replication = co_await ask_about_replication(visit);
    }

    void choose_server()
    {
        for (const auto& each : facts_.servers) {
            const auto& seen = each.look.seen;
            if (seen.verdict != ha::verdict::answered) continue;
            if (facts_.asked_node < 0) facts_.asked_node = each.node;
            if (seen.facts.in_recovery) continue;
            facts_.asked_node = each.node;
            return;
        }
    }

    const server_facts& asked_server() const
    {
        return *std::ranges::find(facts_.servers, facts_.asked_node, &server_facts::node);
    }

    awaitable<void> ask_about_recovery()
    {
        const bool is_primary = !asked_server().look.seen.facts.in_recovery;
        if (!recovers(of_.values) || !is_primary) co_return;
        auto as = ha::login_of_recovery(of_.values);
        as.application_name = application_name;
        const auto node = node_of(facts_.asked_node, as);
        ha::sql_connection visit(home_, node, tls_, node.check_timeout);
        const std::string functions =
            "SELECT rolsuper, pg_catalog.to_regprocedure('pgpool_recovery(text, text, text, text,"
            " integer, text, text)') IS NOT NULL AND"
            " pg_catalog.to_regprocedure('pgpool_remote_start(text, text)') IS NOT NULL"
            " FROM pg_catalog.pg_roles WHERE rolname = current_user";
        co_await visit.ask(functions);
        recovery_facts told;
        told.is_superuser = truth_in(visit, 0);
        told.has_functions = truth_in(visit, 1);
        if (told.is_superuser == true) {
            const auto& script = of_.values.recovery_1st_stage_command;
            const auto scripts = fmt::format(
                "SELECT {} OR (pg_catalog.pg_stat_file({}, true)).size IS NOT NULL,"
                " (pg_catalog.pg_stat_file('pgpool_remote_start', true)).size IS NOT NULL",
                script.empty(), quote_literal(script));
            co_await visit.ask(scripts);
            told.has_first_stage = truth_in(visit, 0);
            told.has_remote_start = truth_in(visit, 1);
        }
        facts_.recovery = told;
    }

    awaitable<void> ask_about_login_triggers()
    {
        const auto node = node_of(facts_.asked_node, asked_server().look.by.as);
        ha::sql_connection visit(home_, node, tls_, node.check_timeout);
        // The column dathasloginevt exists only since PostgreSQL 17.
        const std::string question =
            "SELECT pg_catalog.string_agg(pg_catalog.quote_ident(datname), ', ' ORDER BY datname)"
            " FROM pg_catalog.pg_database d WHERE pg_catalog.to_json(d) ->> 'dathasloginevt' = "
            "'true'";
        facts_.login_trigger_databases = co_await visit.ask(question);
    }

    awaitable<void> ask_directory()
    {
        const bool is_elsewhere =
            of_.values.auth_query_node >= 0 && of_.values.auth_query_node != facts_.asked_node;
        if (of_.values.auth_query.empty() || is_elsewhere) co_return;
        auto as = core::login_of_directory(of_.values);
        as.application_name = application_name;
        const bool is_shut_out = std::ranges::any_of(asked_server().others, [&](const auto& each) {
            return each.by.as == as && each.seen.verdict != ha::verdict::answered;
        });
        if (is_shut_out) co_return;  // check_logins() reports the failed login
        const auto node = node_of(facts_.asked_node, as);
        ha::sql_connection visit(home_, node, tls_, node.check_timeout);
        const auto question = directory_question(of_.values.auth_query, as.user);
        co_await visit.ask(question);
        facts_.directory_refusal = visit.cause();
        if (visit.cause().empty() && of_.values.auth_query.find("$1") == std::string::npos)
            facts_.directory_refusal = "query has no parameter $1 for the user name";
    }

    /// Tests server_password_command by logging in as each user that it applies to, as far as the
    /// configuration files name them.
    awaitable<void> try_password_command()
    {
        const auto& values = of_.values;
        std::set<std::string> users;
        for (const std::string_view item : values.server_user_list) {
            const auto database = config::trimmed(item.substr(0, item.find(':')));
            if (const auto user = config::server_user_of(values, database)) users.insert(*user);
        }
        if (values.enable_pool_hba && users_ && !has_server_user_everywhere(values)) {
            for (const auto& user : values.server_password_user_list) users.insert(user);
            for (const auto& [user, known] : users_->credentials) users.insert(user);
        }
        const auto deadline = clock::now() + secrets_limit;
        const auto& own = asked_server().look.by.as;
        for (const auto& user : users) {
            if (!passwords_.covers(user)) continue;
            auto& seen = facts_.command_logins[user];
            const ha::check_login as{user, own.database, {}, application_name};
            if (clock::now() < deadline)
                seen = co_await probe(facts_.asked_node, as, ha::look_for::life);
            else
                ++facts_.untried_secret_count;
        }
    }

    awaitable<void> try_secrets()
    {
        if (!users_) co_return;
        std::map<std::string, core::credential_ptr> sorted{users_->credentials.begin(),
                                                           users_->credentials.end()};
        // With a server user for every database, no server sees the secrets of clients.
        if (has_server_user_everywhere(of_.values)) sorted.clear();
        for (const auto& [user, known] : users_->server_credentials) sorted[user] = known;
        for (const auto& [user, seen] : facts_.command_logins) sorted.erase(user);
        const auto deadline = clock::now() + secrets_limit;
        for (const auto& [user, known] : sorted) {
            const bool goes_on = clock::now() < deadline &&
                                 facts_.secrets.size() < secret_count_max &&
                                 (facts_.secrets.empty() ||
                                  facts_.secrets.back().seen.verdict != ha::verdict::absent);
            if (!goes_on) break;
            auto tried = co_await try_secret(user, *known);
            tried.is_for_servers = users_->server_credentials.contains(user);
            facts_.secrets.push_back(std::move(tried));
        }
        facts_.untried_secret_count += sorted.size() - facts_.secrets.size();
    }

    ha::check_login client_login_of(const std::string& user, const core::credential& known) const
    {
        using kind = core::credential::kind;
        ha::check_login as{user, asked_server().look.by.as.database, {}, application_name};
        as.allows_password_command = false;
        if (known.what() == kind::password) as.password = known.password();
        if (known.what() == kind::md5) as.password = known.md5_verifier(user);
        return as;
    }

    awaitable<secret_facts> try_secret(const std::string& user, const core::credential& known)
    {
        using kind = core::credential::kind;
        secret_facts tried;
        tried.user = user;
        tried.kind = known.what();
        const auto as = client_login_of(user, known);
        tried.seen = co_await probe(facts_.asked_node, as, ha::look_for::life);
        // A SCRAM verifier cannot be used to log in, so it is compared with the server's instead.
        const auto own = known.verifier();
        if (tried.kind != kind::verifier || tried.seen.verdict != ha::verdict::refused || !own)
            co_return tried;
        if (asked_server().rights && asked_server().rights->is_superuser) {
            tried.is_same_verifier = co_await compare_verifier(user, known);
            co_return tried;
        }
        // The server sends the salt to any client, and each password change generates a new salt.
        const auto asked = co_await challenge_of(as);
        if (asked.scram &&
            own->salt != std::string(asked.scram->salt.begin(), asked.scram->salt.end()))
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
        const auto node = node_of(facts_.asked_node, asked_server().look.by.as);
        ha::sql_connection visit(home_, node, tls_, node.check_timeout);
        const auto question =
            fmt::format("SELECT pg_catalog.md5(rolpassword) FROM pg_catalog.pg_authid WHERE"
                        " rolname = {}",
                        quote_literal(user));
        const auto there = co_await visit.ask(question);
        // A missing role or password also prevents the login, and counts as a mismatch.
        if (visit.cause().empty()) is_same = "md5" + there == *hash;
        co_return is_same;
    }

    const configuration& of_;
    const core::login_rules_ptr& users_;
    runtime::tls_context_ptr tls_;
    runtime::tls_context_ptr patroni_tls_;
    boost::asio::io_context loop_{1};
    runtime::executor home_;
    ha::password_source passwords_;
    runtime::task_group visits_;
    runtime::task_group rehearsals_;
    runtime::task_group whole_;
    cluster_facts facts_;
};

}  // namespace

cluster_facts probe_servers(const configuration& of, const core::login_rules_ptr& users,
                            runtime::tls_contexts tls)
{
    return prober{of, users, std::move(tls)}.run();
}

}  // namespace pgtorii::admin::check
