// Lets concurrent logins to a pool share the result of one server login.

#include "core/session/startup/client_login.hpp"

namespace pgtorii::core {

using runtime::task;

bool client_login::is_cached(login_need need) const
{
    if (need == login_need::own_connection) return false;
    auto& links = client_.cluster().links;
    const auto now = home_.loop.now();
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
    const auto arrived = home_.loop.now();
    if (!client_.is_replication && client_.settings->auth_cache_expire.count() > 0) {
        const auto family = client_.pool->family;
        queued_.emplace(std::shared_ptr<login_queue>{family, &family->logins},
                        [&home = home_, id = client_.id] {
                            home.loop.post([&home, id] { home.wake(id, event_login); });
                        });
        while (queued_->current() == login_queue::state::waiting) {
            if (!co_await wait_for_login_step()) break;
        }
        if (const auto rejection = queued_->rejection()) co_return *rejection;
    }
    std::optional<opening> outcome;
    if (client_.is_over() || client_.is_timed_out())
        outcome.emplace().what = opening::outcome::abandoned;
    else if (!is_cached(need))
        outcome = co_await open_unless_cached(need, relays, home_.loop.now() - arrived);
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
        client_.cluster().links.set_demand(*client_.pool, *outcome.asked, home_.loop.now());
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

}  // namespace pgtorii::core
