#include "core/session/startup/client_login.hpp"

#include "core/base/container_image.hpp"
#include "core/login/ldap_check.hpp"
#include "core/login/pam_check.hpp"
#include "core/login/peer_name.hpp"
#include "core/runtime/tls/tls_stream.hpp"
#include "protocol/authentication.hpp"
#include "protocol/byte_reader.hpp"
#include "protocol/client_messages.hpp"
#include "protocol/login_errors.hpp"
#include "protocol/message.hpp"
#include "protocol/scram_server.hpp"

#include <openssl/rand.h>

#include <algorithm>
#include <sys/socket.h>
#include <unistd.h>
#include <utility>

// Authenticates a client by the method that pool_hba.conf or the servers require.

namespace pgtorii::core {

using runtime::task;

namespace {

config::hba_replication replication_of(const protocol::startup_result& asked)
{
    switch (asked.replication) {
    case protocol::replication_mode::none: return config::hba_replication::none;
    case protocol::replication_mode::physical: return config::hba_replication::physical;
    case protocol::replication_mode::database: return config::hba_replication::database;
    }
    return config::hba_replication::none;
}

bool can_look_up_roles(const client& client)
{
    return !client.is_defined() || !client.settings->auth_user.empty();
}

/// A directory that takes longer is as good as none: half of the usual authentication_timeout.
constexpr std::chrono::seconds ldap_time_limit{30};

/// So long a login waits for a server that knows the users, and so often it asks.
constexpr std::chrono::seconds user_wait_limit{30};

constexpr std::chrono::seconds user_retry_pause{1};

/// Whether any server lets somebody in, as far as is known.
bool has_open_node(const ha::cluster_view& view)
{
    return std::ranges::any_of(
        view.nodes, [](const ha::node_view& node) { return node.is_valid() && !node.is_closed; });
}

/// The channel binding that SCRAM-SHA-256-PLUS is offered with. Nothing: without TLS, or with a
/// certificate that has none.
std::optional<std::string> end_point_of(const runtime::transport& client)
{
    if (!client.tls()) return std::nullopt;
    const auto hash = client.tls()->server_end_point();
    if (hash.empty()) return std::nullopt;
    return std::string{protocol::as_text(hash)};
}

/// Returns the operating system user of a client on a Unix socket, and nullopt for other clients.
std::optional<uid_t> socket_user_of(const client& who)
{
    // A client that a local proxy has passed on has an address, but the proxy's credentials.
    if (config::ip_address::parse(who.peer_host)) return std::nullopt;
    const auto get_option = [&who](int name, auto& value) {
        socklen_t length = sizeof value;
        return ::getsockopt(who.socket.fd(), SOL_SOCKET, name, &value, &length) == 0;
    };
    int domain = 0;
    ucred peer{};
    if (!get_option(SO_DOMAIN, domain) || domain != AF_UNIX || !get_option(SO_PEERCRED, peer))
        return std::nullopt;
    return peer.uid;
}

/// What PAM or a directory says of a password. `host`: the client's address, or "[local]".
password_verdict ask_elsewhere(const config::hba_record& record, std::string_view user,
                               std::string_view password, std::string_view host)
{
    if (record.method == config::hba_method::ldap)
        return check_by_ldap(*record.ldap, user, password, ldap_time_limit);
    const pam_question asked{.service = record.pam_service,
                             .user = std::string{user},
                             .remote_host = host == "[local]" ? std::string{} : std::string{host}};
    return check_by_pam(asked, password);
}

constexpr const char* method_of(config::hba_method method)
{
    return method == config::hba_method::pam ? "PAM" : "LDAP";
}

/// How long a client may take to answer a server's challenge while other clients wait for a pool
/// slot. Programs answer at once; psql disconnects, prompts its user, and reconnects.
constexpr std::chrono::seconds relay_timeout{1};

}  // namespace

/// The client has shown that he knows this secret, or needs none: from here on he is one of the
/// pool that its connections are opened for.
void client_login::adopt_credential(credential_ptr proven)
{
    checkout_.release_pool_slots();
    if (proven && !proven->can_prove()) proven = nullptr;
    client_.join(client_.cluster().links.find(client_.pool->key, client_.user(), client_.database(),
                                              proven, alias(), client_.pool->edition),
                 std::string{client_.startup_application_name()});
}

/// An md5 challenge of ours. Who has no secret here gets one as well.
task<bool> client_login::check_md5(credential_ptr known)
{
    std::array<std::byte, 4> salt{};
    if (RAND_bytes(reinterpret_cast<unsigned char*>(salt.data()), salt.size()) != 1)
        co_return false;
    worker_.replies.authentication_md5_password(salt);
    client_.send_replies();
    const auto body = co_await read_answer(false);
    if (!body) co_return false;
    const auto answer = protocol::read_password(std::as_bytes(std::span{body->view()}));
    if (!answer) {
        refuse_answer(protocol::malformed_answer(false));
        co_return false;
    }
    auto verifier = known ? known->md5_verifier(client_.user()) : std::string{};
    const bool is_right = protocol::is_md5_response(*answer, verifier, salt);
    config::wipe(verifier);
    if (is_right) co_return true;
    if (known)
        co_await refuse_login(protocol::password_failed(client_.user()), "password does not match");
    else
        co_await refuse_unknown_user();
    co_return false;
}

/// What the client's SCRAM proof is held against: for users whom we don't know one that nobody can
/// tell from a real one.
task<std::optional<protocol::scram_verifier>> client_login::verifier_for(credential_ptr known)
{
    auto mock = worker_.login->mock_verifier(client_.user());
    if (!mock) co_return std::nullopt;
    auto& usual = client_.cluster().iteration_count;
    if (!known || !known->is_fit_for(challenge::scram)) {
        if (worker_.login->credentials.empty() && usual > 0) mock->iteration_count = usual;
        co_return *mock;
    }
    if (auto made = known->verifier()) {
        std::uint32_t none = 0;
        usual.compare_exchange_strong(none, made->iteration_count);
        co_return made;
    }
    const auto derive = [known, salt = mock->salt] { return known->make_verifier(salt); };
    auto made = co_await run_on_side_thread(worker_.services.calculations, derive);
    co_return made ? std::move(*made) : std::nullopt;
}

task<bool> client_login::check_scram(credential_ptr known)
{
    const auto verifier = co_await verifier_for(known);
    auto nonce = protocol::scram_client::make_nonce();
    if (!verifier || !nonce) co_return false;
    const auto end_point = end_point_of(client_.socket);
    protocol::scram_server server{*verifier, std::move(*nonce), end_point};
    worker_.replies.authentication_sasl(protocol::offered_scram_mechanisms(end_point.has_value()));
    client_.send_replies();

    auto body = co_await read_answer(true);
    if (!body) co_return false;
    const auto first = protocol::read_sasl_initial_response(std::as_bytes(std::span{body->view()}));
    if (!first) {
        refuse_answer(protocol::malformed_answer(true));
        co_return false;
    }
    const std::string mechanism{first->mechanism};
    std::string data{first->data.value_or("")};
    if (!first->data) {
        // It wants to be asked first. Source: PostgreSQL, CheckSASLAuth.
        worker_.replies.authentication_sasl_continue({});
        client_.send_replies();
        body = co_await read_answer(true);
        if (!body) co_return false;
        data = body->view();
    }
    auto told = server.client_first(mechanism, data);
    if (told) {
        worker_.replies.authentication_sasl_continue(*told);
        client_.send_replies();
        body = co_await read_answer(true);
        if (!body) co_return false;
        told = server.client_final(body->view());
    }
    if (!told) {
        auto why = told.error().message();
        if (told.error() == protocol::errc::scram_proof_wrong) {
            if (!known) {
                co_await refuse_unknown_user();
                co_return false;
            }
            why = known->is_fit_for(challenge::scram)
                      ? "password does not match"
                      : "the stored password cannot be used for SCRAM";
        }
        co_await refuse_login(protocol::scram_failed(told.error(), client_.user()), std::move(why));
        co_return false;
    }
    worker_.replies.authentication_sasl_final(*told);
    client_.send_replies();
    if (known) known->learn(server.client_keys());
    co_return true;
}

/// Rejects a client for which pgtorii has no credential.
task<> client_login::refuse_unknown_user()
{
    if (client_.settings->auth_query.empty() && is_configured_by_variables()) {
        client_.write_log(
            config::message_level::log,
            {.message = fmt::format("user \"{}\" is not in pool_passwd", client_.user()),
             .hint = "Add the user to PGPOOL_POSTGRES_CUSTOM_USERS, or set "
                     "PGPOOL_ENABLE_AUTH_QUERY=yes to admit the roles of the database server."});
    }
    if (!has_lookup_failed_)
        return refuse_login(protocol::password_failed(client_.user()),
                            client_.settings->auth_query.empty()
                                ? "there is no password for this user"
                                : "auth_query returned no password for this user: the role may not "
                                  "exist, have NOLOGIN, or have no password or an expired one");
    return refuse_login({.severity = "FATAL",
                         .sqlstate = "57P03",
                         .message = "could not verify the password, because auth_query failed",
                         .hint = "The log of pgtorii has the server's error."},
                        {});
}

/// A challenge of ours, and what the client is when he has answered it.
task<bool> client_login::check_answer(challenge how, credential_ptr known)
{
    bool is_proven = false;
    if (how == challenge::scram) {
        is_proven = co_await check_scram(known);
    } else {
        is_proven = co_await check_md5(known);
    }
    if (is_proven) adopt_credential(known);
    co_return is_proven;
}

/// The password that the client types is the one that we know; without one, the server judges it.
task<bool> client_login::check_clear_text(credential_ptr known)
{
    const auto typed = co_await ask_for_password();
    if (!typed) co_return false;
    needs_server_check_ = !known;
    if (known) {
        const auto compare = [known, typed, name = std::string{client_.user()}] {
            return known->is_shown_by(*typed, name);
        };
        const auto is_right = co_await run_on_side_thread(worker_.services.calculations, compare);
        if (!is_right) co_return false;
        if (!*is_right) {
            co_await refuse_login(protocol::password_failed(client_.user()),
                                  "password does not match");
            co_return false;
        }
    }
    adopt_credential(known && known->what() == credential::kind::password ? known : typed);
    co_return true;
}

/// PAM and LDAP: somebody else knows the password.
task<bool> client_login::check_externally(login_rules_ptr rules, const config::hba_record& record,
                                          credential_ptr known)
{
    const auto typed = co_await ask_for_password();
    if (!typed) co_return false;
    // The rules live as long as the record is looked at.
    const auto ask = [typed, name = std::string{client_.user()}, host = client_.peer_host, rules,
                      &record] { return ask_elsewhere(record, name, typed->password(), host); };
    const auto verdict = co_await run_on_side_thread(worker_.services.look_ups, ask);
    if (!verdict) co_return false;
    if (!verdict->is_right) {
        co_await pause_login(verdict->delay);
        co_await refuse_login(
            protocol::authentication_failed(method_of(record.method), client_.user()),
            verdict->reason);
        co_return false;
    }
    adopt_credential(known && known->can_prove() && !record.passes_password_on ? known : typed);
    co_return true;
}

/// The secret that we have of the user, and his roles where pool_hba.conf names some. Nothing: the
/// login is over.
task<std::optional<user_facts>> client_login::look_up_user(const login_rules& rules)
{
    user_facts found{.credential = rules.find(client_.user()), .roles = {}};
    stored_credential_ = found.credential;
    const bool has_question = !found.credential && !client_.settings->auth_query.empty();
    if (!has_question && !(rules.names_roles && can_look_up_roles(client_))) co_return found;
    if (const auto& disabled = worker_.disabled_databases;
        has_question && disabled && client_.is_defined()) {
        if (const auto name = client_.settings->definition->auth_dbname; disabled->contains(name)) {
            co_await refuse_login(
                {.sqlstate = "55000",
                 .message = fmt::format("authentication database \"{}\" is disabled", name)},
                {});
            co_return std::nullopt;
        }
    }
    const auto database = [this] { return std::string{client_.database()}; };
    const auto give_up = worker_.loop.now() + user_wait_limit;
    user_facts_ptr told;
    bool was_open = false;  // when it was asked; the directory may learn of a server a bit later
    for (;;) {
        runtime::awaited_value<user_facts_ptr> answer{worker_.loop, client_.events, event_login};
        client_.cluster().users.ask(std::string{client_.user()}, database(), has_question,
                                    answer.deliver(), answer.is_wanted());
        while (!answer.is_there()) {
            if (!co_await wait_for_login_step()) co_return std::nullopt;
        }
        told = answer.take();
        if (told || was_open || worker_.loop.now() >= give_up) break;
        // The servers are starting, gone, or not looked at yet: clients without such a look-up wait
        // for them, too.
        was_open = !client_.is_defined() && has_open_node(*client_.cluster().view) &&
                   client_.cluster().view->primary >= 0;
        co_await pause_login(user_retry_pause);
    }
    if (!told || (rules.names_roles && !told->knows_roles)) {
        client_.send_fatal(
            {.sqlstate = "57P03", .message = "no server is available to look up the user"});
        co_return std::nullopt;
    }
    has_lookup_failed_ = has_question && told->has_query_failed;
    is_looked_up_ = has_question && told->credential;
    if (!found.credential) found.credential = told->credential;
    found.roles = told->roles;
    found.is_listed = told->is_listed;
    co_return found;
}

/// The record of pool_hba.conf that decides. Null: there is none, or the login is over; the client
/// has been told.
task<const config::hba_record*> client_login::find_record(const login_rules& rules,
                                                          const protocol::startup_result& asked,
                                                          const std::vector<std::string>& roles)
{
    const auto peer = config::ip_address::parse(client_.peer_host);
    std::string name;
    bool has_needed_roles = false;
    config::hba_question question{.is_local = !peer,
                                  .is_encrypted = client_.socket.tls() != nullptr,
                                  .peer = peer.value_or(config::ip_address{}),
                                  .database = asked.database,
                                  .user = client_.pool->user,
                                  .replication = replication_of(asked),
                                  .peer_name = {},
                                  .interfaces = rules.interfaces,
                                  .is_in_role = [&](std::string_view role) -> std::optional<bool> {
                                      has_needed_roles = true;
                                      return std::ranges::contains(roles, role);
                                  }};
    auto answer = rules.hba.match(question);
    if (answer.what == config::hba_answer::kind::needs_name) {
        const auto look_up = [peer = *peer] { return peer_name_of(peer); };
        const auto found = co_await run_on_side_thread(worker_.services.names, look_up);
        if (!found) co_return nullptr;
        using state = config::hba_question::name_state;
        question.name = found->empty() ? state::unknown : state::known;
        name = *found;
        question.peer_name = name;
        answer = rules.hba.match(question);
    }
    const bool is_undecided = has_needed_roles && !can_look_up_roles(client_);
    if (answer.record && answer.record->method != config::hba_method::reject && !is_undecided)
        co_return answer.record;
    const std::string host = question.is_local ? std::string{} : client_.peer_host;
    const protocol::hba_refusal refused{.host = host,
                                        .user = client_.user(),
                                        .database = asked.database,
                                        .is_encrypted = question.is_encrypted,
                                        .is_replication = question.replication ==
                                                          config::hba_replication::physical};
    co_await refuse_login(
        protocol::refused_by_hba(refused),
        is_undecided
            ? "a record depends on the user's roles, and the database's definition has no auth_user"
        : answer.record
            ? fmt::format("rejected by line {} of {}", answer.record->line, answer.record->file)
            : "no matching entry");
    co_return nullptr;
}

/// A certificate that the record demands. False: there is none that will do.
task<bool> client_login::check_certificate(const login_rules& rules,
                                           const config::hba_record& record,
                                           const std::vector<std::string>& roles)
{
    using config::client_certificate;
    if (record.certificate == client_certificate::not_demanded) co_return true;
    const auto shown =
        client_.socket.tls() ? client_.socket.tls()->client_certificate() : std::nullopt;
    if (!shown) {
        co_await refuse_login(protocol::certificate_demanded(), {});
        co_return false;
    }
    if (record.certificate == client_certificate::verify_ca) co_return true;
    const auto& name = record.name_in_certificate == config::certificate_name::common_name
                           ? shown->common_name
                           : shown->distinguished_name;
    const auto is_in_role = [&roles](std::string_view role) -> std::optional<bool> {
        return std::ranges::contains(roles, role);
    };
    if (!name.empty() && rules.maps.allows(record.map, name, client_.user(), is_in_role)) {
        client_.log(config::message_level::log,
                    fmt::format("SSL certificate authentication for user \"{}\" with "
                                "Pgpool-II is successful",
                                client_.user()));
        co_return true;
    }
    co_await refuse_login(protocol::authentication_failed("certificate", client_.user()),
                          fmt::format("the certificate was issued to \"{}\"", name));
    co_return false;
}

/// Returns true if the client's operating system user may log in as its database user.
task<bool> client_login::check_peer(const login_rules& rules, const config::hba_record& record,
                                    const std::vector<std::string>& roles)
{
    const auto id = socket_user_of(client_);
    const auto look_up = [id] { return id ? account_name_of(*id) : std::string{}; };
    const auto name = co_await run_on_side_thread(worker_.services.names, look_up);
    if (!name) co_return false;
    const auto is_in_role = [&roles](std::string_view role) -> std::optional<bool> {
        return std::ranges::contains(roles, role);
    };
    if (rules.maps.allows(record.map, *name, client_.user(), is_in_role)) co_return true;
    co_await refuse_login(protocol::authentication_failed("Peer", client_.user()),
                          name->empty()
                              ? "the operating system user is unknown"
                              : fmt::format("the operating system user is \"{}\"", *name));
    co_return false;
}

/// pool_hba.conf decides, before any server hears of the client.
task<bool> client_login::authenticate_by_hba(const protocol::startup_result& asked)
{
    const auto rules = worker_.login;  // those of now, whatever a reload does meanwhile
    std::optional<user_facts> facts;
    if (rules->names_roles) facts = co_await look_up_user(*rules);
    if (rules->names_roles && !facts) co_return false;
    const std::vector<std::string> no_roles;
    const auto& roles = facts ? facts->roles : no_roles;
    const auto* const record = co_await find_record(*rules, asked, roles);
    if (!record || !co_await check_certificate(*rules, *record, roles)) co_return false;
    if (record->method == config::hba_method::peer && !co_await check_peer(*rules, *record, roles))
        co_return false;
    // Whom a record refuses nobody has to ask a server about.
    if (!facts) facts = co_await look_up_user(*rules);
    if (!facts) co_return false;
    const auto& known = facts->credential;
    using config::hba_method;
    // As in PgBouncer, the auth_query of a defined name decides who its users are.
    if (client_.is_defined() && !client_.settings->auth_query.empty() && !known) {
        const bool is_clear_text = record->method == hba_method::password;
        const bool has_no_proof = record->method == hba_method::trust ||
                                  record->method == hba_method::cert ||
                                  record->method == hba_method::peer;
        if (is_clear_text && !co_await ask_for_password()) co_return false;
        if (is_clear_text || (has_no_proof && !facts->is_listed)) {
            co_await refuse_unknown_user();
            co_return false;
        }
    }
    is_trusted_ = record->method == hba_method::trust &&
                  record->certificate != config::client_certificate::verify_full;
    switch (record->method) {
    case hba_method::reject: co_return false;
    case hba_method::trust:
    case hba_method::peer:
    case hba_method::cert: adopt_credential(known); co_return true;
    case hba_method::password: co_return co_await check_clear_text(known);
    case hba_method::pam:
    case hba_method::ldap: co_return co_await check_externally(rules, *record, known);
    case hba_method::md5:
    case hba_method::scram_sha_256: break;
    }
    // As PostgreSQL has it, md5 means SCRAM for who has a verifier of it. Who has nothing is asked
    // like most others.
    const bool has_verifier =
        known ? known->what() == credential::kind::verifier : !client_.settings->auth_query.empty();
    const bool is_scram = record->method == hba_method::scram_sha_256 || has_verifier;
    co_return co_await check_answer(is_scram ? challenge::scram : challenge::md5, known);
}

/// Without pool_hba.conf a client has to do what a server asks of him. Where we have a secret of
/// his that answers the server, we ask him the same; else the server's challenge goes through to
/// him, and the connection that he proves himself on is all that he gets.
task<bool> client_login::authenticate_by_server_method()
{
    auto& pool = client_.cluster().links;
    // They ask for nothing.
    if (pool.welcome_of(*client_.pool, worker_.loop.now() - client_.settings->auth_cache_expire))
        co_return true;
    const auto rules = worker_.login;  // a reload may replace them before the answer is there
    const auto facts = co_await look_up_user(*rules);
    if (!facts) co_return false;
    const auto& known = facts->credential;
    const bool asks_clear_text =
        !known && client_.settings->allow_clear_text_frontend_auth &&
        (client_.socket.tls() || !client_.settings->clear_text_requires_ssl);
    auto demand = pool.demand_of(*client_.pool, worker_.loop.now());
    while (!demand) {
        const auto outcome =
            co_await log_in_at_server(login_need::auth_method, !known && !asks_clear_text);
        if (!outcome) {
            if (is_cached(login_need::acceptance)) co_return true;
            demand = pool.demand_of(*client_.pool, worker_.loop.now());
            continue;
        }
        if (outcome->what == opening::outcome::ready) co_return true;
        if (outcome->what != opening::outcome::challenged || !outcome->asked) {
            co_await report_login_failure(*outcome);
            co_return false;
        }
        demand = outcome->asked;
    }
    if (*demand == challenge::clear_text || asks_clear_text)
        co_return co_await check_clear_text({});
    if (!known || !known->is_fit_for(*demand)) {
        const auto outcome = co_await open_login_connection(true);
        if (outcome.what != opening::outcome::ready) co_await report_login_failure(outcome);
        co_return outcome.what == opening::outcome::ready;
    }
    co_return co_await check_answer(*demand, known);
}

/// For a client that no server will see under its own name: by pool_hba.conf, else by the secret in
/// pool_passwd or auth_query.
task<bool> client_login::authenticate_without_servers(const protocol::startup_result& asked)
{
    if (!client_.settings->enable_pool_hba) {
        const auto rules = worker_.login;
        const auto facts = co_await look_up_user(*rules);
        if (!facts) co_return false;
        const auto& known = facts->credential;
        const bool is_scram = !known || known->is_fit_for(challenge::scram);
        co_return co_await check_answer(is_scram ? challenge::scram : challenge::md5, known);
    }
    if (!co_await authenticate_by_hba(asked)) co_return false;
    if (!needs_server_check_) co_return true;
    co_await refuse_unknown_user();
    co_return false;
}

bool has_console_socket_login(const client& who)
{
    return who.settings->console_socket_login && who.user() == "pgbouncer" &&
           socket_user_of(who) == ::geteuid();
}

/// Whether the client may use the console, and is who it says.
task<bool> client_login::authenticate_for_console(const protocol::startup_result& asked)
{
    if (has_console_socket_login(client_)) co_return true;
    const std::string name{client_.user()};
    const bool is_allowed = client_.settings->admin_users.contains(name) ||
                            client_.settings->stats_users.contains(name);
    const bool is_proven = co_await authenticate_without_servers(asked);
    if (is_proven && !is_allowed) {
        co_await refuse_login({.severity = "FATAL", .sqlstate = "42501", .message = "not allowed"},
                              "the user is not listed in admin_users or stats_users");
        co_return false;
    }
    co_return is_proven;
}

task<> client_login::pause_login(clock::duration length)
{
    if (length.count() > 0) co_await client_.sleep(length, interruption::disconnection);
}

/// Rejects a login. `log_detail` appears only in the log. A wrong password is reported after
/// auth_delay.
task<> client_login::refuse_login(protocol::pg_error error, std::string log_detail)
{
    const auto detail =
        fmt::format("{}{}login from host={} port={}", log_detail, log_detail.empty() ? "" : "; ",
                    client_.peer_name(), client_.peer_port);
    client_.log(config::message_level::log,
                {.message = error.message, .detail = detail, .sqlstate = error.sqlstate});
    if (error.sqlstate == protocol::sqlstate::invalid_password)
        co_await pause_login(client_.settings->auth_delay);
    client_.send_fatal(error);
}

/// Rejects a login without delay, after a protocol violation or a timeout.
void client_login::refuse_answer(const protocol::pg_error& error)
{
    const auto detail =
        fmt::format("login from host={} port={}", client_.peer_name(), client_.peer_port);
    client_.log(config::message_level::log,
                {.message = error.message, .detail = detail, .sqlstate = error.sqlstate});
    client_.send_fatal(error);
}

/// Waits for the next event, such as a result from another thread. Returns false if the login has
/// ended.
task<bool> client_login::wait_for_login_step()
{
    client_.flush();
    if (!client_.is_over() && !client_.is_timed_out()) client_.note(co_await client_.next_events());
    if (client_.is_timed_out() && !client_.is_over())
        client_.send_fatal(protocol::authentication_late());
    co_return !client_.is_over() && !client_.is_timed_out();
}

/// Waits until the client's response is buffered. Returns its length, or zero if the login has
/// ended.
task<std::size_t> client_login::await_answer(bool wants_sasl)
{
    runtime::deadline response_deadline{client_.events, event_pause};
    if (checkout_.has_primary_slot()) worker_.loop.arm(response_deadline, relay_timeout);
    for (;;) {
        const auto buffered = client_.input.bytes();
        const auto header = protocol::peek_header(buffered);
        if (header && header->type != 'p') {
            refuse_answer(protocol::unexpected_answer(wants_sasl, header->type));
            co_return 0;
        }
        if (header && protocol::check_client_header(*header)) {
            refuse_answer({.sqlstate = "08P01", .message = "invalid message length"});
            co_return 0;
        }
        if (header && buffered.size() >= header->total()) {
            wait_.end_step();
            co_return header->total();
        }
        const auto wanted = header ? header->total() : buffered.size() + 1;
        if (client_.socket.is_readable() && client_.read(wanted) &&
            client_.input.size() > buffered.size())
            continue;
        wait_.continue_step();
        if (!co_await wait_for_login_step()) co_return 0;
        if (checkout_.has_dead_connection()) {
            // The server that sent the challenge is down.
            client_.send_fatal(
                {.sqlstate = "57P03",
                 .message = fmt::format("server {} went down while it waited for the "
                                        "client's password",
                                        checkout_.connections.back()->node())});
            co_return 0;
        }
        if (!response_deadline.has_passed()) continue;
        // A slow or malicious client must not keep a pool slot and a server connection from other
        // clients.
        if (checkout_.has_waiting_clients() || client_.cluster().links.has_strangers()) {
            refuse_answer(protocol::authentication_late());
            co_return 0;
        }
        worker_.loop.arm(response_deadline, relay_timeout);
    }
}

/// Returns the body of the client's response and wipes it from the buffer. Returns nullopt if the
/// login has ended.
task<std::optional<config::secret>> client_login::read_answer(bool wants_sasl)
{
    has_requested_password_ = true;
    const auto total = co_await await_answer(wants_sasl);
    if (total == 0) co_return std::nullopt;
    const auto message = client_.input.bytes().first(total);
    config::secret body{protocol::as_text(message.subspan(protocol::frame_header::size))};
    ::explicit_bzero(message.data(), message.size());
    client_.input.consume(total);
    co_return body;
}

/// Asks for the password in clear text. Returns null if the login has ended.
task<credential_ptr> client_login::ask_for_password()
{
    worker_.replies.authentication_cleartext_password();
    client_.send_replies();
    const auto body = co_await read_answer(false);
    if (!body) co_return nullptr;
    const auto password = protocol::read_password(std::as_bytes(std::span{body->view()}));
    if (!password) {
        refuse_answer(protocol::malformed_answer(false));
        co_return nullptr;
    }
    if (password->empty()) {
        co_await refuse_login(protocol::empty_password(), {});
        co_return nullptr;
    }
    co_return credential::of_password(*password);
}

}  // namespace pgtorii::core
