#include "core/links/idle_leases.hpp"

#include "core/base/always_assert.hpp"
#include "core/base/time_limits.hpp"

#include <algorithm>
#include <numeric>
#include <ranges>
#include <utility>

namespace pgtorii::core {

namespace {

/// How many of a pool are looked at for the best ones.
constexpr std::size_t look_count_max = 8;

/// How much longer than others a reserved connection stays unused.
constexpr std::chrono::seconds reserved_idle_max{30};

bool has_settings(const server_connection& link, const idle_leases::wish& what)
{
    return link.application_name == what.application_name && link.custom_names == what.known &&
           session_settings::are_equal(link.settings, what.settings);
}

int budget_of(const server_connection& link)
{
    return link.slot.account->server();
}

}  // namespace

idle_leases::idle_leases(link_pool& owner, runtime::worker& loop)
    : owner_(owner),
      loop_(loop),
      nobody_(loop.ready()),
      linger_events_(loop.ready())
{
}

idle_leases::~idle_leases()
{
    while (!leases_.empty()) release(leases_.begin());
}

/// An empty entry stays until the sweep, so that a busy pool allocates nothing.
idle_leases::lease_index& idle_leases::index_of(const pool& of, int server)
{
    auto& by_budget = by_pool_[&of];
    const auto index = index_of_budget(server);
    if (by_budget.size() <= index) by_budget.resize(index + 1);
    return by_budget[index];
}

void idle_leases::put(link_ptr link, session_key kept_for)
{
    always_assert(link->slot.account != nullptr);
    const auto& account = *link->slot.account;
    link->returned_at = loop_.now();
    const bool is_wanted = kept_for == session_key{} && account.is_contended();
    if (is_wanted && !may_linger(*link)) return owner_.put(std::move(link), loop_.now());
    link->transport.watch_for(nobody_, 0, 0);
    if (spare_.empty()) spare_.emplace_back();
    const auto made = spare_.begin();
    leases_.splice(leases_.end(), spare_, made);
    index_of(*link->owning_pool(), account.server()).push_back(made);
    *made = {std::move(link), kept_for};
    ++counts_[index_of_budget(account.server())];
    if (!is_wanted && account.is_contended() && !is_reserved(*made)) release(made);
}

/// Returns true if the link must not even go to a waiting client.
bool idle_leases::is_reserved(const lease& which) const
{
    return which.kept_for != session_key{} && which.link->owning_pool()->reserves_for_currval &&
           loop_.now() < which.link->returned_at + fixed_limits.currval_reservation;
}

/// Returns true if a contended slot may wait a moment for its pool's next transaction. Beside a
/// pool that takes all it can, a small one would otherwise queue and reconnect each time.
bool idle_leases::may_linger(const server_connection& link)
{
    if (link.slot.account->has_backlog() ||
        loop_.now() >= link.returned_at + fixed_limits.slot_linger ||
        !owner_.is_within_share(*link.slot.account, loop_.now()))
        return false;
    if (!linger_end_.is_armed()) loop_.arm(linger_end_, fixed_limits.slot_linger);
    if (!linger_task_ || linger_task_.is_done()) {
        linger_task_ = end_lingering();
        linger_task_.start();
    }
    return true;
}

runtime::task<> idle_leases::end_lingering()
{
    while (linger_end_.is_armed()) {
        co_await linger_events_;
        release_for_waiters();
    }
}

idle_leases::link_ptr idle_leases::take(const pool& of, int server, const wish& what)
{
    const auto& present = index_of(of, server);
    for (;;) {
        // The newest: its server process is the warmest, and the oldest may be given back.
        auto chosen = leases_.end();
        std::size_t looked = 0;
        for (const auto each : std::views::reverse(present)) {
            if (each->kept_for != session_key{}) continue;
            const bool is_best = has_settings(*each->link, what);
            if (is_best || looked == 0) chosen = each;
            if (is_best || ++looked == look_count_max) break;
        }
        if (chosen == leases_.end()) return {};
        if (auto link = take(chosen)) return link;
    }
}

idle_leases::link_ptr idle_leases::take_last_of(const pool& of, int server, session_key session)
{
    for (const auto each : std::views::reverse(index_of(of, server))) {
        if (each->kept_for == session_key{} && each->link->last_holder == session)
            return take(each);
    }
    return {};
}

bool idle_leases::has(const pool& of) const
{
    const auto found = by_pool_.find(&of);
    return found != by_pool_.end() && !std::ranges::all_of(found->second, std::ranges::empty);
}

idle_leases::link_ptr idle_leases::take(lease_list::iterator which)
{
    auto& count = counts_[index_of_budget(budget_of(*which->link))];
    auto link = remove(which);
    // A link that has something to say (a FATAL, the end) is of no use to anybody.
    // An edge can be spurious, however.
    if ((link->transport.is_readable() && !link->transport.is_silent()) ||
        owner_.is_outdated(*link))
        link.reset();
    --count;
    return link;
}

idle_leases::lease_list::iterator idle_leases::find_kept(const pool& of, session_key session)
{
    const auto& present = index_of(of, primary_budget);
    const auto kept = std::ranges::find(present, session, &lease::kept_for);
    return kept == present.end() ? leases_.end() : *kept;
}

idle_leases::link_ptr idle_leases::take_kept(const pool& of, session_key session)
{
    const auto kept = find_kept(of, session);
    return kept == leases_.end() ? nullptr : take(kept);
}

void idle_leases::end_keeping(const pool& of, session_key session)
{
    const auto kept = find_kept(of, session);
    if (kept == leases_.end()) return;
    kept->kept_for = {};
    if (kept->link->slot.account->is_contended()) release(kept);
}

void idle_leases::list_kept(const pool& of, session_key session, std::vector<link_facts>& into)
{
    const auto kept = find_kept(of, session);
    if (kept != leases_.end()) into.push_back(kept->link->facts());
}

connection_list idle_leases::borrow_list()
{
    if (lists_.empty()) return {};
    auto list = std::move(lists_.back());
    lists_.pop_back();
    return list;
}

/// The caller lowers the count once it has released the slot, so that a recall never misses a slot
/// that is on its way back.
idle_leases::link_ptr idle_leases::remove(lease_list::iterator which)
{
    auto& present = index_of(*which->link->owning_pool(), budget_of(*which->link));
    if (present.back() == which) {
        present.pop_back();
    } else {
        std::erase(present, which);
    }
    spare_.splice(spare_.begin(), leases_, which);
    return std::move(which->link);
}

void idle_leases::release(lease_list::iterator which)
{
    auto& count = counts_[index_of_budget(budget_of(*which->link))];
    const auto since = which->link->returned_at;
    owner_.put(remove(which), since);
    --count;
}

bool idle_leases::release_oldest(const budget_limit* limit)
{
    for (const bool takes_kept : {false, true}) {
        const auto found = std::ranges::find_if(leases_, [&](const lease& each) {
            return each.link->slot.account->counts_against(limit) &&
                   (takes_kept ? !is_reserved(each) : each.kept_for == session_key{});
        });
        if (found == leases_.end()) continue;
        release(found);
        return true;
    }
    return false;
}

void idle_leases::release_if(const std::function<bool(const lease&)>& is_due)
{
    for (auto each = leases_.begin(); each != leases_.end();) {
        if (const auto which = each++; is_due(*which)) release(which);
    }
}

void idle_leases::release_for_waiters(bool is_urgent)
{
    release_if([this, is_urgent](const lease& each) {
        return each.kept_for == session_key{} && each.link->slot.account->is_contended() &&
               (is_urgent || !may_linger(*each.link));
    });
    release_if([this](const lease& each) {
        return each.kept_for != session_key{} && each.link->slot.account->is_contended() &&
               !is_reserved(each);
    });
}

void idle_leases::release_all()
{
    release_if([](const lease&) { return true; });
}

void idle_leases::release_unkept()
{
    release_if([](const lease& each) { return each.kept_for == session_key{}; });
}

void idle_leases::release_unreserved()
{
    release_if([](const lease& each) {
        return each.kept_for == session_key{} || !each.link->owning_pool()->reserves_for_currval;
    });
}

void idle_leases::release_misplaced(int primary)
{
    release_if([primary](const lease& each) {
        return (budget_of(*each.link) == primary_budget) != (each.link->node() == primary);
    });
}

void idle_leases::release_until_parked(const pool& of, int node)
{
    release_if([&](const lease& each) {
        return each.link->owning_pool().get() == &of && each.link->node() == node &&
               each.kept_for == session_key{} && !owner_.has_parked(of, node);
    });
}

void idle_leases::release_unused_since(clock::time_point then)
{
    release_if([then](const lease& each) {
        return each.link->returned_at <=
               (each.kept_for == session_key{} ? then : then - reserved_idle_max);
    });
    release_for_waiters();  // a reservation may have run out while its session was busy
    std::erase_if(by_pool_, [](const auto& each) {
        return std::ranges::all_of(each.second, std::ranges::empty);
    });
    spare_.clear();
    if (lists_.size() > leases_.size()) lists_.resize(leases_.size());
}

void idle_leases::drop_if(const std::function<bool(const server_connection&)>& is_wrong)
{
    for (auto each = leases_.begin(); each != leases_.end();) {
        if (const auto which = each++; is_wrong(*which->link)) take(which);
    }
}

std::size_t idle_leases::count() const
{
    return std::accumulate(counts_.begin(), counts_.end(), std::size_t{0});
}

}  // namespace pgtorii::core
