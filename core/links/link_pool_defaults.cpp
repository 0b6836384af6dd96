// Keeps connections with different roles or defaults in different pools.

#include "core/links/link_pool.hpp"

#include "core/base/ascii.hpp"
#include "protocol/startup.hpp"
#include "routing/sql/mixed_hash.hpp"

#include <algorithm>
#include <utility>

namespace pgtorii::core {

namespace {

void give_defaults(pool& to, const login_defaults_ptr& defaults)
{
    to.defaults = defaults;
    to.defaults_id = defaults->id();
    to.role_oid = defaults->role;
}

}  // namespace

/// Returns the pool that differs from `of` only in having these defaults. The caller holds the
/// mutex.
std::shared_ptr<pool> link_pool::sibling(const pool& of, const login_defaults_ptr& defaults)
{
    const auto id = defaults->id();
    // expire() keeps the original pool as long as it has variants with other defaults.
    if (const auto& first = pools_.at(of.family->name); first->defaults_id == id) return first;
    auto& found = pools_[of.family->name + '\0' + std::to_string(id)];
    if (found) return found;
    found = std::make_shared<pool>();
    static_cast<pool_origin&>(*found) = static_cast<const pool_origin&>(of);
    found->reserves_for_currval = of.reserves_for_currval.load();
    found->left_until = of.left_until;
    found->generation_min = of.generation_min.load();
    give_defaults(*found, defaults);
    return found;
}

/// The caller holds the mutex.
std::shared_ptr<pool> link_pool::current_sibling(const std::shared_ptr<pool>& of)
{
    return of->is_superseded() ? sibling(*of, of->family->current) : of;
}

/// Returns true if a pool's default settings must be remembered beyond the connections, which end
/// when the primary stops: a standby may not have replayed them. The caller holds the mutex.
bool link_pool::has_recent_defaults(const pool_family& family, clock::time_point now) const
{
    constexpr std::size_t pool_count_max = 1000;  // clients can make any number of pools
    return family.current_at > now - unused_pool_life && pools_.size() <= pool_count_max;
}

std::shared_ptr<pool> link_pool::current_of(const std::shared_ptr<pool>& of)
{
    const std::lock_guard guard{mutex_};
    return current_sibling(of);
}

std::shared_ptr<pool> link_pool::counterpart_of(const pool& of, std::string_view packet)
{
    auto found = find(packet, of.user, of.database, of.credential,
                      of.name == of.database ? std::string_view{} : of.name, of.edition);
    const std::lock_guard guard{mutex_};
    auto& family = *found->family;
    if (family.role_name.empty()) family.role_name = of.family->role_name;
    if (!of.defaults || found->defaults_id == of.defaults_id) return found;
    // A server shows the values of a startup message as if it had been configured with them.
    const auto defaults = std::make_shared<login_defaults>(*of.defaults);
    for (const auto& each : protocol::startup_settings(of.key))
        defaults->configured.erase(lower_case(each.first));
    if (!found->defaults) {
        give_defaults(*found, defaults);
        family.current = defaults;
        family.current_id = defaults->id();
    }
    return sibling(*found, defaults);
}

login_defaults_ptr link_pool::defaults_of(const pool& of) const
{
    const std::lock_guard guard{mutex_};
    return of.defaults;
}

login_defaults_ptr link_pool::current_defaults(const pool& of) const
{
    const std::lock_guard guard{mutex_};
    return of.family->current;
}

void link_pool::note_defaults(const std::shared_ptr<pool>& of, const login_defaults_ptr& found,
                              bool is_primary, clock::time_point began)
{
    const std::lock_guard guard{mutex_};
    auto& family = *of->family;
    if (!of->defaults) give_defaults(*of, found);
    if (family.current && (!is_primary || began < family.current_at)) return;
    if (is_primary) family.current_at = began;
    if (family.current == found) return;
    // Drop the cached startup parameters, even if the server has only reloaded its configuration,
    // which may have changed them.
    if (family.current) current_sibling(of)->welcome.reset();
    family.current = found;
    family.current_id = found->id();
}

void link_pool::move_to_sibling(server_connection& link, const login_defaults_ptr& defaults)
{
    const std::lock_guard guard{mutex_};
    const auto from = std::exchange(link.pool_, sibling(*link.pool_, defaults));
    ++link.pool_->link_count;
    ++link.pool_->link_counts[link.node()];
    --from->link_counts[link.node()];
    if (--from->link_count == 0) from->welcome.reset();
}

void link_pool::move_to_successor(server_connection& link, const login_defaults_ptr& defaults)
{
    {
        const std::lock_guard guard{mutex_};
        auto& from = *link.owning_pool();
        from.successor_ = defaults;
        from.successor_for_ = from.family->current_id;
    }
    move_to_sibling(link, defaults);
}

std::shared_ptr<pool> link_pool::successor_of(const pool& of)
{
    const std::lock_guard guard{mutex_};
    const bool is_valid =
        of.successor_ && of.is_superseded() && of.successor_for_ == of.family->current_id;
    return is_valid ? sibling(of, of.successor_) : nullptr;
}

void link_pool::set_role_name(const pool& of, std::string name)
{
    const std::lock_guard guard{mutex_};
    of.family->role_name = std::move(name);
}

std::string link_pool::role_name_of(const pool& of) const
{
    const std::lock_guard guard{mutex_};
    return of.family->role_name;
}

void link_pool::note_result_settings(server_connection& link, std::uint64_t hash, bool is_primary)
{
    auto& home = *link.owning_pool();
    const std::lock_guard guard{mutex_};
    if (home.has_login_trigger) return;
    link.cache_version = routing::mixed_hash(home.defaults_id, hash) | 1U;
    const std::uint64_t before = home.cache_version;
    if (before == link.cache_version || (before != 0 && !is_primary)) return;
    if (before != 0) home.has_new_configuration_ = true;
    home.cache_version = link.cache_version;
}

bool link_pool::needs_defaults_check(const pool& of, clock::time_point since) const
{
    const auto checked_at = of.family->history.checked_at();
    const std::lock_guard guard{mutex_};
    return of.defaults && of.welcome && std::max(checked_at, of.family->current_at) < since;
}

void link_pool::require_login(const std::shared_ptr<pool>& of)
{
    const std::lock_guard guard{mutex_};
    current_sibling(of)->welcome.reset();
}

void link_pool::doubt_defaults()
{
    const std::lock_guard guard{mutex_};  // so that the time never goes back
    defaults_doubted_at_ = clock::now();
}

bool link_pool::close_idle_for(const pool& of, int node, bool includes_own)
{
    std::unique_ptr<server_connection> closed;  // closes after the mutex is unlocked
    const std::lock_guard guard{mutex_};
    for (const auto& [name, each] : pools_) {
        if (each->user != of.user || (each.get() == &of && !includes_own)) continue;
        const auto idle = each->parked.find(node);
        if (idle == each->parked.end() || idle->second.empty()) continue;
        closed = std::move(idle->second.front());
        idle->second.pop_front();
        return true;
    }
    return false;
}

}  // namespace pgtorii::core
