// Puts a new client into the pool that has the current role and defaults of its user.

#include "core/session/startup/client_login.hpp"

#include "core/catalog/catalog_service.hpp"

#include <algorithm>
#include <chrono>

namespace pgtorii::core {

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

}  // namespace pgtorii::core
