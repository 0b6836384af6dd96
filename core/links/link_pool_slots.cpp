// The right to hold links, and the queue for it.

#include "core/links/link_pool.hpp"

#include "core/base/always_assert.hpp"

#include <algorithm>
#include <functional>
#include <poll.h>
#include <utility>

namespace pgtorii::core {

void link_pool::set_limits(const turn_limits& limits)
{
    const std::lock_guard guard{mutex_};
    // The rest is bound to the servers' own limits, and needs a restart.
    limits_.queue_count_max = limits.queue_count_max;
    limits_.of_users = limits.of_users;
    limits_.of_databases = limits.of_databases;
    limits_.of_nodes = limits.of_nodes;
    bound_turns();
    const auto apply = [](auto& groups, const auto& wanted) {
        for (auto& [name, group] : groups) {
            const auto limit = wanted.find(name);
            group->count_max = limit == wanted.end() ? 0 : limit->second;
        }
    };
    apply(users_, limits_.of_users);
    apply(databases_, limits_.of_databases);
    grant_free_turns(-1);
}

void link_pool::set_primary(int node)
{
    const std::lock_guard guard{mutex_};
    primary_ = node;
    bound_turns();
    grant_free_turns(-1);
}

/// A turn must not be worth nothing: who has one gets a link to the primary. Extra turns of
/// look-ups are within a limit of the node's own, or they would take a session's last link.
void link_pool::bound_turns()
{
    turn_count_max_ = limits_.count_max;
    if (!limits_.of_nodes.contains(primary_)) return;
    const auto limit = limits_.of_nodes.at(primary_);
    const auto less = limit > extra_turn_count_max ? limit - extra_turn_count_max : 1;
    turn_count_max_ = std::min(turn_count_max_, less);
}

bool link_pool::has_turn_for(const pool& of) const
{
    return turn_count_ < turn_count_max_ && of.family->turn_count < limits_.count_max_of_pool &&
           !of.of_user->is_full() && !of.of_database->is_full();
}

void link_pool::count_turn(pool& of, int by)
{
    always_assert(by > 0 || (turn_count_ > 0 && of.family->turn_count > 0));
    const auto more = static_cast<std::size_t>(by);
    turn_count_ += more;
    of.family->turn_count += more;
    of.of_user->count += more;
    of.of_database->count += more;
}

bool link_pool::has_free_turn(const pool& of) const
{
    const std::lock_guard guard{mutex_};
    return has_turn_for(of);
}

bool link_pool::take_turn(const std::shared_ptr<pool>& of)
{
    const std::lock_guard guard{mutex_};
    // Waiters whom limits of their own hold back don't hold back others.
    if (!of->queue.empty() || !has_turn_for(*of) || next_waiter(nullptr, -1)) return false;
    count_turn(*of, 1);
    return true;
}

link_pool::turn link_pool::take_turn_or_queue(waiting_session& who)
{
    const std::lock_guard guard{mutex_};
    auto& of = *who.of;
    const bool is_first = of.queue.empty() && !next_waiter(nullptr, -1);
    const bool may_have_one = !who.is_stranger || (strangers_.empty() && has_turn_for_stranger());
    if (is_first && may_have_one && has_turn_for(of)) {
        count_turn(of, 1);
        if (who.is_stranger) ++strangers_turn_count_;
        return turn::taken;
    }
    const auto waiting =
        who.is_stranger ? strangers_.size() : waiter_count_.load(std::memory_order_relaxed);
    if (limits_.queue_count_max > 0 && waiting >= limits_.queue_count_max) {
        note_failed_checkout(who);
        return turn::refused;
    }
    if (who.is_stranger) {
        who.place = strangers_.insert(strangers_.end(), &who);
        who.is_queued.store(true, std::memory_order_relaxed);
        publish_waiters();
        return turn::queued;
    }
    if (of.queue.empty()) waited_for_.push_back(&of);
    who.place = of.queue.insert(of.queue.end(), &who);
    who.is_queued.store(true, std::memory_order_relaxed);
    waiter_count_.fetch_add(1, std::memory_order_relaxed);
    publish_waiters();
    return turn::queued;
}

/// Who gets a turn that becomes free: whoever has waited longest of those that may have one; on
/// `worker`, one of the same pool (if any is named) is preferred within bounds, since its link
/// needn't move.
waiting_session* link_pool::next_waiter(const pool* of, int worker) const
{
    waiting_session* oldest = nullptr;
    for (const auto* each : waited_for_) {
        auto* const front = each->queue.front();
        if ((!oldest || front->since < oldest->since) && has_turn_for(*each)) oldest = front;
    }
    if (!oldest || (oldest->worker == worker && oldest->of.get() == of)) return oldest;
    if (!of || !has_turn_for(*of)) return oldest;
    for (auto* const each : of->queue) {
        if (each->since > oldest->since + local_preference) break;
        if (each->worker == worker) return each;
    }
    return oldest;
}

bool link_pool::has_turn_for_stranger() const
{
    return strangers_turn_count_ < std::max<std::size_t>(1, turn_count_max_ / 4);
}

waiting_session* link_pool::next_stranger() const
{
    if (!has_turn_for_stranger()) return nullptr;
    const auto found = std::ranges::find_if(
        strangers_, [this](const waiting_session* each) { return has_turn_for(*each->of); });
    return found == strangers_.end() ? nullptr : *found;
}

/// The next waiter, or the next stranger if it has the earlier place.
waiting_session* link_pool::next_in_line(const pool* of, int worker) const
{
    auto* const waiter = next_waiter(of, worker);
    if (strangers_.empty()) return waiter;
    auto* const stranger = next_stranger();
    if (!waiter || !stranger) return waiter ? waiter : stranger;
    return std::max(stranger->since, strangers_place_) < waiter->since ? stranger : waiter;
}

void link_pool::move_strangers_to_end()
{
    for (const auto* each : waited_for_)
        strangers_place_ = std::max(strangers_place_, each->queue.back()->since);
}

void link_pool::publish_waiters()
{
    const bool any = !waited_for_.empty() || (!strangers_.empty() && has_turn_for_stranger());
    if (any != has_waiters_.load(std::memory_order_relaxed))
        has_waiters_.store(any, std::memory_order_seq_cst);
}

bool link_pool::has_strangers() const
{
    const std::lock_guard guard{mutex_};
    return !strangers_.empty();
}

void link_pool::end_strangers_turn()
{
    const std::lock_guard guard{mutex_};
    always_assert(strangers_turn_count_ > 0);
    --strangers_turn_count_;
    grant_free_turns(-1);
}

void link_pool::leave(waiting_session& who)
{
    if (who.is_stranger) {
        strangers_.erase(who.place);
        return;
    }
    auto& of = *who.of;
    of.queue.erase(who.place);
    if (of.queue.empty()) std::erase(waited_for_, &of);
    waiter_count_.fetch_sub(1, std::memory_order_relaxed);
}

void link_pool::grant(waiting_session& who, int worker)
{
    if (who.is_stranger && next_waiter(nullptr, -1)) move_strangers_to_end();
    leave(who);
    count_turn(*who.of, 1);
    if (who.is_stranger) ++strangers_turn_count_;
    who.granted(who.worker == worker);
    // The last that is done with it: from here on its session may destroy it, without the mutex.
    who.is_queued.store(false, std::memory_order_release);
}

/// One turn that was given back may let several on: those of a user or database with room again.
void link_pool::grant_free_turns(int worker)
{
    while (auto* const next = next_in_line(nullptr, worker)) grant(*next, worker);
    publish_waiters();
}

void link_pool::return_turn(pool& of, int worker, link_list&& links, clock::time_point now)
{
    {
        const std::lock_guard guard{mutex_};
        count_turn(of, -1);
        if (links.empty()) return grant_free_turns(worker);
        auto* const next = next_in_line(&of, worker);
        if (next && !next->is_stranger && next->worker == worker && next->of.get() == &of) {
            next->links = std::move(links);
            grant(*next, worker);
            return grant_free_turns(worker);
        }
        // Its links are still in use: nobody may take the turn before they are parked.
        count_turn(of, 1);
    }
    for (auto& each : links) put(std::move(each), now);
    links.clear();
    const std::lock_guard guard{mutex_};
    count_turn(of, -1);
    grant_free_turns(worker);
}

bool link_pool::leave_queue(waiting_session& who)
{
    if (!who.is_queued.load(std::memory_order_acquire)) return false;
    const std::lock_guard guard{mutex_};
    if (!who.is_queued.load(std::memory_order_relaxed)) return false;
    note_failed_checkout(who);
    leave(who);
    publish_waiters();
    who.is_queued.store(false, std::memory_order_relaxed);
    return true;
}

bool link_pool::is_queued(const waiting_session& who) const
{
    if (!who.is_queued.load(std::memory_order_acquire)) return false;
    // It may be in the middle of being granted.
    const std::lock_guard guard{mutex_};
    return who.is_queued.load(std::memory_order_relaxed);
}

link_pool::look_up_turn link_pool::take_look_up_turn(pool& of)
{
    const std::lock_guard guard{mutex_};
    if (has_turn_for(of) && waited_for_.empty()) {
        count_turn(of, 1);
        return look_up_turn::session;
    }
    if (extra_turn_count_ == extra_turn_count_max) return look_up_turn::none;
    ++extra_turn_count_;
    return look_up_turn::extra;
}

void link_pool::return_look_up_turn(pool& of, int worker, look_up_turn which)
{
    if (which == look_up_turn::session) return return_turn(of, worker);
    if (which != look_up_turn::extra) return;
    const std::lock_guard guard{mutex_};
    always_assert(extra_turn_count_ > 0);
    --extra_turn_count_;
}

std::size_t link_pool::count_ahead_of(const waiting_session& who) const
{
    const std::lock_guard guard{mutex_};
    std::size_t count = 0;
    for (const auto* each : who.of->queue) {
        if (each == &who) break;
        ++count;
    }
    return count;
}

turn_bound link_pool::bound_of(const waiting_session& who) const
{
    const std::lock_guard guard{mutex_};
    return bound_of(*who.of);
}

turn_bound link_pool::bound_of(const pool& of) const
{
    using enum turn_bound::kind;
    if (of.of_user->is_full()) return {user, of.of_user->count_max};
    if (of.of_database->is_full()) return {database, of.of_database->count_max};
    if (of.family->turn_count >= limits_.count_max_of_pool)
        return {pool, limits_.count_max_of_pool};
    return {turn_count_max_ < limits_.count_max ? node : all, turn_count_max_};
}

[[gnu::noinline]] void link_pool::note_failed_checkout(const waiting_session& who)
{
    // A client that leaves the queue sooner has another reason than the wait.
    constexpr std::chrono::milliseconds wait_min{100};
    constexpr std::size_t listed_pool_count_max = 100;
    const auto& of = *who.of;
    if (has_turn_for(of) || (who.is_queued && clock::now() - who.since < wait_min)) return;
    ++failed_checkout_count_;
    const auto id = reinterpret_cast<std::uintptr_t>(&of);
    const auto known = std::ranges::find(failed_checkouts_, id, &pool_load::id);
    if (known != failed_checkouts_.end()) {
        ++known->failed_count;
    } else if (failed_checkouts_.size() < listed_pool_count_max) {
        failed_checkouts_.push_back({.id = id,
                                     .user = of.user,
                                     .database = of.database,
                                     .limit = bound_of(of),
                                     .failed_count = 1});
    }
}

std::vector<pool_load> link_pool::take_failed_checkouts()
{
    const std::lock_guard guard{mutex_};
    return std::exchange(failed_checkouts_, {});
}

std::vector<pool_load> link_pool::loads(clock::time_point now, bool includes_links) const
{
    std::vector<pool_load> found;
    std::unordered_map<const pool*, std::size_t> places;
    const auto load_of = [&](const pool& of) -> pool_load& {
        const auto [place, is_new] = places.try_emplace(&of, found.size());
        if (is_new) {
            found.push_back({.id = reinterpret_cast<std::uintptr_t>(&of),
                             .user = of.user,
                             .database = of.database,
                             .link_count = of.link_count});
        }
        return found[place->second];
    };
    const auto add_waiters = [&](const waiting_session& first, std::size_t count) {
        auto& load = load_of(*first.of);
        load.waiting_count += count;
        load.longest_wait = std::max(load.longest_wait, now - first.since);
        if (!has_turn_for(*first.of)) load.limit = bound_of(*first.of);
    };
    const std::lock_guard guard{mutex_};
    for (const auto* const each : waited_for_)
        add_waiters(*each->queue.front(), each->queue.size());
    for (const auto* const each : strangers_) add_waiters(*each, 1);
    if (!includes_links) return found;
    for (const auto& [key, each] : pools_) {
        if (each->link_count > 0) load_of(*each);
    }
    return found;
}

}  // namespace pgtorii::core
