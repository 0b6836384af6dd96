#include "core/session/startup/client_login.hpp"

#include "core/catalog/catalog_service.hpp"
#include "protocol/authentication.hpp"
#include "protocol/client_messages.hpp"
#include "protocol/login_errors.hpp"
#include "protocol/message.hpp"
#include "protocol/scram_server.hpp"
#include "protocol/server_messages.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

// Admits a client to the pool that has the current role and defaults of its user, by a cached login
// that is still valid, or else by a server's. Concurrent logins to a pool share one server login.

namespace pgtorii::core {

using runtime::task;

namespace {

bool offers_scram(std::span<const std::byte> challenge)
{
    const auto auth_request =
        protocol::read_authentication(challenge.subspan(protocol::frame_header::size));
    if (!auth_request || !auth_request->is(protocol::authentication_code::sasl)) return false;
    const auto offered = protocol::read_sasl_mechanisms(*auth_request);
    return offered && offered->contains(protocol::scram_sha_256);
}

/// How long a login waits for a primary before it tries any available server.
constexpr std::chrono::seconds login_primary_wait{5};

/// How long a server's acceptance of a password holds, if nothing else can verify the password.
constexpr std::chrono::seconds verified_password_lifetime{1};
/// A primary that takes longer for a login counts as unavailable.
constexpr std::chrono::seconds verification_timeout{2};
constexpr std::chrono::milliseconds verification_poll{10};

}  // namespace

protocol::pg_error client_login::no_server_error() const
{
    const auto& view = *client_.cluster().view;
    protocol::pg_error error{.severity = "FATAL",
                             .sqlstate = "57P03",
                             .message = "pgpool is not accepting any new connections",
                             .detail = view.outage.detail,
                             .hint = view.outage.hint};
    if (view.main_node() >= 0) return error;
    // Scripts look for Pgpool-II's text.
    error.detail.insert(0, "all backend nodes are down, pgpool requires at least one valid node. ");
    return error;
}

/// Returns a standby that can authenticate the client while the primary rejects connections, so
/// that reads continue. Returns -1 if there is none. Unless `accepts_any` is set, also returns -1
/// while a server of unknown role may be the primary.
int client_login::choose_login_standby(bool accepts_any) const
{
    const auto& view = *client_.cluster().view;
    const bool is_raw = client_.settings->backend_clustering_mode == config::clustering_mode::raw;
    // A replication client would stay connected to the standby by mistake.
    if (is_raw || client_.is_replication) return -1;
    int found = -1;
    for (const auto& node : view.nodes) {
        if (!node.is_valid() || node.is_closed || node.id == view.primary ||
            node.id == view.leaving) {
            continue;
        }
        const bool may_be_primary = view.primary < 0 && node.role == ha::node_role::unknown;
        if (may_be_primary && !accepts_any) return -1;
        if (found < 0 && !checkout_.avoids(node.id)) found = node.id;
    }
    return found;
}

/// Returns the node to log in to, or -1 if there is none yet. With `needs_primary`, waits for the
/// primary before it accepts a standby.
task<int> client_login::find_login_node(bool needs_primary, clock::time_point give_up_at)
{
    const int primary = client_.cluster().view->primary;
    if (primary >= 0 && !checkout_.avoids(primary) && !checkout_.rejects_connections(primary))
        co_return primary;
    const int other = needs_primary ? -1 : choose_login_standby(false);
    if (other >= 0) co_return other;
    const auto until = std::min(give_up_at, worker_.loop.now() + login_primary_wait);
    if (co_await checkout_.wait_for_primary(until)) co_return client_.cluster().view->primary;
    const int any = choose_login_standby(true);
    if (any >= 0) co_return any;
    for (const auto& node : client_.cluster().view->nodes) {
        if (checkout_.is_for_logins_only(node.id) && !checkout_.avoids(node.id)) co_return node.id;
    }
    // The primary's own error is more useful than a report that no server is available.
    co_return client_.cluster().view->is_valid(client_.cluster().view->primary)
        ? client_.cluster().view->primary
        : -1;
}

/// Handles a failed login to one server. Returns true if another server should be tried.
bool client_login::may_try_another(const server_connection& server, opening& outcome)
{
    if (client_.is_over() || client_.is_timed_out()) outcome.what = opening::outcome::abandoned;
    if (outcome.what == opening::outcome::other_defaults) {
        outcome.what = opening::outcome::unreachable;
        outcome.error = {.sqlstate = {},
                         .message =
                             "The standby has not replayed a change of the role or its defaults."};
    }
    if (outcome.what != opening::outcome::unreachable) return false;
    checkout_.avoid(server.node());
    if (outcome.error.sqlstate.empty()) {
        outcome.error = {.sqlstate = "57P03",
                         .message =
                             fmt::format("failed to create a backend {} connection", server.node()),
                         .detail = outcome.error.message};
    }
    // The client has answered this server's challenge, and no driver takes a second one.
    if (!server.residue.has(residue::client_secret)) return true;
    outcome.what = opening::outcome::refused;
    return false;
}

/// Relays a server's authentication request to the client, and the response back. Returns false if
/// the login has ended.
task<bool> client_login::relay_challenge(server_connection& server,
                                         std::span<const std::byte> challenge, bool wants_answer)
{
    client_.pool->family->logins.set_shared(false);
    release_waiters();
    if (offers_scram(challenge)) {
        // Omit channel binding, because the client sees pgtorii's certificate or none at all.
        worker_.replies.authentication_sasl(protocol::offered_scram_mechanisms(false));
        client_.send_replies();
    } else {
        client_.send(challenge);
    }
    if (!wants_answer) co_return true;
    const auto total = co_await await_answer(false);
    if (total == 0) co_return false;
    const auto answer = protocol::read_sasl_initial_response(
        client_.input.bytes().first(total).subspan(protocol::frame_header::size));
    // The flag "y" claims that the server lacks channel binding. A server that offers it treats
    // this as a downgrade attack.
    if (server.transport.tls() && answer && answer->data && answer->data->starts_with("y,")) {
        const protocol::pg_error error{.sqlstate = "28000",
                                       .message = "failed to authenticate with backend using SCRAM",
                                       .detail =
                                           "The SCRAM response of a client that supports channel "
                                           "binding cannot be relayed between two TLS connections.",
                                       .hint = unknown_password_hint};
        // Log the error, because with sslmode=prefer libpq silently retries without TLS.
        client_.log(config::message_level::log,
                    {.message = error.message, .detail = error.detail, .hint = error.hint});
        client_.send_fatal(error);
        co_return false;
    }
    server.send(client_.input.bytes().first(total));
    client_.input.consume(total);
    co_return true;
}

/// Returns true if the error is the CONNECTION LIMIT of a role or database for which pgtorii has no
/// connection, so waiting cannot help. Only the routine name identifies these errors in every
/// language.
bool client_login::is_permanent_limit(const protocol::pg_error& error) const
{
    const auto routine = error.other_field('R');
    const bool is_role_limit = routine == "InitializeSessionUserId";
    if (!is_role_limit && routine != "CheckMyDatabase") return false;
    return std::ranges::none_of(
        client_.cluster().links.loads(worker_.loop.now(), true), [&](const pool_load& each) {
            return each.link_count > 0 && (is_role_limit ? each.user == client_.user()
                                                         : each.database == client_.pool->name);
        });
}

/// Logs in to a server while holding a pool slot. A client whose authentication is relayed (see
/// link_login) can use only that connection, so it waits for the primary. `waited` is the time
/// already spent in the login queue.
task<opening> client_login::open_with_slot(bool relays, clock::duration waited)
{
    auto give_up_at = worker_.loop.now() + client_.settings->failover_hold_timeout - waited;
    const bool is_unauthenticated = relays && !client_.pool->credential;
    bool needs_primary = false;
    opening last;
    std::optional<protocol::pg_error> primary_full;
    for (;;) {
        client_.wants_cancel = false;  // there is no statement to cancel
        const int node = co_await find_login_node(needs_primary, give_up_at);
        if (client_.is_over() || client_.is_timed_out()) {
            last.what = opening::outcome::abandoned;
            break;
        }
        // A PAUSE may have returned while the login waited for a pool slot or a server.
        if (checkout_.is_blocked_by_pause()) {
            co_await wait_while_paused();
            give_up_at = worker_.loop.now() + client_.settings->failover_hold_timeout;
            continue;
        }
        if (node >= 0) {
            auto new_connection = co_await checkout_.make_connection(node);
            if (!new_connection) {
                last.what = opening::outcome::no_room;
                last.error = no_room_error(node);
                break;
            }
            checkout_.connections.push_back(std::move(new_connection));
            auto& server = *checkout_.connections.back();
            const bool is_settled = needs_primary || node == client_.cluster().view->primary;
            const bool relays_now = relays && (!is_unauthenticated || is_settled);
            checkout::challenge_relay relay;
            if (relays_now) {
                relay = [this](server_connection& asking,
                               std::span<const std::byte> challenge_bytes, bool is_answered) {
                    return relay_challenge(asking, challenge_bytes, is_answered);
                };
            }
            last = co_await checkout_.open(server, relay);
            if (last.what == opening::outcome::ready) co_return last;
            const bool can_continue = may_try_another(server, last);
            checkout_.drop(server);
            // A standby that lags may lack the role, its password or the database. If the primary
            // has no free connection, report that instead of the standby's rejection.
            if (is_settled && last.error.sqlstate == "53300") primary_full = last.error;
            if (!is_settled && primary_full && last.what == opening::outcome::refused)
                last.error = *primary_full;
            // pgtorii asks for a clear-text password itself, so only MD5 and SCRAM need the
            // primary.
            needs_primary = is_unauthenticated && !relays_now &&
                            last.what == opening::outcome::challenged &&
                            (last.asked == challenge::md5 || last.asked == challenge::scram);
            if (!can_continue && !needs_primary) break;
            if (can_continue && primary_full && choose_login_standby(true) < 0 &&
                is_permanent_limit(*primary_full)) {
                last.what = opening::outcome::refused;
                last.error = *primary_full;
                break;
            }
        }
        if (worker_.loop.now() >= give_up_at) break;
        const bool was_last = node < 0 || node == client_.cluster().view->primary;
        if (was_last && worker_.loop.now() >= checkout_.outage_wait_end()) break;
    }
    if (last.what == opening::outcome::unreachable) {
        if (last.error.message.empty()) last.error = no_server_error();
        if (last.error.hint.empty()) last.error.hint = client_.cluster().view->outage.hint;
    }
    checkout_.release_pool_slots();  // do not hold a slot while waiting for the client
    co_return last;
}

/// Waits for RESUME. authentication_timeout does not run meanwhile.
task<> client_login::wait_while_paused()
{
    if (!checkout_.is_blocked_by_pause()) co_return;
    release_waiters();
    timeout_.stop();
    co_await checkout_.wait_for_resume();
    timeout_.start(client_.settings->authentication_timeout);
}

/// Connects to the primary with the session's startup message and its pool's credential. Right
/// after pgtorii has started, waits for the primary to be found. Uses a standby while the primary
/// rejects connections. `relays` permits passing the server's authentication requests on to the
/// client.
task<opening> client_login::open_login_connection(bool relays)
{
    auto outcome = co_await open_unless_cached(login_need::own_connection, relays, {});
    co_return std::move(*outcome);
}

/// Takes a pool slot and logs in to a server. Returns nullopt if another login has cached the
/// needed information meanwhile.
task<std::optional<opening>> client_login::open_unless_cached(login_need need, bool relays,
                                                              clock::duration waited)
{
    // A client whose authentication is relayed keeps that connection, so it must have its
    // parameters.
    if (relays && client_.uses_common_pool) {
        auto outcome = co_await open_unless_cached(need, false, waited);
        if (!outcome || outcome->what != opening::outcome::challenged) co_return outcome;
        join_own_pool();
    }
    co_await wait_while_paused();
    auto& pool = client_.cluster().links;
    const bool is_unauthenticated = relays && !client_.pool->credential;
    // An extra slot is returned after the login, but a replication client keeps its connection.
    if (!checkout_.has_primary_slot() && !client_.is_replication &&
        !(is_unauthenticated ? pool.has_free_turn(*client_.pool) : checkout_.try_primary_slot()))
        checkout_.take_extra_slot();
    if (checkout_.has_extra_slot()) {
        // The extra pool slot is never held while waiting for a client. A login that must be
        // relayed queues for a normal slot.
        auto outcome = co_await open_with_slot(false, waited);
        const bool waits = (relays && outcome.what == opening::outcome::challenged) ||
                           outcome.what == opening::outcome::no_room;
        if (!waits) co_return outcome;
        if (outcome.what == opening::outcome::challenged) release_waiters();
    }
    opening outcome;
    const auto slot_result = co_await checkout_.take_primary_slot(false, is_unauthenticated);
    if (slot_result == checkout::pool_slot_outcome::taken) {
        if (!is_cached(need)) co_return co_await open_with_slot(relays, waited);
        checkout_.release_pool_slots();
        co_return std::nullopt;
    }
    outcome.what = opening::outcome::abandoned;
    if (slot_result == checkout::pool_slot_outcome::refused) {
        outcome.what = opening::outcome::no_room;
        outcome.error = {.sqlstate = "53300", .message = "sorry, too many clients already"};
    }
    co_return outcome;
}

/// Reports why no server has accepted the login. A server's rejection of a password is handled like
/// any other failed authentication.
task<> client_login::report_login_failure(opening outcome)
{
    if (client_.is_over()) co_return;
    if (outcome.what == opening::outcome::abandoned) {
        if (client_.is_timed_out()) client_.send_fatal(protocol::authentication_late());
        co_return;
    }
    std::string log_detail;
    const bool is_wrong_secret = outcome.error.sqlstate == protocol::sqlstate::invalid_password;
    if (is_wrong_secret && client_.pool->credential) {
        client_.cluster().links.retire(*client_.pool->credential, client_.user());
        if (!needs_server_check_) log_detail = "the server rejected the stored password";
    }
    // 28P01 would make the client ask its user for another password.
    if (is_wrong_secret && has_server_user_) outcome.error.sqlstate = "28000";
    co_await refuse_login(std::move(outcome.error), std::move(log_detail));
}

bool client_login::is_cached(login_need need) const
{
    if (need == login_need::own_connection) return false;
    auto& links = client_.cluster().links;
    const auto now = worker_.loop.now();
    if (need == login_need::auth_method && links.demand_of(*client_.pool, now)) return true;
    const auto current = links.current_of(client_.pool);
    return links.welcome_of(*current, now - client_.settings->auth_cache_expire) &&
           !current->login.is_retired();
}

/// Logs in at a server, unless another login of the pool does. Returns nullopt if the pool has
/// cached the answer meanwhile. After a success, the caller caches it and calls release_waiters().
task<std::optional<opening>> client_login::log_in_at_server(login_need need, bool relays)
{
    co_await wait_while_paused();
    const auto arrived = worker_.loop.now();
    if (!client_.is_replication && client_.settings->auth_cache_expire.count() > 0) {
        const auto family = client_.pool->family;
        queued_.emplace(std::shared_ptr<login_queue>{family, &family->logins},
                        [&worker = worker_, id = client_.id] {
                            worker.loop.post([&worker, id] { worker.wake(id, event_login); });
                        });
        while (queued_->current() == login_queue::state::waiting) {
            checkout_.begin_hold(arrived);
            const bool may_go_on = co_await wait_for_login_step();
            checkout_.end_hold();
            if (!may_go_on) break;
        }
        if (const auto rejection = queued_->rejection()) co_return *rejection;
    }
    std::optional<opening> outcome;
    if (client_.is_over() || client_.is_timed_out())
        outcome.emplace().what = opening::outcome::abandoned;
    else if (!is_cached(need))
        outcome = co_await open_unless_cached(need, relays, worker_.loop.now() - arrived);
    if (outcome)
        share_failure(need, *outcome);
    else
        release_waiters();
    co_return outcome;
}

void client_login::share_failure(login_need need, const opening& outcome)
{
    switch (outcome.what) {
    case opening::outcome::ready: return;
    case opening::outcome::abandoned: return queued_.reset();
    case opening::outcome::refused:
        // An error with a context comes from a login trigger, which may accept the next client.
        if (queued_ && outcome.error.other_field('W').empty()) queued_->reject(outcome);
        break;
    case opening::outcome::challenged:
        if (need != login_need::auth_method || !outcome.asked) break;
        client_.cluster().links.set_demand(*client_.pool, *outcome.asked, worker_.loop.now());
        client_.pool->family->logins.set_shared(true);
        break;
    // Each waiter has its own time left to find a server.
    case opening::outcome::unreachable:
    case opening::outcome::no_room:
    case opening::outcome::other_defaults: break;
    }
    release_waiters();
}

/// Lets the logins that are queued after this one proceed. Must precede every wait for the client,
/// or one client could hold up its pool.
void client_login::release_waiters()
{
    if (queued_) queued_->finish();
    queued_.reset();
}

/// Afterwards the client's pool has cached startup parameters only if its defaults are current, or
/// if the primary cannot be asked.
runtime::task<> client_login::join_current_pool()
{
    using std::chrono::milliseconds;
    auto& cluster = client_.cluster();
    const auto now = clock::now();
    const auto since = std::max<clock::time_point>(now - client_.settings->catalog_check_interval,
                                                   cluster.links.defaults_doubted_at());
    const auto until = now + std::max(client_.settings->catalog_wait_timeout, milliseconds{2000});
    // Poll, because a login on another worker may be running the check of the defaults.
    for (milliseconds pause{1};; pause = std::min(2 * pause, milliseconds{32})) {
        if (auto current = cluster.links.current_of(client_.pool); current != client_.pool)
            client_.join(std::move(current), std::string{client_.startup_application_name()});
        if (!cluster.links.needs_defaults_check(*client_.pool, since) ||
            checkout_.is_blocked_by_pause() || client_.is_over() || client_.is_timed_out() ||
            clock::now() >= until || !cluster.catalog().check_defaults(client_.pool))
            co_return;
        co_await pause_login(pause);
    }
}

/// Verifies the pool's password on the primary again if that is due: one client logs in there, and
/// the others wait for it. The pool loses its cached startup parameters if the password is
/// rejected, and keeps them if the primary is unavailable.
task<> client_login::verify_password_again(clock::time_point accepted_at)
{
    const auto login_pool = client_.pool;
    for (;;) {
        if (client_.is_over() || client_.is_timed_out()) co_return;
        if (login_pool->login.is_verifying()) {
            co_await pause_login(verification_poll);
            continue;
        }
        const auto since = worker_.loop.now() - verified_password_lifetime;
        if (accepted_at > since || login_pool->login.is_verified_after(since)) co_return;
        if (login_pool->login.begin_verification(since)) break;
    }
    try {
        co_await log_in_for_verification();
    } catch (...) {
        login_pool->login.abandon_verification();
        throw;
    }
    // A client that disconnects early has not verified the password for the other clients.
    if (client_.is_over()) co_return login_pool->login.abandon_verification();
    login_pool->login.finish_verification(worker_.loop.now());
}

task<> client_login::log_in_for_verification()
{
    auto& links = client_.cluster().links;
    const auto view = client_.cluster().view;
    const int node = view->primary;
    if (!view->is_valid(node) || checkout_.rejects_connections(node) ||
        checkout_.is_blocked_by_pause())
        co_return;
    if (!checkout_.has_primary_slot()) checkout_.take_extra_slot();
    const bool has_slot = checkout_.has_primary_slot() || checkout_.has_extra_slot();
    auto new_connection = has_slot ? links.make(client_.pool, node) : nullptr;
    if (!new_connection) {
        links.retire(*client_.pool);  // forces a full login, which waits for a slot
        co_return checkout_.release_pool_slots();
    }
    const auto login_pool = client_.pool;
    auto& server = *checkout_.connections.emplace_back(std::move(new_connection));
    timeout_.stop();
    timeout_.start(verification_timeout);
    const auto outcome = co_await checkout_.open(server, {});
    timeout_.stop();
    timeout_.start(client_.settings->authentication_timeout);
    // Stop trusting the cached login if changed defaults have led to another pool, or if the server
    // has not asked for the password.
    if (client_.pool != login_pool ||
        (outcome.what == opening::outcome::ready && !outcome.is_proven))
        links.retire(*client_.pool);
    // Keeping the connection would grow the pool with each verification.
    checkout_.drop(server);
    checkout_.release_pool_slots();
}

/// Registers the pool for the periodic role checks. The role's name is the one that the server has
/// reported, since a proxy may have changed it.
void client_login::watch_role(const welcome& startup)
{
    auto& login_pool = *client_.pool;
    if (login_pool.login.is_watched() || client_.is_replication) return;
    for (const auto& [name, value] : startup.parameters) {
        if (name != "session_authorization" || !login_pool.login.begin_watch()) continue;
        // A non-ASCII name is reported in the client's encoding.
        const bool is_ascii = std::ranges::all_of(value, [](unsigned char c) { return c < 0x80; });
        const auto& role = is_ascii ? value : login_pool.user;
        client_.cluster().links.set_role_name(login_pool, role);
        client_.cluster().watch_role(client_.pool, {role, login_pool.database},
                                     login_pool.role_oid);
    }
}

/// Registers the role of a client that auth_query has authenticated, and that never logs in to a
/// server under its own name.
void client_login::watch_own_role()
{
    if (!is_looked_up_ || client_.is_replication) return;
    if (client_.login) {
        auto names = *client_.login;
        names.own_pool = client_.pool;
        client_.login = std::make_unique<const client::login_names>(std::move(names));
    }
    if (client_.pool->login.begin_watch())
        client_.cluster().watch_role(client_.pool, {client_.pool->user, {}}, 0);
}

}  // namespace pgtorii::core
