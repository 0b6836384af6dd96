#pragma once

#include "core/base/session_key.hpp"
#include "core/links/link_pool.hpp"
#include "core/runtime/loop/event_set.hpp"
#include "core/runtime/loop/task.hpp"
#include "core/runtime/loop/worker.hpp"

#include <atomic>
#include <cstddef>
#include <functional>
#include <list>
#include <memory>
#include <string_view>
#include <unordered_map>
#include <vector>

namespace pgtorii::core {

/// Keeps a worker's idle connections, each with its slot. The next transaction of the same pool on
/// this worker takes one without a lock or a system call, since they stay under watch. They go back
/// to the link_pool when a client waits for one of their limits, or after a while without use.
///
/// One worker's; only `count` is for others.
class idle_leases {
public:
    using link_ptr = std::unique_ptr<server_connection>;

    idle_leases(link_pool& owner, runtime::worker& loop);
    ~idle_leases();
    idle_leases(const idle_leases&) = delete;
    idle_leases& operator=(const idle_leases&) = delete;

    /// Keeps a link that has a slot and is fit to be parked, unless a waiting client should get it.
    /// `kept_for`: a session that needs what is on the link. For a moment no other session gets
    /// it, and after that only one that would wait.
    void put(link_ptr link, session_key kept_for = {});
    /// What a session would like to find on its link.
    struct wish {
        const session_settings::link_settings_ptr& settings;
        std::string_view application_name;
        const custom_names& known;
    };
    /// Returns a link of this pool with a slot in the budget `server`, or null.
    link_ptr take(const pool& of, int server, const wish& what);
    /// Likewise, the one that this session has used last, unless another has since.
    link_ptr take_last_of(const pool& of, int server, session_key session);
    /// Likewise, the one that is kept for this session.
    link_ptr take_kept(const pool& of, session_key session);
    /// Whether links of this pool are idle here.
    bool has(const pool& of) const;
    void list_kept(const pool& of, session_key session, std::vector<link_facts>& into);
    /// This session doesn't come back for it.
    void end_keeping(const pool& of, session_key session);

    /// Lends the memory of an empty list, so that a checkout allocates none, and an idle session
    /// holds none.
    connection_list borrow_list();
    void return_list(connection_list&& empty) { lists_.push_back(std::move(empty)); }

    /// Releases the longest unused slot that counts against `limit`. Returns false if there is
    /// none.
    bool release_oldest(const budget_limit* limit);
    /// Releases the contended slots. Unless `is_urgent`, a pool may keep its share for a moment.
    void release_for_waiters(bool is_urgent = false);
    /// Spares all reservations.
    void release_unkept();
    /// Spares the reservations of applications that are known to need them.
    void release_unreserved();
    /// Releases the slots that are in the wrong budget, now that this node is the primary.
    void release_misplaced(int primary);
    void release_all();
    /// Releases the pool's oldest link to `node`, unless it has a parked one.
    void release_until_parked(const pool& of, int node);
    /// Those that nobody has wanted since `then`.
    void release_unused_since(clock::time_point then);
    /// Closes the links for which `is_wrong`.
    void drop_if(const std::function<bool(const server_connection&)>& is_wrong);

    /// Any thread; see budget_account::is_contended.
    std::size_t count(int server) const { return counts_[index_of_budget(server)]; }
    std::size_t count() const;

private:
    struct lease {
        link_ptr link;
        session_key kept_for;  // nobody: for whoever comes
    };
    using lease_list = std::list<lease>;
    using lease_index = std::vector<lease_list::iterator>;

    lease_index& index_of(const pool& of, int server);
    bool is_reserved(const lease& which) const;
    bool may_linger(const server_connection& link);
    runtime::task<> end_lingering();
    void release_if(const std::function<bool(const lease&)>& is_due);
    void release(lease_list::iterator which);
    link_ptr remove(lease_list::iterator which);
    link_ptr take(lease_list::iterator which);
    lease_list::iterator find_kept(const pool& of, session_key session);

    link_pool& owner_;
    runtime::worker& loop_;
    runtime::event_set nobody_;
    lease_list leases_;  // the newest at the back
    lease_list spare_;   // nodes to be used again
    std::vector<connection_list> lists_;
    std::unordered_map<const pool*, std::vector<lease_index>> by_pool_;  // and by budget
    std::array<std::atomic<std::size_t>, budget_count_max> counts_{};
    runtime::event_set linger_events_;
    runtime::deadline linger_end_{linger_events_, 1};
    runtime::task<> linger_task_;
};

}  // namespace pgtorii::core
