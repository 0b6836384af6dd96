#pragma once

#include "core/base/session_key.hpp"
#include "core/links/link_pool.hpp"
#include "core/runtime/event_set.hpp"

#include <atomic>
#include <cstddef>
#include <functional>
#include <list>
#include <memory>
#include <string_view>
#include <unordered_map>
#include <vector>

namespace pgtorii::core {

/// The turns, with their links, that no session of a worker needs at the moment: where sessions
/// share links, the next transaction of the same pool on this worker takes one without a lock, a
/// system call or a look at the socket, since the links stay under watch. Whoever waits for a turn
/// on any worker has them released; so has the sweep, when nobody has wanted them for a while.
///
/// One worker's; only `count` is for others.
class idle_leases {
public:
    idle_leases(link_pool& owner, int worker, runtime::ready_list& ready);
    ~idle_leases();
    idle_leases(const idle_leases&) = delete;
    idle_leases& operator=(const idle_leases&) = delete;

    /// Keeps a turn of `of` and its links: at least one, each fit to be parked, watched here; the
    /// one to `node` was used last. Where somebody waits for a turn, it goes there instead.
    /// `kept_for`: a session that needs what is on these links. For a moment nobody else gets
    /// them, and after it only who would wait.
    void put(pool& of, link_list&& links, clock::time_point now, int node = -1,
             session_key kept_for = {});
    /// What a session would like to find on its links. To the node it has been used last: there a
    /// server's process is awake, or its memory still warm.
    struct wish {
        const session_settings::link_settings_ptr& settings;
        std::string_view application_name;
        const custom_names& known;
        int node = -1;
    };
    /// Gives one of this pool, with its turn, whose links are watched by nobody yet. Empty: there
    /// is none.
    link_list take(const pool& of, const wish& what);
    /// Whether links of this pool are idle here.
    bool has(const pool& of) const;

    /// The one that is kept for this session, likewise.
    link_list take_kept(const pool& of, session_key session);
    /// Likewise, the one that this session has used last, unless another has since.
    link_list take_last_of(const pool& of, session_key session);
    void list_kept(const pool& of, session_key session, std::vector<link_facts>& into);
    /// This session doesn't come back for it.
    void end_keeping(const pool& of, session_key session);

    /// Gives back the longest unused one. False: there is none.
    bool release_oldest(clock::time_point now);
    void release_for_waiters(clock::time_point now);
    /// Spares the reservations of applications that are known to need them.
    void release_unreserved();
    void release_all();
    /// Releases leases of a pool, the oldest first, until it has a parked link to `node`.
    void release_until_parked(const pool& of, int node);
    /// Those that nobody has wanted since `then`.
    void release_unused_since(clock::time_point then);
    /// Closes the links for which `is_wrong`, and gives back turns that are left without one.
    void drop_if(const std::function<bool(const server_link&)>& is_wrong);

    /// How many there are. Any thread; see link_pool::has_waiters.
    std::size_t count() const { return count_.load(std::memory_order_seq_cst); }

private:
    struct lease {
        pool* of = nullptr;  // alive as long as there are links
        link_list links;
        clock::time_point since;
        int node = -1;         // that was used last
        session_key kept_for;  // nobody: for whoever comes
    };
    using lease_list = std::list<lease>;

    void forget_unused();
    void release_if(const std::function<bool(const lease&)>& is_due);
    void release(lease_list::iterator which);
    link_list remove(lease_list::iterator which);
    link_list take(lease_list::iterator which);
    lease_list::iterator find_kept(const pool& of, session_key session);

    link_pool& owner_;
    const int worker_;
    runtime::event_set nobody_;
    lease_list leases_;  // the newest at the back
    lease_list spare_;   // nodes to be used again
    std::unordered_map<const pool*, std::vector<lease_list::iterator>> by_pool_;
    std::atomic<std::size_t> count_{0};
};

}  // namespace pgtorii::core
