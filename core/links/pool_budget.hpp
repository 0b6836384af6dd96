#pragma once

#include "core/links/budget_account.hpp"
#include "core/links/pool_limits.hpp"

#include <chrono>
#include <map>
#include <span>
#include <tuple>

namespace pgtorii::core {

/// Asks workers to release the idle pool slots of one server that clients are waiting for.
struct slot_recall {
    int server = primary_budget;
    std::uint64_t workers = 0;    ///< A bit mask.
    link_pool* holder = nullptr;  ///< See budget_limit.
    /// Beyond 64 workers, several share a bit.
    static std::uint64_t bit_of(std::size_t worker) { return std::uint64_t{1} << worker % 64; }
};

/// Enforces all limits on pool slots and server connections, and queues the waiting clients. It has
/// no I/O, clock or lock.
///
/// A slot counts against four limits on its server: those of its pool, its user, its database and
/// the server itself. Each queue is listed at one exhausted limit, so a release looks only at the
/// oldest queue of its own four limits. The cost of an operation does not depend on the number of
/// waiting clients, and grows with the logarithm of the number of queues.
///
/// Unauthenticated clients hold at most a quarter of the primary's pool slots. They queue as if
/// they were one client: they cannot starve, and only one goes ahead of any other client.
class pool_budget {
public:
    /// Pool slots beyond the limits, for brief work that must not wait.
    static constexpr std::size_t reserve_slot_count = 2;
    /// A client on the worker that releases a connection may overtake clients that have waited at
    /// most this much longer.
    static constexpr std::chrono::milliseconds local_preference{5};
    /// A pool does not give up its connections to a larger pool, unless the larger pool's queue has
    /// not advanced for this long.
    static constexpr std::chrono::milliseconds stall_max{100};
    /// How long a full pool may keep the connection of a catalog lookup.
    static constexpr std::chrono::seconds spare_life{2};

    /// The caller must carry these out and clear them after each change.
    struct effects {
        std::vector<slot_request*> granted;
        std::vector<slot_request*> rejected;  ///< Because of query_wait_queue_max.
        std::vector<slot_recall> recalls;
    };
    effects& pending() { return pending_; }

    explicit pool_budget(slot_limits limits) { set_limits(std::move(limits)); }
    const slot_limits& limits() const { return limits_; }
    /// Pool slots beyond a lowered limit stay valid until they are released.
    void set_limits(slot_limits limits);
    /// Applies this node's own limit to the primary's budget. `node` is negative if there is no
    /// primary.
    void set_primary(int node);

    /// The caller must keep the result while the pool has slots, requests or connections.
    std::shared_ptr<pool_accounts> add_pool(std::string user, std::string database,
                                            link_pool* holder = nullptr);
    budget_account& account(pool_accounts& owner, int server);
    void forget_unused_pools();

    // Pool slots and queues.
    /// Returns the narrowest of the pool's limits that is exhausted, or null.
    static const budget_limit* exhausted_limit(const budget_account& owner);
    /// Takes the pool slot if it is free, in which case no waiting client could have used it.
    bool take(pool_slot slot);
    enum class outcome : std::uint8_t { taken, queued, refused };
    /// If too many clients wait, the newest of the longest queue is rejected, which may be this
    /// one.
    outcome take_or_queue(slot_request& request);
    void leave(slot_request& request);
    void release(pool_slot slot);
    /// Returns the waiting request of the same pool that should get this pool slot with its
    /// connection, preferably on the same worker. Returns null if the slot must be released
    /// instead.
    slot_request* successor(pool_slot slot, clock::time_point now);
    void pass(pool_slot slot, slot_request& successor);
    /// Returns true if the pool may keep its slots, because only pools with at least as many are
    /// waiting for them.
    bool is_within_share(const budget_account& owner, clock::time_point now);
    /// Records that an unauthenticated client with a pool slot has been authenticated, or is about
    /// to release the slot.
    void end_authentication();
    /// Raises the pool's exhausted limit by one, unless its reserve_pool_size is used up. It falls
    /// again in expire_spares(), when connections have been closed.
    void open_reserve(pool_accounts& owner);

    // Connections, including idle ones, are counted in the account of their node.
    /// Returns the limits that `change` more connections would exceed, narrowest first, then nulls.
    static std::array<const budget_limit*, 4> exceeded_limits(const budget_account& owner,
                                                              std::ptrdiff_t change);
    static bool would_exceed(const budget_account& owner, std::ptrdiff_t change)
    {
        return exceeded_limits(owner, change).front() != nullptr;
    }
    /// Counts a new connection, unless it would exceed a limit by more than the reserve.
    bool add_connection(pool_accounts& owner, int node);
    static void remove_connection(budget_account& owner);
    /// Lets a pool that exceeds its own limit keep one of the reserve connections for `spare_life`.
    /// Each catalog lookup of a full pool would otherwise start a server process.
    static void allow_spare(budget_account& owner, clock::time_point now);
    void expire_spares(clock::time_point now);

    // Reports.
    /// Returns how many clients are ahead in the queue. Those that have left from the middle of the
    /// queue may still be counted.
    static std::size_t count_ahead_of(const slot_request& request);
    /// Returns the workers that hold the pool slots for which a queued request waits.
    static slot_recall recall_for(const slot_request& request);
    /// Returns the limit that keeps the pool's clients waiting.
    reached_slot_limit bound_of(const budget_account& owner) const;
    std::size_t slot_count() const { return slot_count_; }
    std::size_t waiting_count(bool unauthenticated) const { return waiting_[unauthenticated]; }
    std::vector<const slot_queue*> queues() const;

private:
    static slot_queue& queue_of(const slot_request& request);
    std::size_t limit_of_server(int server) const;
    void apply_limits(const pool_accounts& pool, budget_account& to) const;
    void set_opened_reserve(pool_accounts& owner, std::size_t count);
    void count_slot(pool_slot slot, int change);
    void count_request(const slot_request& request);
    budget_limit* blocking_limit_of(const slot_request& request);
    clock::time_point queue_time_of(const slot_request& request) const;
    clock::time_point latest_eligible_arrival(const budget_account& owner, clock::time_point now);
    bool make_room_in_queue(const slot_request& request);
    /// Takes a queue out of the sorted sets before a change. list() puts it back.
    void unlist(slot_queue& queue);
    void list(slot_queue& queue);
    void dequeue(slot_request& request);
    static void drop_user_claim(slot_queue& queue);
    void publish(const budget_account& owner);  // updates is_contended of its limits
    slot_queue* oldest_unblocked_queue(std::span<budget_limit* const> limits) const;
    /// Grants the free pool slots of these limits to waiting clients.
    void serve(std::span<budget_limit* const> limits);
    void serve(const budget_account& owner);

    slot_limits limits_;
    int primary_ = -1;
    std::vector<std::shared_ptr<pool_accounts>> pools_;
    // The limits that pools share, by server, index in budget_account::limits_, holder and name.
    std::map<std::tuple<int, std::size_t, link_pool*, std::string>, std::shared_ptr<budget_limit>>
        shared_;
    std::unique_ptr<budget_limit> unauthenticated_ = std::make_unique<budget_limit>();
    // Clients that arrived by this time precede the unauthenticated ones.
    clock::time_point unauthenticated_queue_time_{};
    clock::time_point newest_arrival_{};
    std::array<slot_queue::set<&slot_queue::in_budget, slot_queue::longer>, 2> queues_;
    // The numbers of authenticated and unauthenticated waiters.
    std::array<std::size_t, 2> waiting_{};
    std::size_t slot_count_ = 0;
    effects pending_;
};

}  // namespace pgtorii::core
