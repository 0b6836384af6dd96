// Carries out the decisions of the pool_budget: wakes sessions, and makes and closes connections.

#include "core/links/link_pool.hpp"

#include "core/base/always_assert.hpp"

#include <algorithm>
#include <utility>

namespace pgtorii::core {

/// Wakes the sessions whose wait for a pool slot has ended, and asks workers for their idle slots.
void shared_budget::apply_effects(int worker)
{
    const auto wake = [worker](waiting_session& waiter) {
        waiter.wake(waiter.slot.worker == worker);
        // After this store, the session may destroy the waiter without the mutex.
        waiter.is_queued.store(false, std::memory_order_release);
    };
    auto& due = budget_.pending();
    for (auto* const each : due.granted) wake(static_cast<waiting_session&>(*each));
    for (auto* const each : due.rejected) {
        auto& waiter = static_cast<waiting_session&>(*each);
        waiter.is_rejected = true;
        waiter.slot.account->holder()->note_failed_checkout(waiter);
        wake(waiter);
    }
    for (const auto& each : due.recalls) recall(each, {});
    due.granted.clear();
    due.rejected.clear();
    due.recalls.clear();
}

std::span<link_pool* const> shared_budget::holders(link_pool* const& holder) const
{
    return holder ? std::span{&holder, 1} : std::span<link_pool* const>{members_};
}

std::size_t shared_budget::recall(const slot_recall& wanted,
                                  const std::function<void()>& done) const
{
    std::size_t count = 0;
    for (const auto* const each : holders(wanted.holder)) {
        if (each->recall_) count += each->recall_(wanted, done);
    }
    return count;
}

void shared_budget::set_limits(const slot_limits& limits)
{
    connection_list closed;  // these connections close after the mutex is unlocked
    const std::lock_guard guard{mutex_};
    budget_.set_limits(limits);
    for (auto* const each : members_) each->evict_surplus(closed);
    apply_effects(-1);
}

void link_pool::set_primary(int node)
{
    const std::lock_guard guard{mutex_};
    budget_.set_primary(node);
    apply_effects(-1);
}

std::size_t link_pool::link_count_max() const
{
    const std::lock_guard guard{mutex_};
    return budget_.limits().count_max;
}

budget_account& link_pool::account_of(const pool& of, int server)
{
    if (auto* const known = of.family->accounts->find(server)) return *known;
    const std::lock_guard guard{mutex_};
    return budget_.account(*of.family->accounts, server);
}

bool link_pool::has_free_turn(const pool& of) const
{
    const std::lock_guard guard{mutex_};
    return !pool_budget::exhausted_limit(of.family->accounts->primary());
}

bool link_pool::take_slot(pool_slot slot, const budget_limit** exhausted)
{
    const std::lock_guard guard{mutex_};
    if (budget_.take(slot)) return true;
    if (exhausted) *exhausted = pool_budget::exhausted_limit(*slot.account);
    return false;
}

pool_budget::outcome link_pool::take_slot_or_queue(waiting_session& waiter)
{
    const std::lock_guard guard{mutex_};
    const auto outcome = budget_.take_or_queue(waiter);
    waiter.is_queued.store(outcome == pool_budget::outcome::queued, std::memory_order_relaxed);
    waiter.is_rejected = outcome == pool_budget::outcome::refused;
    if (waiter.is_rejected) note_failed_checkout(waiter);
    apply_effects(waiter.slot.worker);
    return outcome;
}

void link_pool::return_slot(pool_slot slot)
{
    const std::lock_guard guard{mutex_};
    budget_.release(slot);
    apply_effects(slot.worker);
}

void link_pool::open_reserve(const waiting_session& waiter)
{
    const std::lock_guard guard{mutex_};
    if (waiter.is_queued) budget_.open_reserve(*waiter.of->family->accounts);
    apply_effects(waiter.slot.worker);
}

std::size_t link_pool::recall_for(const waiting_session& waiter, const std::function<void()>& done)
{
    const std::lock_guard guard{mutex_};
    return waiter.is_queued ? shared_->recall(pool_budget::recall_for(waiter), done) : 0;
}

bool link_pool::is_within_share(const budget_account& of, clock::time_point now)
{
    const std::lock_guard guard{mutex_};
    return budget_.is_within_share(of, now);
}

bool link_pool::has_strangers() const
{
    const std::lock_guard guard{mutex_};
    return budget_.waiting_count(true) > 0;
}

void link_pool::end_strangers_turn()
{
    const std::lock_guard guard{mutex_};
    budget_.end_authentication();
    apply_effects(-1);
}

bool link_pool::leave_queue(waiting_session& waiter)
{
    if (!waiter.is_queued.load(std::memory_order_acquire)) return false;
    const std::lock_guard guard{mutex_};
    if (!waiter.is_queued.exchange(false, std::memory_order_relaxed)) return false;
    note_failed_checkout(waiter);
    budget_.leave(waiter);
    apply_effects(waiter.slot.worker);
    return true;
}

bool link_pool::is_queued(const waiting_session& waiter) const
{
    if (!waiter.is_queued.load(std::memory_order_acquire)) return false;
    // Another thread may be granting the pool slot right now.
    const std::lock_guard guard{mutex_};
    return waiter.is_queued.load(std::memory_order_relaxed);
}

link_pool::look_up_turn link_pool::take_look_up_turn(pool& of, int worker)
{
    const std::lock_guard guard{mutex_};
    if (budget_.take({&of.family->accounts->primary(), worker})) return look_up_turn::session;
    if (extra_turn_count_ == extra_turn_count_max) return look_up_turn::none;
    ++extra_turn_count_;
    return look_up_turn::extra;
}

void link_pool::return_look_up_turn(pool& of, int worker, look_up_turn which)
{
    if (which == look_up_turn::session) return_slot({&of.family->accounts->primary(), worker});
    if (which != look_up_turn::extra) return;
    const std::lock_guard guard{mutex_};
    always_assert(extra_turn_count_ > 0);
    --extra_turn_count_;
}

/// If `change` more connections would exceed a limit of the account, moves the oldest idle
/// connection that counts against it to `closed`. Returns false if it has moved none. The caller
/// holds the mutex.
bool link_pool::evict_for(const budget_account& account, std::ptrdiff_t change,
                          connection_list& closed)
{
    return std::ranges::any_of(
        pool_budget::exceeded_limits(account, change),
        [&](const auto* limit) { return limit && evict_oldest(limit, account.server(), closed); });
}

bool link_pool::evict_oldest(const budget_limit* limit, int node, connection_list& closed)
{
    std::deque<std::unique_ptr<server_connection>>* oldest = nullptr;
    for (auto* const holder : shared_->holders(limit->holder)) {
        for (auto& [key, each] : holder->pools_) {
            const auto found = each->parked.find(node);
            if (found == each->parked.end() || found->second.empty()) continue;
            const auto& first = *found->second.front();
            if (first.counted_in_->counts_against(limit) &&
                (!oldest || first.returned_at < oldest->front()->returned_at))
                oldest = &found->second;
        }
    }
    if (!oldest) return false;
    pool_budget::remove_connection(*std::exchange(oldest->front()->counted_in_, nullptr));
    closed.push_back(std::move(oldest->front()));
    oldest->pop_front();
    return true;
}

void link_pool::evict_surplus(connection_list& closed)
{
    const auto extra = static_cast<std::ptrdiff_t>(extra_turn_count_);
    for (auto& [key, each] : pools_) {
        for (auto& [node, links] : each->parked) {
            while (!links.empty() && evict_for(*links.front()->counted_in_, -extra, closed)) {
            }
        }
    }
}

std::unique_ptr<server_connection> link_pool::make(const std::shared_ptr<pool>& home, int node)
{
    connection_list closed;  // closed after the unlock, and before the new connection opens
    const std::lock_guard guard{mutex_};
    budget_account* account = nullptr;
    if (home->family) {
        account = &budget_.account(*home->family->accounts, node);
        while (evict_for(*account, 1, closed)) {
        }
        if (!budget_.add_connection(*home->family->accounts, node)) return nullptr;
    }
    auto made = std::make_unique<server_connection>(*this, home, node);
    made->counted_in_ = account;
    made->generation = generation_.load(std::memory_order_relaxed);
    ++link_counts_[node];
    ++home->link_count;
    ++home->link_counts[node];
    return made;
}

bool link_pool::is_over_limit(const pool& of, int node)
{
    const std::lock_guard guard{mutex_};
    return pool_budget::would_exceed(budget_.account(*of.family->accounts, node), 0);
}

/// Returns true if a released connection must be closed. An excess that catalog lookups have caused
/// is removed by closing their connections. The caller holds the mutex.
bool link_pool::must_close(const server_connection& link, clock::time_point now,
                           bool is_for_lookup) const
{
    const auto extra = is_for_lookup ? 0 : static_cast<std::ptrdiff_t>(extra_turn_count_);
    return now < link.owning_pool()->left_until || is_outdated(link) ||
           pool_budget::would_exceed(*link.counted_in_, -extra);
}

/// Returns true if the connection was passed to a session of the same worker, which needs no system
/// call.
bool link_pool::pass_locally(std::unique_ptr<server_connection>& link)
{
    const auto slot = link->slot;
    if (!slot || !slot.account->is_contended() || is_outdated(*link) ||
        link->transport.is_readable())
        return false;
    const std::lock_guard guard{mutex_};
    auto* const next = static_cast<waiting_session*>(budget_.successor(slot, link->returned_at));
    if (!next || !next->accepts_link || next->slot.worker != slot.worker ||
        next->of != link->owning_pool())
        return false;
    next->link = std::move(link);
    budget_.pass(slot, *next);
    apply_effects(slot.worker);
    return true;
}

void link_pool::put(std::unique_ptr<server_connection> link, clock::time_point now,
                    bool is_for_lookup)
{
    link->returned_at = now;
    if (pass_locally(link)) return;
    link->park();
    // Destroyed, with its pool slot, after the mutex is unlocked.
    std::unique_ptr<server_connection> closed;
    const std::lock_guard guard{mutex_};
    if (is_for_lookup) pool_budget::allow_spare(*link->counted_in_, now);
    if (must_close(*link, now, is_for_lookup)) {
        closed = std::move(link);
        return;
    }
    const auto slot = std::exchange(link->slot, {});
    link->owning_pool()->parked[link->node()].push_back(std::move(link));
    if (!slot) return;
    if (auto* const next = budget_.successor(slot, now))
        budget_.pass(slot, *next);
    else
        budget_.release(slot);
    apply_effects(slot.worker);
}

void link_pool::forget(server_connection& gone)
{
    const std::lock_guard guard{mutex_};
    auto& count = link_counts_[gone.node()];
    always_assert(count > 0 && gone.owning_pool()->link_count > 0);
    --count;
    --gone.owning_pool()->link_counts[gone.node()];
    if (--gone.owning_pool()->link_count == 0) gone.owning_pool()->welcome.reset();
    if (gone.counted_in_) pool_budget::remove_connection(*gone.counted_in_);
    if (!gone.slot) return;
    budget_.release(gone.slot);
    apply_effects(gone.slot.worker);
}

std::size_t link_pool::count_ahead_of(const waiting_session& waiter) const
{
    const std::lock_guard guard{mutex_};
    return waiter.is_queued ? pool_budget::count_ahead_of(waiter) : 0;
}

reached_slot_limit link_pool::bound_of(const budget_account& of) const
{
    const std::lock_guard guard{mutex_};
    return budget_.bound_of(of);
}

[[gnu::noinline]] void link_pool::note_failed_checkout(const waiting_session& waiter)
{
    // A client that leaves the queue sooner does not leave because of the wait.
    constexpr std::chrono::milliseconds wait_min{100};
    constexpr std::size_t listed_pool_count_max = 100;
    const auto& of = *waiter.of;
    if (waiter.is_brief || !pool_budget::exhausted_limit(*waiter.slot.account) ||
        (!waiter.is_rejected && clock::now() - waiter.since < wait_min))
        return;
    ++failed_checkout_count_;
    const auto id = reinterpret_cast<std::uintptr_t>(&of);
    const auto known = std::ranges::find(failed_checkouts_, id, &pool_load::id);
    if (known != failed_checkouts_.end()) {
        ++known->failed_count;
    } else if (failed_checkouts_.size() < listed_pool_count_max) {
        failed_checkouts_.push_back({.id = id,
                                     .user = of.user,
                                     .database = of.name,
                                     .limit = budget_.bound_of(*waiter.slot.account),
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
    std::unordered_map<const pool*, std::size_t> positions;
    const auto load_of = [&](const pool& of) -> pool_load& {
        const auto [position, is_new] = positions.try_emplace(&of, found.size());
        if (is_new) {
            found.push_back({.id = reinterpret_cast<std::uintptr_t>(&of),
                             .user = of.user,
                             .database = of.name,
                             .link_count = of.link_count});
        }
        return found[position->second];
    };
    const std::lock_guard guard{mutex_};
    for (const auto* const queue : budget_.queues()) {
        const auto& first = static_cast<const waiting_session&>(queue->requests.front());
        if (first.slot.account->holder() != this) continue;
        auto& load = load_of(*first.of);
        load.waiting_count += queue->requests.size();
        const auto wait = now - first.since;
        if (pool_budget::exhausted_limit(*first.slot.account) &&
            (!load.limit || wait > load.longest_wait))
            load.limit = budget_.bound_of(*first.slot.account);
        load.longest_wait = std::max(load.longest_wait, wait);
    }
    if (!includes_links) return found;
    for (const auto& [key, each] : pools_) {
        if (each->link_count > 0) load_of(*each);
    }
    return found;
}

}  // namespace pgtorii::core
