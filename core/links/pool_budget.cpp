#include "core/links/pool_budget.hpp"

#include "config/parameters/settings.hpp"
#include "core/base/always_assert.hpp"

#include <limits>
#include <utility>

namespace pgtorii::core {

namespace {

static_assert(index_of_budget(config::backend_index_max) < budget_count_max);

enum limit_index : std::uint8_t { pool_limit, user_limit, database_limit, server_limit };

std::size_t unlimited_if_zero(std::size_t count)
{
    return count == 0 ? std::numeric_limits<std::size_t>::max() / 4 : count;
}

template <class Key>
std::size_t limit_in(const std::unordered_map<Key, std::size_t>& list, const Key& key)
{
    const auto found = list.find(key);
    return unlimited_if_zero(found == list.end() ? 0 : found->second);
}

template <class Entry>
Entry& entry_of_worker(std::vector<Entry>& entries, int worker)
{
    const auto index = static_cast<std::size_t>(worker);
    if (entries.size() <= index) entries.resize(index + 1);
    return entries[index];
}

slot_recall recall_of(const budget_limit& limit, int server)
{
    slot_recall recall{.server = server, .holder = limit.holder};
    for (std::size_t worker = 0; worker < limit.slots_by_worker.size(); ++worker) {
        if (limit.slots_by_worker[worker] > 0) recall.workers |= slot_recall::bit_of(worker);
    }
    return recall;
}

}  // namespace

/// Returns the number of pool slots of a server. Its entry in node_connection_limit_list includes
/// the reserve connections, which mostly go to the primary.
std::size_t pool_budget::limit_of_server(int server) const
{
    auto listed = limit_in(limits_.node_limits, server == primary_budget ? primary_ : server);
    if (server == primary_budget)
        listed = listed > reserve_slot_count ? listed - reserve_slot_count : 1;
    return std::min(listed, limits_.count_max);
}

void pool_budget::apply_limits(const pool_accounts& pool, budget_account& to) const
{
    to.limits_[server_limit]->count_max = limit_of_server(to.server_);
    if (!limits_.of_definitions) {
        to.limits_[pool_limit]->count_max = limits_.count_max_per_pool;
        to.limits_[user_limit]->count_max = limit_in(limits_.user_limits, pool.user_);
        to.limits_[database_limit]->count_max = limit_in(limits_.database_limits, pool.database_);
        return;
    }
    const auto defined = limits_.of_definitions(pool.user_, pool.database_);
    auto& opened = pool.primary().limits_[pool_limit]->opened_reserve;
    opened = std::min(opened, defined.reserve);
    to.limits_[pool_limit]->count_max = unlimited_if_zero(defined.pool) + opened;
    to.limits_[user_limit]->count_max = unlimited_if_zero(defined.user);
    to.limits_[database_limit]->count_max = unlimited_if_zero(defined.database);
}

void pool_budget::set_limits(slot_limits limits)
{
    limits_ = std::move(limits);
    unauthenticated_->count_max =
        limits_.unauthenticated_count_max > 0
            ? limits_.unauthenticated_count_max
            : std::max<std::size_t>(1, limit_of_server(primary_budget) / 4);
    std::vector<budget_limit*> awaited;
    for (auto& queues : queues_) {
        for (auto& queue : queues) {
            drop_user_claim(queue);
            awaited.push_back(queue.blocked_by);
        }
    }
    for (const auto& pool : pools_) {
        for (const auto& each : pool->all_) {
            apply_limits(*pool, *each);
            publish(*each);
        }
    }
    serve(awaited);
}

void pool_budget::set_primary(int node)
{
    if (std::exchange(primary_, node) != node) set_limits(limits_);
}

std::shared_ptr<pool_accounts> pool_budget::add_pool(std::string user, std::string database,
                                                     link_pool* holder)
{
    auto pool = pools_.emplace_back(std::make_shared<pool_accounts>());
    pool->user_ = std::move(user);
    pool->database_ = std::move(database);
    pool->holder_ = holder;
    account(*pool, primary_budget);
    return pool;
}

budget_account& pool_budget::account(pool_accounts& owner, int server)
{
    if (auto* const known = owner.find(server)) return *known;
    const auto make_limit = [](link_pool* holder) {
        auto limit = std::make_shared<budget_limit>();
        limit->holder = holder;
        return limit;
    };
    const auto shared = [&](limit_index index, link_pool* holder, const std::string& name) {
        auto& limit = shared_[{server, index, holder, name}];
        if (!limit) limit = make_limit(holder);
        return limit;
    };
    auto& made = *owner.all_.emplace_back(std::make_unique<budget_account>());
    made.server_ = server;
    made.limits_ = {limits_.of_definitions
                        ? shared(pool_limit, owner.holder_, owner.user_ + '\0' + owner.database_)
                        : make_limit(owner.holder_),
                    shared(user_limit, nullptr, owner.user_),
                    shared(database_limit, owner.holder_, owner.database_),
                    shared(server_limit, owner.holder_, {})};
    // Other threads may read the account from now on, but none reads count_max without the mutex.
    owner.by_server_[index_of_budget(server)] = &made;
    apply_limits(owner, made);
    return made;
}

void pool_budget::forget_unused_pools()
{
    std::erase_if(pools_, [](const auto& each) { return each.use_count() == 1; });
    std::erase_if(shared_, [](const auto& each) { return each.second.use_count() == 1; });
}

slot_queue& pool_budget::queue_of(const slot_request& request)
{
    return request.slot.account->queues_[request.is_unauthenticated];
}

void pool_budget::count_slot(pool_slot slot, int change)
{
    const auto more = static_cast<std::size_t>(change);
    for (const auto& limit : slot.account->limits_) {
        auto& worker_slots = entry_of_worker(limit->slots_by_worker, slot.worker);
        always_assert(change > 0 || worker_slots > 0);
        worker_slots += more;
        limit->slot_count += more;
    }
    slot_count_ += more;
}

void pool_budget::count_request(const slot_request& request)
{
    count_slot(request.slot, 1);
    if (request.is_unauthenticated) ++unauthenticated_->slot_count;
}

const budget_limit* pool_budget::exhausted_limit(const budget_account& owner)
{
    const auto found = std::ranges::find_if(owner.limits_, &budget_limit::is_exhausted);
    return found == owner.limits_.end() ? nullptr : found->get();
}

/// Returns the exhausted limit that the fewest other pools share, or null.
budget_limit* pool_budget::blocking_limit_of(const slot_request& request)
{
    if (request.is_unauthenticated && unauthenticated_->is_exhausted())
        return unauthenticated_.get();
    const auto& limits = request.slot.account->limits_;
    for (const auto& limit : limits) {
        const bool is_claimed = limit == limits[user_limit] && queue_of(request).has_user_claim;
        if (limit->is_exhausted() && !is_claimed) return limit.get();
    }
    return nullptr;
}

clock::time_point pool_budget::queue_time_of(const slot_request& request) const
{
    if (!request.is_unauthenticated) return request.since;
    return std::max(request.since, unauthenticated_queue_time_) +
           clock::duration{1};  // on a tie, an authenticated client goes first
}

/// A queue's requests determine its position in two sets, so it must leave them for each change.
void pool_budget::unlist(slot_queue& queue)
{
    if (queue.requests.empty()) return;
    const bool kind = queue.requests.front().is_unauthenticated;
    auto& blocked = queue.blocked_by->blocked[kind];
    blocked.erase(blocked.iterator_to(queue));
    queues_[kind].erase(queues_[kind].iterator_to(queue));
}

/// Registers a queue with the limit that blocks it. If there is none, the queue stays with its last
/// limit, where serve() finds it.
void pool_budget::list(slot_queue& queue)
{
    if (queue.requests.empty()) {
        queue.blocked_by = nullptr;
        return;
    }
    const auto& first = queue.requests.front();
    if (auto* const obstacle = blocking_limit_of(first)) queue.blocked_by = obstacle;
    queue.blocked_by->blocked[first.is_unauthenticated].insert(queue);
    queues_[first.is_unauthenticated].insert(queue);
}

void pool_budget::drop_user_claim(slot_queue& queue)
{
    queue.miss_count = 0;
    if (std::exchange(queue.has_user_claim, false))
        --queue.requests.front().slot.account->limits_[user_limit]->slot_count;
}

void pool_budget::dequeue(slot_request& request)
{
    auto& queue = queue_of(request);
    unlist(queue);
    if (&request == &queue.requests.front()) {
        drop_user_claim(queue);
        queue.passed_over_at.reset();
    }
    queue.requests.erase(queue.requests.iterator_to(request));
    auto& local = entry_of_worker(queue.by_worker, request.slot.worker);
    local.erase(local.iterator_to(request));
    --waiting_[request.is_unauthenticated];
    if (!request.is_brief) --request.slot.account->backlog_;
    list(queue);
}

void pool_budget::publish(const budget_account& owner)
{
    for (const auto& limit : owner.limits_) {
        const bool is_contended = !limit->blocked[0].empty() || !limit->blocked[1].empty() ||
                                  limit->slot_count > limit->count_max;
        if (is_contended == limit->is_contended.load(std::memory_order_relaxed)) continue;
        limit->is_contended = is_contended;
        if (is_contended) pending_.recalls.push_back(recall_of(*limit, owner.server_));
    }
}

slot_queue* pool_budget::oldest_unblocked_queue(std::span<budget_limit* const> limits) const
{
    slot_queue* oldest = nullptr;
    for (auto* const limit : limits) {
        if (limit->is_exhausted()) continue;
        for (auto& blocked : limit->blocked) {
            if (blocked.empty()) continue;
            auto& queue = *blocked.begin();
            if (!oldest ||
                queue_time_of(queue.requests.front()) < queue_time_of(oldest->requests.front()))
                oldest = &queue;
        }
    }
    return oldest;
}

/// Grants pool slots until each of these limits is exhausted or blocks no queue.
void pool_budget::serve(std::span<budget_limit* const> limits)
{
    while (auto* const queue = oldest_unblocked_queue(limits)) {
        auto& first = queue->requests.front();
        const auto& own = first.slot.account->limits_;
        if (const auto* const obstacle = blocking_limit_of(first)) {
            // Neither of the limits of a user and a database contains the other, so other pools
            // could keep one of them exhausted at all times. Defined names accept that, as
            // PgBouncer does, so that a full name takes nothing from a user's other names.
            if (!limits_.of_definitions && queue->blocked_by == own[user_limit].get() &&
                obstacle == own[database_limit].get() && ++queue->miss_count > 1) {
                queue->has_user_claim = true;
                ++own[user_limit]->slot_count;
            }
            unlist(*queue);
            list(*queue);
        } else {
            if (first.is_unauthenticated) unauthenticated_queue_time_ = newest_arrival_;
            count_request(first);
            dequeue(first);
            pending_.granted.push_back(&first);
        }
        publish(*first.slot.account);
    }
}

void pool_budget::serve(const budget_account& owner)
{
    const auto& own = owner.limits_;
    serve(std::array{own[0].get(), own[1].get(), own[2].get(), own[3].get()});
    publish(owner);
}

bool pool_budget::take(pool_slot slot)
{
    if (exhausted_limit(*slot.account)) return false;
    count_slot(slot, 1);
    return true;
}

bool pool_budget::make_room_in_queue(const slot_request& request)
{
    const bool kind = request.is_unauthenticated;
    if (request.is_brief || limits_.queue_count_max == 0 ||
        waiting_[kind] < limits_.queue_count_max)
        return true;
    auto& longest = queues_[kind].begin()->requests;
    if (longest.size() <= queue_of(request).requests.size() + 1) return false;
    pending_.rejected.push_back(&longest.back());
    leave(longest.back());
    return true;
}

pool_budget::outcome pool_budget::take_or_queue(slot_request& request)
{
    if (!blocking_limit_of(request)) {
        count_request(request);
        return outcome::taken;
    }
    if (!make_room_in_queue(request)) return outcome::refused;
    auto& queue = queue_of(request);
    unlist(queue);
    request.sequence_ = queue.requests.empty() ? 0 : queue.requests.back().sequence_ + 1;
    queue.requests.push_back(request);
    entry_of_worker(queue.by_worker, request.slot.worker).push_back(request);
    ++waiting_[request.is_unauthenticated];
    if (!request.is_brief) ++request.slot.account->backlog_;
    if (!request.is_unauthenticated) newest_arrival_ = std::max(newest_arrival_, request.since);
    list(queue);
    publish(*request.slot.account);
    return outcome::queued;
}

void pool_budget::leave(slot_request& request)
{
    dequeue(request);
    serve(*request.slot.account);  // the request may have counted against its user's limit
}

void pool_budget::release(pool_slot slot)
{
    count_slot(slot, -1);
    serve(*slot.account);
}

/// Returns the time by which a client of this pool must have arrived to get a connection that the
/// pool releases, ahead of all other clients.
clock::time_point pool_budget::latest_eligible_arrival(const budget_account& owner,
                                                       clock::time_point now)
{
    const auto yields = [&](slot_queue& queue) {
        const auto& rival = *queue.requests.front().slot.account;
        if (&rival == &owner ||
            rival.limits_[pool_limit]->slot_count < owner.limits_[pool_limit]->slot_count)
            return false;
        if (!queue.passed_over_at) queue.passed_over_at = now;
        return now - *queue.passed_over_at < stall_max;
    };
    auto latest = clock::time_point::max();
    if (const auto& own = owner.queues_[0].requests; !own.empty())
        latest = own.front().since + local_preference;
    for (const auto& limit : owner.limits_) {
        if (limit->slot_count > limit->count_max) return clock::time_point::min();
        auto& [sessions, logins] = limit->blocked;
        if (!logins.empty())
            latest = std::min(latest, queue_time_of(logins.begin()->requests.front()));
        if (!sessions.empty() && !yields(*sessions.begin()))
            latest = std::min(latest, sessions.begin()->requests.front().since + local_preference);
    }
    return latest;
}

bool pool_budget::is_within_share(const budget_account& owner, clock::time_point now)
{
    return latest_eligible_arrival(owner, now) == clock::time_point::max();
}

slot_request* pool_budget::successor(pool_slot slot, clock::time_point now)
{
    auto& queue = slot.account->queues_[0];
    if (queue.requests.empty()) return nullptr;
    const auto latest = latest_eligible_arrival(*slot.account, now);
    auto& local = entry_of_worker(queue.by_worker, slot.worker);
    if (!local.empty() && local.front().since <= latest) return &local.front();
    return queue.requests.front().since <= latest ? &queue.requests.front() : nullptr;
}

void pool_budget::pass(pool_slot slot, slot_request& successor)
{
    if (slot.worker != successor.slot.worker) {
        count_slot(slot, -1);
        count_slot(successor.slot, 1);
    }
    pending_.granted.push_back(&successor);
    leave(successor);
}

void pool_budget::end_authentication()
{
    always_assert(unauthenticated_->slot_count > 0);
    --unauthenticated_->slot_count;
    serve(std::array{unauthenticated_.get()});
}

/// A defined name has one node.
void pool_budget::set_opened_reserve(pool_accounts& owner, std::size_t count)
{
    owner.primary().limits_[pool_limit]->opened_reserve = count;
    apply_limits(owner, owner.primary());
    apply_limits(owner, account(owner, 0));
}

void pool_budget::open_reserve(pool_accounts& owner)
{
    const auto& limit = *owner.primary().limits_[pool_limit];
    if (!limits_.of_definitions || !limit.is_exhausted()) return;
    set_opened_reserve(owner, limit.opened_reserve + 1);
    serve(owner.primary());
}

std::array<const budget_limit*, 4> pool_budget::exceeded_limits(const budget_account& owner,
                                                                std::ptrdiff_t change)
{
    std::array<const budget_limit*, 4> found{};
    std::size_t count = 0;
    for (const auto& limit : owner.limits_) {
        auto wanted = static_cast<std::ptrdiff_t>(limit->connection_count) + change;
        if (owner.spare_until_ && limit == owner.limits_[pool_limit]) --wanted;
        if (std::cmp_greater(wanted, limit->count_max)) found[count++] = limit.get();
    }
    return found;
}

bool pool_budget::add_connection(pool_accounts& owner, int node)
{
    const auto& limits = account(owner, node).limits_;
    if (limits[server_limit]->connection_count >= limit_in(limits_.node_limits, node)) return false;
    const auto& slots = node == primary_ ? owner.primary().limits_ : limits;
    for (std::size_t i = 0; i < limits.size(); ++i) {
        // A pool slot that was taken before a limit was lowered still allows a connection.
        const auto allowed = std::max(limits[i]->count_max, slots[i]->slot_count);
        if (limits[i]->connection_count >= allowed + reserve_slot_count) return false;
    }
    for (const auto& limit : limits) ++limit->connection_count;
    return true;
}

void pool_budget::remove_connection(budget_account& owner)
{
    always_assert(owner.limits_[pool_limit]->connection_count > 0);
    for (const auto& limit : owner.limits_) --limit->connection_count;
}

void pool_budget::allow_spare(budget_account& owner, clock::time_point now)
{
    const auto& own = *owner.limits_[pool_limit];
    if (own.connection_count > own.count_max) owner.spare_until_ = now + spare_life;
}

void pool_budget::expire_spares(clock::time_point now)
{
    for (const auto& pool : pools_) {
        for (const auto& each : pool->all_) {
            if (each->spare_until_ <= now) each->spare_until_.reset();
        }
        const auto& limit = *pool->primary().limits_[pool_limit];
        if (limit.opened_reserve == 0) continue;
        const auto used =
            std::max(limit.slot_count, account(*pool, 0).limits_[pool_limit]->connection_count);
        const auto unused = limit.count_max - std::min(used, limit.count_max);
        set_opened_reserve(*pool, limit.opened_reserve - std::min(unused, limit.opened_reserve));
    }
}

std::size_t pool_budget::count_ahead_of(const slot_request& request)
{
    const auto& requests = queue_of(request).requests;
    return std::min<std::size_t>(request.sequence_ - requests.front().sequence_,
                                 requests.size() - 1);
}

slot_recall pool_budget::recall_for(const slot_request& request)
{
    return recall_of(*queue_of(request).blocked_by, request.slot.account->server_);
}

reached_slot_limit pool_budget::bound_of(const budget_account& owner) const
{
    using enum reached_slot_limit::kind;
    const bool is_defined = limits_.of_definitions != nullptr;
    for (const auto& [index, what] :
         {std::pair{user_limit, user}, {database_limit, database}, {pool_limit, pool}}) {
        if (owner.limits_[index]->is_exhausted())
            return {what, owner.limits_[index]->count_max, owner.server_, is_defined};
    }
    if (is_defined) return {pool, owner.limits_[pool_limit]->count_max, owner.server_, true};
    const auto count = owner.limits_[server_limit]->count_max;
    return {count < limits_.count_max ? node : all, count, owner.server_};
}

std::vector<const slot_queue*> pool_budget::queues() const
{
    std::vector<const slot_queue*> found;
    for (const auto& queues : queues_) {
        for (const auto& each : queues) found.push_back(&each);
    }
    return found;
}

}  // namespace pgtorii::core
