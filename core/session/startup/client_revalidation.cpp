// Detects that the password or role of a cached login is no longer valid.

#include "core/session/startup/client_login.hpp"

#include <algorithm>
#include <utility>

namespace pgtorii::core {

using runtime::task;

namespace {

/// How long a server's acceptance of a password holds, if nothing else can verify the password.
constexpr std::chrono::seconds verified_password_lifetime{1};
/// A primary that takes longer for a login counts as unavailable.
constexpr std::chrono::seconds verification_timeout{2};
constexpr std::chrono::milliseconds verification_poll{10};

}  // namespace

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
        const auto since = home_.loop.now() - verified_password_lifetime;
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
    login_pool->login.finish_verification(home_.loop.now());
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
    auto& link = *checkout_.links.emplace_back(std::move(new_connection));
    timeout_.stop();
    timeout_.start(verification_timeout);
    const auto outcome = co_await checkout_.open(link, {});
    timeout_.stop();
    timeout_.start(client_.settings->authentication_timeout);
    // Stop trusting the cached login if changed defaults have led to another pool, or if the server
    // has not asked for the password.
    if (client_.pool != login_pool ||
        (outcome.what == opening::outcome::ready && !outcome.is_proven))
        links.retire(*client_.pool);
    // Keeping the connection would grow the pool with each verification.
    checkout_.drop(link);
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
