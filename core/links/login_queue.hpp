#pragma once

#include "core/links/link_opening.hpp"

#include <cstdint>
#include <functional>
#include <list>
#include <memory>
#include <mutex>

namespace pgtorii::core {

/// Lets one login of a pool, the leader, ask a server while the others wait. Has no I/O. Any
/// thread.
///
/// Invariants:
/// - If logins wait, there is exactly one leader.
/// - The queue admits no client: a released login consults the pool's cache, or asks a server.
/// - A rejection reaches only logins that arrived before their leader began.
class login_queue {
public:
    enum class state : std::uint8_t { leading, waiting, released };

    /// A login's place in the queue. If a leader is destroyed, the oldest waiter takes over.
    class entry {
    public:
        /// `wake` is called once when the wait ends, on any thread and under the queue's mutex.
        entry(std::shared_ptr<login_queue> queue, std::function<void()> wake);
        ~entry();
        entry(const entry&) = delete;
        entry& operator=(const entry&) = delete;

        state current() const;
        /// Returns the leader's failure if it applies to this login, or null.
        std::shared_ptr<const opening> rejection() const;

        /// Releases all waiters. Does nothing unless this is the leader.
        void finish();
        /// Passes a server's rejection to the waiters. Does nothing unless this is the leader.
        void reject(const opening& outcome);

    private:
        friend class login_queue;

        const std::shared_ptr<login_queue> queue_;
        const std::function<void()> wake_;
        state state_ = state::released;
        std::uint64_t round_ = 0;  // the queue's round_ when this entry arrived
        std::list<entry*>::iterator position_;
        std::shared_ptr<const opening> rejection_;
    };

    /// Records whether the last answer of a server was of use to other logins. If not, as with a
    /// login trigger or pass-through authentication, new logins do not wait.
    void set_shared(bool is_shared);

private:
    void wake_first(state next);
    void choose_leader();

    std::mutex mutex_;  // also guards the entries
    std::list<entry*> waiters_;
    std::uint64_t round_ = 0;  // counts the leaders that were chosen among waiters
    bool has_leader_ = false;
    bool is_shared_ = true;  // a server's answer to one login also serves the others
};

}  // namespace pgtorii::core
