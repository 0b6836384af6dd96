// A client's login, from the start-up packet to the welcome.

#include "core/session/client_login.hpp"

#include "core/login/peer_name.hpp"
#include "protocol/login_errors.hpp"

#include <utility>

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
task<bool> client_login::log_in(client& who, lease& links)
{
    client_login login{who, links};
    co_return co_await login.log_in();
}

task<bool> client_login::log_in()
{
    // One timer for all of it: the start-up packet, the wait for a server, the password.
    if (client_.settings->authentication_timeout.count() > 0) {
        home_.loop.arm(client_.deadline, client_.settings->authentication_timeout);
    }
    protocol::startup_result asked;
    if (!co_await read_startup(asked)) co_return false;

    client_.is_replication = asked.is_replication();
    if (client_.is_replication) {
        const bool is_physical = asked.replication == protocol::replication_mode::physical;
        asked.parameters.emplace_back("replication", is_physical ? "true" : "database");
    }
    const auto packet = protocol::startup_packet(asked.user, asked.database, asked.parameters);
    client_.join(home_.links.find(packet, asked.user, asked.database),
                 protocol::startup_value(packet, "application_name").value_or(std::string_view{}));
    for (const auto& [name, value] : asked.parameters) client_.note_parameter(name, value);
    if (client_.settings->log_hostname) co_await learn_peer_name();
    const auto key = home_.services.cancels.add(client_.identity(), asked.cancel_secret_bytes());
    client_.pid = key.pid;
    client_.has_key = true;
    if (client_.settings->log_connections) {
        client_.log_asked(
            "new connection received",
            fmt::format("connecting host={} port={}", client_.peer_name(), client_.peer_port));
    }
    client_.mode = config::pool_mode_of(*client_.settings, client_.user(), client_.database());

    bool is_known = false;
    const bool is_for_console = client_.wants_console();

    if (is_for_console) {
        is_known = co_await prove_to_console(asked);
    } else if (client_.settings->enable_pool_hba) {
        is_known = co_await prove_by_hba(asked);
    } else {
        is_known = co_await prove_as_servers_ask();
    }
    if (!is_known) co_return false;
    home_.end_login(client_.id);  // no stranger any more, however long a server lets him wait
    if (is_for_console) {
        enter_console(key);
    } else if (!co_await enter(key)) {
        co_return false;
    }
    client_.deadline.disarm();
    client_.deadline_has_passed = false;
    client_.is_logged_in = !client_.is_over();
    client_.is_served = client_.is_logged_in && !client_.is_replication;
    co_return client_.is_logged_in;
}

/// For the log: finds out what the client's address is called. A resolver that takes long holds no
/// login up.
task<> client_login::learn_peer_name()
{
    constexpr std::chrono::seconds patience{1};
    const auto address = config::ip_address::parse(client_.peer_host);
    if (!address) co_return;
    runtime::awaited_value<std::string> name{home_.loop, client_.events, event_login};
    const bool is_taken = home_.services.names.run(
        [address = *address, deliver = name.deliver(), is_wanted = name.is_wanted()] {
            if (is_wanted()) deliver(host_name_of(address));
        },
        client_.peer_host);
    if (!is_taken) co_return;
    runtime::deadline pause{client_.events, event_pause};
    home_.loop.arm(pause, patience);
    while (!name.is_there() && !std::exchange(client_.pause_has_passed, false) &&
           !client_.is_over() && !client_.deadline_has_passed) {
        client_.note(co_await client_.events);
    }
    if (!name.is_there()) co_return;
    auto found = name.take();
    if (!found.empty()) client_.known_name = std::make_unique<const std::string>(std::move(found));
}

void client_login::enter_console(const cancel_key& key)
{
    const welcome told{.parameters = {{"server_version", "1.18.0/bouncer"},
                                      {"client_encoding", "UTF8"},
                                      {"server_encoding", "UTF8"},
                                      {"DateStyle", "ISO"},
                                      {"TimeZone", "UTC"},
                                      {"integer_datetimes", "on"},
                                      {"is_superuser", "on"},
                                      {"standard_conforming_strings", "on"}},
                       .told_at = home_.loop.now()};
    send_welcome(told, key, {});
}

/// The client is who he says. Most often a server has let others of his pool in lately, and its
/// welcome is his too; else one is asked.
task<bool> client_login::enter(const cancel_key& key)
{
    auto& pool = home_.links;
    const auto now = home_.loop.now();
    const auto known = pool.welcome_of(*client_.pool, now - client_.settings->auth_cache_expire);
    // The welcome holds for the links that the pool has. A new one may have other parameters.
    if (known && lease_.links.empty()) co_await lease_.open_ahead(must_be_judged_);
    if (lease_.links.empty()) {
        if (known) {
            if (client_.deadline_has_passed && !client_.is_over())
                client_.send_fatal(protocol::authentication_late());
            if (client_.is_over() || client_.deadline_has_passed) co_return false;
            send_welcome(*known, key, {});
            co_return !client_.is_over();
        }
        auto outcome = co_await open_login_link(true);
        if (outcome.what == opening::outcome::challenged && client_.pool->credential &&
            !was_asked_) {
            // What we know of him is not what the server wants, but he may know it.
            become({});
            outcome = co_await open_login_link(true);
        }
        if (outcome.asked == challenge::clear_text && !client_.pool->credential) {
            // Nobody has asked him yet, and a password that we are told serves for all servers.
            if (!co_await check_clear_text({})) co_return false;
            outcome = co_await open_login_link(false);
        }
        const bool is_in = outcome.what == opening::outcome::ready;
        if (must_be_judged_ && !outcome.is_proven && (is_in || tells_of_users(outcome.error))) {
            // A server that asks for nothing can't tell us whether the password is right; and what
            // else it says of the user is nobody's business who has not proven to be him.
            if (is_in) lease_.drop(*lease_.links.back());
            co_await refuse_login(
                protocol::password_failed(client_.user()),
                "pool_passwd doesn't know this user, and the server has asked him "
                "for no password: " +
                    outcome.error.message);
            co_return false;
        }
        if (!is_in) {
            co_await tell_login_failure(outcome);
            co_return false;
        }
    }
    lease_.end_being_stranger();
    auto& link = *lease_.links.back();
    lease_.is_exclusive = link.was_challenged || client_.is_replication;
    const auto told = lease_.welcome_by(link);
    send_welcome(told, key, std::exchange(link.login_notices, {}));
    // What a standby asks for nothing may need a password at the primary: that is no proof for the
    // next.
    const bool is_proof = client_.pool->credential || link.node() == home_.view->primary;
    if (!lease_.is_exclusive && is_proof) lease_.keep_welcome(told);
    lease_.keep_login_link();
    co_return !client_.is_over();
}

/// AuthenticationOk, what the server has remarked at its login, ParameterStatus, the session's
/// cancel key, ReadyForQuery.
void client_login::send_welcome(const welcome& told, const cancel_key& key,
                                std::span<const std::byte> notices)
{
    home_.replies.authentication_ok();
    home_.replies.raw(notices);
    const std::span made{told.messages};
    home_.replies.raw(made.first(told.name_at));
    for (const auto& [name, value] : told.parameters) {
        const bool is_name = name == "application_name";
        const auto own_value =
            is_name && client_.pool->shares_names ? client_.start_name() : std::string_view{value};
        if (is_name || told.messages.empty()) home_.replies.parameter_status(name, own_value);
        client_.note_parameter(name, own_value);
    }
    home_.replies.raw(made.subspan(told.name_at));
    home_.replies.backend_key_data(key.pid, key.secret);
    home_.replies.ready_for_query('I');
    client_.send_replies();
}

}  // namespace pgtorii::core
