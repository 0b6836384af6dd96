#include "core/links/idle_leases.hpp"

#include "core/base/always_assert.hpp"
#include "core/base/time_limits.hpp"

#include <algorithm>
#include <ranges>
#include <utility>

namespace pgtorii::core {

namespace {

/// How many of a pool are looked at for the best ones.
constexpr std::size_t look_count_max = 8;

/// How much longer than others a reserved connection stays unused.
constexpr std::chrono::seconds reserved_idle_max{30};

bool has_settings(const link_list& links, const idle_leases::wish& what)
{
    return std::ranges::all_of(links, [&what](const auto& link) {
        return link->application_name == what.application_name &&
               link->custom_names == what.known &&
               session_settings::are_equal(link->settings, what.settings);
    });
}

}  // namespace

idle_leases::idle_leases(link_pool& owner, int worker, runtime::ready_list& ready)
    : owner_(owner),
      worker_(worker),
      nobody_(ready)
{
}

idle_leases::~idle_leases()
{
    while (!leases_.empty()) release(leases_.begin());
}

void idle_leases::put(pool& of, link_list&& links, clock::time_point now, int node,
                      session_key kept_for)
{
    always_assert(!links.empty());
    const bool is_kept = kept_for != session_key{};
    if (!is_kept && owner_.has_waiters())
        return owner_.return_turn(of, worker_, std::move(links), now);
    for (const auto& each : links) {
        each->transport.watch_for(nobody_, 0, 0);
        each->returned_at = now;
    }
    if (spare_.empty()) {
        leases_.emplace_back();
    } else {
        leases_.splice(leases_.end(), spare_, spare_.begin());
    }
    auto& made = leases_.back();
    made.of = &of;
    made.links = std::move(links);
    made.since = now;
    made.node = node;
    made.kept_for = kept_for;
    by_pool_[&of].push_back(std::prev(leases_.end()));
    count_.store(leases_.size(), std::memory_order_seq_cst);
    if (owner_.has_waiters()) release_for_waiters(now);
}

link_list idle_leases::take(const pool& of, const wish& what)
{
    for (;;) {
        const auto found = by_pool_.find(&of);
        if (found == by_pool_.end()) return {};
        // The newest: its server process is the warmest, and the oldest may be given back.
        auto chosen = leases_.end();
        constexpr int best = 3;
        int fitness = -1;
        std::size_t looked = 0;
        for (const auto each : std::views::reverse(found->second)) {
            if (each->kept_for != session_key{}) continue;
            const int by_node = each->node == what.node ? 1 : 0;
            const bool may_be_better = by_node + 2 > fitness;
            const int here =
                may_be_better && has_settings(each->links, what) ? by_node + 2 : by_node;
            if (here > fitness) {
                chosen = each;
                fitness = here;
            }
            if (fitness == best || ++looked == look_count_max) break;
        }
        if (chosen == leases_.end()) return {};
        if (auto links = take(chosen); !links.empty()) return links;
    }
}

link_list idle_leases::take_last_of(const pool& of, session_key session)
{
    const auto found = by_pool_.find(&of);
    if (found == by_pool_.end()) return {};
    for (const auto each : std::views::reverse(found->second)) {
        if (each->kept_for == session_key{} && each->links.front()->last_holder == session)
            return take(each);
    }
    return {};
}

bool idle_leases::has(const pool& of) const
{
    const auto found = by_pool_.find(&of);
    return found != by_pool_.end() && !found->second.empty();
}

/// Those of its links that live; a turn without any goes back.
link_list idle_leases::take(lease_list::iterator which)
{
    auto links = remove(which);
    const auto home = links.front()->home();
    // A link that has something to say (a FATAL, the end) is of no use to anybody.
    std::erase_if(links, [this](const auto& link) {
        return link->transport.is_readable() || link->transport.has_hung_up() ||
               owner_.is_outdated(*link);
    });
    if (links.empty()) owner_.return_turn(*home, worker_);
    return links;
}

idle_leases::lease_list::iterator idle_leases::find_kept(const pool& of, session_key session)
{
    const auto found = by_pool_.find(&of);
    if (found == by_pool_.end()) return leases_.end();
    const auto kept = std::ranges::find(
        found->second, session, [](const lease_list::iterator each) { return each->kept_for; });
    return kept == found->second.end() ? leases_.end() : *kept;
}

link_list idle_leases::take_kept(const pool& of, session_key session)
{
    const auto kept = find_kept(of, session);
    return kept == leases_.end() ? link_list{} : take(kept);
}

void idle_leases::end_keeping(const pool& of, session_key session)
{
    const auto kept = find_kept(of, session);
    if (kept == leases_.end()) return;
    kept->kept_for = {};
    if (owner_.has_waiters()) release(kept);
}

/// Takes it out of the books.
link_list idle_leases::remove(lease_list::iterator which)
{
    auto& present = by_pool_.find(which->of)->second;
    if (present.back() == which) {
        present.pop_back();
    } else {
        std::erase(present, which);
    }
    // An empty entry stays until the sweep, so that a busy pool allocates nothing.
    spare_.splice(spare_.begin(), leases_, which);
    count_.store(leases_.size(), std::memory_order_seq_cst);
    return std::move(which->links);
}

void idle_leases::release(lease_list::iterator which)
{
    const auto since = which->since;
    auto links = remove(which);
    const auto home = links.front()->home();
    owner_.return_turn(*home, worker_, std::move(links), since);
}

bool idle_leases::release_oldest(clock::time_point now)
{
    auto free = std::ranges::find(leases_, session_key{}, &lease::kept_for);
    if (free == leases_.end()) {
        // If a pool has room, nobody lacks a slot because of its reservations.
        free = std::ranges::find_if(leases_, [this, now](const lease& each) {
            return (!each.of->keeps_numbers ||
                    each.since + fixed_limits.currval_reservation <= now) &&
                   !owner_.has_free_turn(*each.of);
        });
    }
    if (free == leases_.end()) return false;
    release(free);
    return true;
}

void idle_leases::release_if(const std::function<bool(const lease&)>& is_due)
{
    for (auto each = leases_.begin(); each != leases_.end();) {
        if (const auto which = each++; is_due(*which)) release(which);
    }
    forget_unused();
}

void idle_leases::release_all()
{
    release_if([](const lease&) { return true; });
}

void idle_leases::release_unreserved()
{
    release_if([](const lease& each) {
        return each.kept_for == session_key{} || !each.of->keeps_numbers;
    });
}

void idle_leases::list_kept(const pool& of, session_key session, std::vector<link_facts>& into)
{
    const auto kept = find_kept(of, session);
    if (kept == leases_.end()) return;
    for (const auto& each : kept->links) into.push_back(each->facts());
}

void idle_leases::release_for_waiters(clock::time_point now)
{
    while (release_oldest(now)) {
    }
    forget_unused();
}

void idle_leases::release_until_parked(const pool& of, int node)
{
    const auto found = by_pool_.find(&of);
    if (found == by_pool_.end()) return;
    for (const auto each : std::vector{found->second}) {
        if (owner_.has_parked(of, node)) return;
        if (each->kept_for == session_key{}) release(each);
    }
}

void idle_leases::release_unused_since(clock::time_point then)
{
    release_if([then](const lease& each) {
        return each.since <= (each.kept_for == session_key{} ? then : then - reserved_idle_max);
    });
}

void idle_leases::forget_unused()
{
    std::erase_if(by_pool_, [](const auto& each) { return each.second.empty(); });
    spare_.clear();
}

void idle_leases::drop_if(const std::function<bool(const server_link&)>& is_wrong)
{
    for (auto each = leases_.begin(); each != leases_.end();) {
        const auto which = each++;
        if (std::ranges::none_of(which->links, [&](const auto& link) { return is_wrong(*link); }))
            continue;
        const auto since = which->since;
        auto links = remove(which);
        const auto home = links.front()->home();
        std::erase_if(links, [&](const auto& link) { return is_wrong(*link); });
        owner_.return_turn(*home, worker_, std::move(links), since);
    }
}

}  // namespace pgtorii::core
