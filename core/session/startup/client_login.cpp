#include "core/session/startup/client_login.hpp"

#include "config/parameters/database_names.hpp"
#include "core/base/ascii.hpp"
#include "core/base/counted.hpp"
#include "core/login/client_application.hpp"
#include "core/login/peer_name.hpp"
#include "core/login/startup_rules.hpp"
#include "ha/client/password_source_io.hpp"
#include "protocol/login_errors.hpp"

#include <algorithm>
#include <utility>

// Runs a client's login, from the startup message to the first ReadyForQuery.

namespace pgtorii::core {

using runtime::task;

namespace {

/// Whether a refusal depends on who the user is, or on what he may.
bool tells_of_users(const protocol::pg_error& refusal)
{
    const auto& code = refusal.sqlstate;
    return code.starts_with("28") || code.starts_with("3D") || code.starts_with("42");
}

}  // namespace

/// What a login needs takes no memory behind it.
task<bool> client_login::log_in(client& who, checkout& links)
{
    client_login login{who, links};
    const bool is_in = co_await login.log_in();
    if (!is_in && who.is_timed_out() && who.has_cancel_key) {
        // The step that waited has sent the error to the client.
        who.log(config::message_level::log, "canceling authentication due to timeout",
                fmt::format("login from host={} port={}", who.peer_name(), who.peer_port));
    }
    co_return is_in;
}

task<bool> client_login::log_in()
{
    // One timer for all of it: the start-up packet, the wait for a server, the password.
    timeout_.start(client_.settings->authentication_timeout);
    protocol::startup_result asked;
    if (!co_await read_startup(asked)) co_return false;

    client_.is_replication = asked.is_replication();
    if (!co_await select_cluster(asked)) co_return false;
    join_pool(asked);
    if (client_.settings->log_hostname) co_await resolve_peer_name();
    const auto key = worker_.services.cancels.add(client_.identity(), asked.cancel_secret_bytes());
    client_.pid = key.pid;
    client_.has_cancel_key = true;
    if (client_.settings->log_connections) {
        client_.log_requested(
            "new connection received",
            fmt::format("connecting host={} port={}", client_.peer_name(), client_.peer_port));
    }
    const bool is_for_console = client_.wants_console();
    if (!co_await (is_for_console ? authenticate_for_console(asked) : authenticate(asked)))
        co_return false;
    if (is_entry_revoked(asked.user)) {
        co_await refuse_login(protocol::password_failed(asked.user),
                              "the user's password was changed or removed during the login");
        co_return false;
    }
    if (client_.is_defined()) client_.refresh_settings();  // for the timeouts of its user
    client_.mode = config::pool_mode_of(*client_.settings, client_.user(), asked.database);
    worker_.end_login(client_.id);  // no stranger any more, however long a server lets him wait
    if (is_for_console) {
        if (is_limited_console_client() && !count_client()) co_return false;
        watch_own_role();
        enter_console(key);
    } else if (!co_await enter(key)) {
        co_return false;
    }
    timeout_.stop();
    wait_.note_success();
    client_.is_logged_in = !client_.is_over();
    client_.is_served = client_.is_logged_in && !client_.is_replication;
    if (client_.is_logged_in && moved_values_) checkout_.enter_common_pool(*moved_values_);
    co_return client_.is_logged_in;
}

/// Gives the client the cluster of its database name, and that cluster's settings. Returns false if
/// the login has ended.
task<bool> client_login::select_cluster(const protocol::startup_result& asked)
{
    for (;;) {
        client_.refresh_settings();  // a reload may have come since the client connected
        const bool is_for_console =
            !client_.is_replication && asked.database == worker_.settings->console_database;
        const auto definition =
            is_for_console ? nullptr : config::definition_of(*worker_.settings, asked.database);
        auto* const cluster =
            definition ? worker_.defined_cluster(definition->name) : worker_.clusters.front();
        if (cluster) {
            checkout_.select_cluster(*cluster);
            if (definition) client_.settings = cluster->settings;
            co_return true;
        }
        const runtime::awaited_value<bool> opened{worker_.loop, client_.events, event_login};
        worker_.services.open_cluster(definition->name,
                                      [deliver = opened.deliver()] { deliver(true); });
        while (!opened.is_there()) {
            if (!co_await wait_for_login_step()) co_return false;
        }
    }
}

/// Makes the client one of the pool that its startup message leads to, under its own user name.
void client_login::join_pool(protocol::startup_result& asked)
{
    const auto& settings = *client_.settings;
    auto split =
        settings.definition ? apply_startup_rules(settings, asked.parameters) : startup_split{};
    if (client_.is_replication) {
        const bool is_physical = asked.replication == protocol::replication_mode::physical;
        asked.parameters.emplace_back("replication", is_physical ? "true" : "database");
    }
    const bool is_for_console =
        !client_.is_replication && asked.database == settings.console_database;
    const auto database =
        is_for_console ? asked.database : config::server_database_of(settings, asked.database);
    // synchronous_standby_names goes by the name of a replication client.
    const bool adds_host =
        settings.application_name_add_host && !is_for_console && !client_.is_replication;
    auto packet = protocol::startup_packet(asked.user, database, asked.parameters);
    const auto name_in = [](std::string_view of) {
        return protocol::startup_value(of, "application_name").value_or(std::string_view{});
    };
    if (adds_host || database != asked.database || !settings.server_user_list.empty() ||
        settings.definition) {
        client_.login = std::make_unique<const client::login_names>(
            client::login_names{asked.user,
                                asked.database,
                                std::string{name_in(packet)},
                                {},
                                settings.definition,
                                std::move(split)});
    }
    if (adds_host) {
        packet = protocol::startup_packet(
            asked.user, database,
            with_client_address(asked.parameters, client_.peer_host, client_.peer_port));
    }
    const auto alias = database == asked.database ? std::string_view{} : asked.database;
    client_.join(client_.cluster().links.find(packet, asked.user, database, {}, alias,
                                              client_.cluster().edition),
                 name_in(packet));
    client_.mode = config::pool_mode_of(settings, asked.user, asked.database);
    // What only a server may report is not taken from the client.
    for (const auto& [name, value] : protocol::startup_settings(packet)) {
        if (name != "is_superuser") client_.note_parameter(name, value);
    }
    if (!client_.is_defined() || client_.login->startup.movable.empty() || client_.is_replication)
        return;
    // Only a login with these parameters can show whether they are valid, and how they read.
    auto& links = client_.cluster().links;
    const auto now = worker_.loop.now();
    moved_values_ =
        links.startups().find(client_.startup_key(), now - settings.auth_cache_expire, now);
    if (!moved_values_) return;
    client_.join(links.find(client_.login->startup.common_packet(packet), asked.user, database, {},
                            alias, client_.pool->edition),
                 name_in(packet));
    client_.uses_common_pool = true;
}

/// Returns true if the client has movable startup parameters, and is not bound to a connection.
bool client_login::may_use_common_pool() const
{
    return client_.is_defined() && !client_.login->startup.movable.empty() &&
           !client_.is_replication && checkout_.shares_connections() &&
           client_.settings->connection_cache && !is_template_database(client_.database()) &&
           std::ranges::none_of(checkout_.connections, [](const auto& server) {
               return server->residue.has(residue::login_trigger);
           });
}

/// Continues a login that began at the common pool in the client's own pool.
void client_login::join_own_pool()
{
    release_waiters();
    checkout_.close();
    checkout_.release_pool_slots();
    checkout_.leave_common_pool();
    moved_values_.reset();
}

/// Returns the welcome for a client that may use the common pool, and sets moved_values_ if it is
/// to.
welcome client_login::welcome_for_client(const welcome& of_pool)
{
    welcome told{.parameters = of_pool.parameters, .told_at = of_pool.told_at};
    if (moved_values_) {
        for (auto& [name, value] : told.parameters) {
            for (const auto& own : *moved_values_) {
                if (own.first == name) value = own.second;
            }
        }
        return told;
    }
    auto reported = told.parameters;
    std::erase_if(reported, [this](const auto& each) {
        return std::ranges::none_of(client_.login->startup.movable, [&each](const auto& own) {
            return equals_ignoring_case(own.first, each.first);
        });
    });
    if (client_.cluster().links.startups().note_accepted(client_.startup_key(), reported,
                                                         told.told_at, worker_.loop.now()))
        moved_values_ = std::move(reported);
    return told;
}

/// Empty: the client has named the database itself.
std::string_view client_login::alias() const
{
    const auto name = client_.login_database();
    return name == client_.database() ? std::string_view{} : name;
}

/// Who the client is, and whether it may have this database. False: it has been refused.
task<bool> client_login::authenticate(const protocol::startup_result& asked)
{
    const auto& settings = *client_.settings;
    // The servers of a paused name may be down, or about to be replaced.
    if (client_.is_defined() && !settings.auth_query.empty()) co_await wait_while_paused();
    const bool is_allowed = config::is_database_allowed(settings, asked.database);
    const auto server_user = config::server_user_of(settings, asked.database);
    const bool has_hba = settings.enable_pool_hba;
    bool is_known = true;
    if (is_allowed && server_user) {
        is_known = co_await authenticate_without_servers(asked);
    } else if (has_hba) {
        is_known = co_await authenticate_by_hba(asked);
    } else if (is_allowed) {
        is_known = co_await authenticate_by_server_method();
    }
    if (!is_known) co_return false;
    if (!is_allowed) {
        co_await refuse_login(
            {.sqlstate = "3D000", .message = fmt::format("no such database: {}", asked.database)},
            config::has_only_definitions(settings)
                ? "no database_definition has this name"
                : "allowed_database_list or denied_database_list excludes it");
        co_return false;
    }
    if (const auto& disabled = worker_.disabled_databases;
        disabled && disabled->contains(asked.database)) {
        co_await refuse_login(
            {.sqlstate = "55000",
             .message = fmt::format("database \"{}\" is disabled", asked.database)},
            {});
        co_return false;
    }
    if (server_user)
        become_server_user(*server_user);
    else if (has_hba && may_use_password_command(client_.user()))
        adopt_credential(credential::of_command());
    co_return true;
}

/// Call it only after authenticate_by_hba() or authenticate_without_servers() has succeeded.
bool client_login::may_use_password_command(std::string_view server_user) const
{
    return ha::has_password_command(*client_.settings, server_user) && !is_trusted_ &&
           !needs_server_check_;
}

/// For server_user_list. The client has authenticated under its own name.
void client_login::become_server_user(const std::string& user)
{
    has_server_user_ = true;
    if (user != client_.user()) watch_own_role();
    auto known = worker_.login->find_for_servers(user, client_.settings->definition.get());
    if (user == client_.user() && !(known && known->can_prove())) known = client_.pool->credential;
    if (known && !known->can_prove()) known = nullptr;
    if (may_use_password_command(user)) known = credential::of_command();
    const auto packet = protocol::with_startup_value(client_.pool->key, "user", user);
    client_.join(client_.cluster().links.find(packet, user, client_.database(), known, alias(),
                                              client_.pool->edition),
                 std::string{client_.startup_application_name()});
}

/// For the log: finds out what the client's address is called. A resolver that takes long holds no
/// login up.
task<> client_login::resolve_peer_name()
{
    constexpr std::chrono::seconds patience{1};
    const auto address = config::ip_address::parse(client_.peer_host);
    if (!address) co_return;
    runtime::awaited_value<std::string> name{worker_.loop, client_.events, event_login};
    const bool is_taken = worker_.services.names.run(
        [address = *address, deliver = name.deliver(), is_wanted = name.is_wanted()] {
            if (is_wanted()) deliver(host_name_of(address));
        },
        client_.peer_host);
    if (!is_taken) co_return;
    co_await client_.wait_until([&] { return name.is_there(); }, {.limit = patience});
    if (!name.is_there()) co_return;
    auto found = name.take();
    if (!found.empty())
        client_.resolved_host_name = std::make_unique<const std::string>(std::move(found));
}

void client_login::enter_console(const cancel_key& key)
{
    const auto* const version =
        client_.settings->console_extended_columns ? "1.25.0/bouncer" : "1.18.0/bouncer";
    const welcome told{.parameters = {{"server_version", version},
                                      {"client_encoding", "UTF8"},
                                      {"server_encoding", "UTF8"},
                                      {"DateStyle", "ISO"},
                                      {"TimeZone", "UTC"},
                                      {"integer_datetimes", "on"},
                                      {"is_superuser", "on"},
                                      {"standard_conforming_strings", "on"}},
                       .told_at = worker_.loop.now()};
    send_startup_messages(told, key, {});
}

/// The client is who he says. Most often a server has let others of his pool in lately, and its
/// welcome is his too; else one is asked.
task<bool> client_login::enter(const cancel_key& key)
{
    for (;;) {
        if (client_.uses_common_pool && !may_use_common_pool()) join_own_pool();
        if (!checkout_.connections.empty()) break;
        const auto known = co_await find_cached_login();
        if (!checkout_.connections.empty()) continue;
        if (known) {
            if (client_.is_timed_out() && !client_.is_over())
                client_.send_fatal(protocol::authentication_late());
            co_return !client_.is_over() && !client_.is_timed_out() && admit(*known, key, {});
        }
        auto outcome = co_await log_in_at_server(login_need::acceptance, !has_server_user_);
        if (outcome && !co_await complete_server_login(std::move(*outcome))) co_return false;
    }
    const bool is_in = finish_login_with_connection(key);
    release_waiters();
    co_return is_in;
}

/// Returns the pool's cached startup parameters, or null. It may open a connection, whose
/// parameters then apply instead.
task<std::shared_ptr<const welcome>> client_login::find_cached_login()
{
    co_await join_current_pool();
    auto known = client_.cluster().links.welcome_of(
        *client_.pool, worker_.loop.now() - client_.settings->auth_cache_expire);
    if (known) co_await checkout_.connect_during_login(needs_server_check_);
    if (known && checkout_.connections.empty() && needs_server_check_)
        co_await verify_password_again(known->told_at);
    if (client_.pool->login.is_retired()) known = nullptr;
    co_return known;
}

/// Takes a server's first answer. Returns true with a connection, or false after an error message.
task<bool> client_login::complete_server_login(opening outcome)
{
    if (has_server_user_ && outcome.what == opening::outcome::challenged) {
        co_await refuse_login(
            {.sqlstate = "28000",
             .message =
                 fmt::format("server login failed for database \"{}\"", client_.login_database())},
            fmt::format("pool_passwd has no password of server user \"{}\" that the server "
                        "accepts",
                        client_.user()));
        co_return false;
    }
    if (outcome.what == opening::outcome::challenged && client_.pool->credential &&
        !has_requested_password_) {
        // What we know of him is not what the server wants, but he may know it.
        adopt_credential({});
        outcome = co_await open_login_connection(true);
    }
    if (outcome.asked == challenge::clear_text && !client_.pool->credential && !has_server_user_) {
        // Nobody has asked him yet, and a password that we are told serves for all servers.
        if (!co_await check_clear_text({})) co_return false;
        outcome = co_await open_login_connection(false);
    }
    const bool is_in = outcome.what == opening::outcome::ready;
    if (needs_server_check_ && !outcome.is_proven && (is_in || tells_of_users(outcome.error))) {
        // A server that asks for nothing can't tell us whether the password is right; and what
        // else it says of the user is nobody's business who has not proven to be him.
        if (is_in) checkout_.drop(*checkout_.connections.back());
        release_waiters();
        co_await refuse_login(
            protocol::password_failed(client_.user()),
            "the user is not in pool_passwd, and the server did not request a password: " +
                outcome.error.message);
        co_return false;
    }
    if (!is_in) {
        co_await report_login_failure(outcome);
        co_return false;
    }
    co_return true;
}

bool client_login::finish_login_with_connection(const cancel_key& key)
{
    checkout_.note_authenticated();
    auto& server = *checkout_.connections.back();
    // These sessions cannot exist without their connection.
    const bool is_exclusive = server.residue.has(residue::client_secret) || client_.is_replication;
    if (checkout_.is_for_logins_only(server.node())) {
        if (is_exclusive) client_.send_fatal(no_server_error());
        const bool is_in = !is_exclusive && admit(checkout_.startup_parameters_of(server), key, {});
        checkout_.drop(server);
        checkout_.release_pool_slots();
        return is_in;
    }
    // Such a session reads where it has logged in, however far that server lags.
    if (is_exclusive && client_.settings->causal_reads == config::causality::cluster &&
        server.node() != client_.cluster().view->primary) {
        client_.send_fatal({.sqlstate = "57P03",
                            .message = "no primary server is available",
                            .detail = "With causal_reads = cluster, a session whose password "
                                      "pgtorii does not know needs the primary."});
        checkout_.drop(server);
        checkout_.release_pool_slots();
        return false;
    }
    checkout_.is_exclusive = is_exclusive;
    const auto told = checkout_.startup_parameters_of(server);
    if (has_server_user_) server.login_notices.clear();  // they are about another role
    const bool is_in = admit(told, key, std::exchange(server.login_notices, {}));
    // What a standby asks for nothing may need a password at the primary: that is no proof for the
    // next.
    const bool is_proof =
        client_.pool->credential || server.node() == client_.cluster().view->primary;
    if (!is_exclusive && is_proof) checkout_.cache_startup_parameters(told);
    client_.pool->family->logins.set_shared(!is_exclusive &&
                                            !server.residue.has(residue::login_trigger));
    checkout_.keep_or_release_login_connection();
    return is_in;
}

/// Completes the login, unless the user or the database has too many clients. Before this point,
/// a server may still reject the password.
bool client_login::admit(const welcome& told, const cancel_key& key,
                         std::span<const std::byte> notices)
{
    if (!count_client()) {
        watch_role(told);  // the pool may cache this login
        return false;
    }
    if (may_use_common_pool())
        send_startup_messages(welcome_for_client(told), key, notices);
    else
        send_startup_messages(told, key, notices);
    return !client_.is_over();
}

/// Returns true if a reload has changed the entry by which the client was challenged. As in
/// PgBouncer, that counts for a defined name, and for the console of a pgbouncer.ini.
bool client_login::is_entry_revoked(std::string_view user) const
{
    if (!stored_credential_ || !(client_.is_defined() || client_.settings->is_from_pgbouncer_ini))
        return false;
    const auto current = worker_.login->find(user);
    return !current || current->fingerprint() != stored_credential_->fingerprint();
}

/// As in PgBouncer, the client limits of a pgbouncer.ini cover the console's stats_users.
bool client_login::is_limited_console_client() const
{
    return client_.settings->is_from_pgbouncer_ini && !has_console_socket_login(client_) &&
           !client_.settings->admin_users.contains(std::string{client_.user()});
}

/// Counts the client against the limits of its user and database. Returns false, after an error
/// message, if one is reached.
bool client_login::count_client()
{
    const auto user = client_.login_user();
    const auto database = client_.login_database();
    const auto limit = worker_.services.clients.add(*worker_.settings, user, database);
    if (!limit) {
        client_.slot = client_slot::counted;
        return true;
    }
    const auto kind = limit->is_user_limit ? client_limit::user : client_limit::database;
    worker_.figures.rejected_by(kind).add();
    const protocol::pg_error error{
        .sqlstate = "53300",
        .message = limit->is_user_limit
                       ? fmt::format("too many connections for role \"{}\"", user)
                       : fmt::format("too many connections for database \"{}\"", database),
        .detail =
            fmt::format("{} allows {}.", parameter_of(kind), counted(limit->count, "client"))};
    client_.log(config::message_level::log,
                {.message = error.message, .detail = error.detail, .sqlstate = error.sqlstate});
    client_.send_fatal(error);
    return false;
}

/// AuthenticationOk, what the server has remarked at its login, ParameterStatus, the session's
/// cancel key, ReadyForQuery.
void client_login::send_startup_messages(const welcome& told, const cancel_key& key,
                                         std::span<const std::byte> notices)
{
    watch_role(told);
    worker_.replies.authentication_ok();
    worker_.replies.raw(notices);
    const std::span made{told.messages};
    worker_.replies.raw(made.first(told.name_at));
    for (const auto& [name, value] : told.parameters) {
        const bool is_name = name == "application_name";
        const auto own_value = is_name && client_.pool->shares_names
                                   ? client_.startup_application_name()
                                   : std::string_view{value};
        if (is_name || told.messages.empty()) worker_.replies.parameter_status(name, own_value);
        client_.note_parameter(name, own_value);
    }
    worker_.replies.raw(made.subspan(told.name_at));
    worker_.replies.backend_key_data(key.pid, key.secret);
    worker_.replies.ready_for_query('I');
    client_.send_replies();
}

void client_wait::continue_step()
{
    if (check_.is_armed()) return;
    auto& worker = client_.worker;
    auto& pressure = worker.services.pressure;
    if (!since_) {
        since_ = worker.loop.now();
        pressure.begin_wait();
    } else {
        was_slow_ = true;
        // If input is unread, the delay is the worker's fault, not the client's.
        if (!runtime::has_input(client_.socket.fd()) &&
            pressure.evict(worker.limits().login_count, *since_, worker.loop.now())) {
            since_.reset();
            worker.evict_login(client_.id);
        }
    }
    worker.loop.arm(check_, login_pressure::check_period);
}

void client_wait::end_step()
{
    check_.disarm();
    if (since_) client_.worker.services.pressure.end_wait();
    since_.reset();
}

void client_wait::note_success()
{
    if (was_slow_) client_.worker.services.pressure.note_slow_login(client_.worker.loop.now());
}

}  // namespace pgtorii::core
