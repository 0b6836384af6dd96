#pragma once

#include "core/base/clock.hpp"
#include "core/links/pool_slot.hpp"

#include <boost/intrusive/list.hpp>
#include <boost/intrusive/set.hpp>

#include <algorithm>
#include <array>
#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

// The data structures of a pool_budget. Only that class changes them.

namespace pgtorii::core {

struct budget_limit;
class link_pool;

/// A client's request for a pool slot, which can wait in a queue.
struct slot_request {
    pool_slot slot;  ///< The requested pool slot.
    clock::time_point since{};
    /// A server has yet to authenticate the client.
    bool is_unauthenticated = false;
    /// The client can use another server, and waits only briefly. Even a full queue accepts it.
    bool is_brief = false;

private:
    friend class pool_budget;
    friend struct slot_queue;
    std::uint64_t sequence_ = 0;  // the sequence number in its queue
    boost::intrusive::list_member_hook<> in_queue_;
    boost::intrusive::list_member_hook<> in_worker_;
};

/// The clients that wait for a slot of one pool on one server, in order of arrival.
struct slot_queue {
    template <auto Hook>
    using list = boost::intrusive::list<
        slot_request,
        boost::intrusive::member_hook<slot_request, boost::intrusive::list_member_hook<>, Hook>>;
    template <auto Hook, class Order>
    using set = boost::intrusive::multiset<
        slot_queue,
        boost::intrusive::member_hook<slot_queue, boost::intrusive::set_member_hook<>, Hook>,
        boost::intrusive::compare<Order>>;
    struct older {
        bool operator()(const slot_queue& left, const slot_queue& right) const
        {
            return left.requests.front().since < right.requests.front().since;
        }
    };
    struct longer {
        bool operator()(const slot_queue& left, const slot_queue& right) const
        {
            return left.requests.size() > right.requests.size();
        }
    };

    list<&slot_request::in_queue_> requests;
    std::vector<list<&slot_request::in_worker_>> by_worker;
    budget_limit* blocked_by = nullptr;  ///< An exhausted limit; null if the queue is empty.
    /// When the oldest request was first passed over in favor of a smaller pool.
    std::optional<clock::time_point> passed_over_at;
    /// How often the first request was within its user's limit but not its database's.
    unsigned miss_count = 0;
    bool has_user_claim = false;  ///< The first request already counts against its user's limit.
    boost::intrusive::set_member_hook<> in_limit;
    boost::intrusive::set_member_hook<> in_budget;
};

/// The limit of a pool, a user, a database or all clients on one server.
struct budget_limit {
    /// Clients wait for this limit, or it is exceeded. Workers read this after each transaction, so
    /// it shares no cache line with the counters.
    alignas(64) std::atomic<bool> is_contended{false};
    alignas(64) std::size_t count_max = 0;
    std::size_t slot_count = 0;
    /// Zero in primary_budget, because connections are counted under their node's ID.
    std::size_t connection_count = 0;
    std::size_t opened_reserve = 0;  ///< The part of count_max that comes from reserve_pool_size.
    /// Holds all connections that count against this limit. Null if several may.
    link_pool* holder = nullptr;
    std::vector<std::size_t> slots_by_worker;
    /// The queues of authenticated and of unauthenticated clients that wait for this limit.
    std::array<slot_queue::set<&slot_queue::in_limit, slot_queue::older>, 2> blocked;

    bool is_exhausted() const { return slot_count >= count_max; }
};

/// The limits and queues of one pool on one server. Any thread may call the public functions.
class budget_account {
public:
    int server() const { return server_; }
    link_pool* holder() const { return limits_.front()->holder; }
    /// Returns true if a pool slot must not be kept idle. A worker checks this after it has
    /// published an idle slot, and a waiting client looks for idle slots after this was set, so one
    /// of them sees the other.
    bool is_contended() const
    {
        return std::ranges::any_of(limits_,
                                   [](const auto& each) { return each->is_contended.load(); });
    }
    /// Returns true if clients of this pool wait, other than briefly.
    bool has_backlog() const { return backlog_.load(std::memory_order_relaxed) > 0; }
    bool counts_against(const budget_limit* limit) const
    {
        return std::ranges::any_of(limits_,
                                   [limit](const auto& each) { return each.get() == limit; });
    }

private:
    friend class pool_budget;
    int server_ = primary_budget;
    std::array<std::shared_ptr<budget_limit>, 4> limits_;  // pool, user, database, server
    std::array<slot_queue, 2> queues_;                     // authenticated, unauthenticated
    std::atomic<std::size_t> backlog_{0};  // the number of clients that wait, other than briefly
    // Until then, the pool may keep one connection above its limit.
    std::optional<clock::time_point> spare_until_;
};

/// The limits and queues of one pool on all servers. Any thread may call the public functions.
class pool_accounts {
public:
    budget_account& primary() const { return *find(primary_budget); }
    /// Returns null if the pool has never used this server.
    budget_account* find(int server) const { return by_server_.at(index_of_budget(server)); }

private:
    friend class pool_budget;
    std::string user_;
    std::string database_;
    link_pool* holder_ = nullptr;
    std::vector<std::unique_ptr<budget_account>> all_;
    std::array<std::atomic<budget_account*>, budget_count_max> by_server_{};
};

}  // namespace pgtorii::core
