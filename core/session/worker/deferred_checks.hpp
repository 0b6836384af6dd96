#pragma once

#include "core/runtime/loop/deadlines.hpp"
#include "core/runtime/loop/event_set.hpp"
#include "core/runtime/loop/worker.hpp"

#include <boost/intrusive/list.hpp>

#include <atomic>
#include <cstddef>
#include <cstdint>

namespace pgtorii::core {

class deferred_checks;

/// Limits a session to one state check a second (defer_state_check). Each check starts that second,
/// and a check that falls due within it may be deferred until its end. So a session that seldom
/// runs unknown code defers nothing. Only the session's worker may use it.
class check_deferral : public boost::intrusive::list_base_hook<> {
public:
    /// The session gets event_deferred in `events` whenever a deferred check may have to run.
    check_deferral(deferred_checks& list, runtime::event_set& events);
    ~check_deferral() { end(); }
    check_deferral(const check_deferral&) = delete;
    check_deferral& operator=(const check_deferral&) = delete;

    /// Returns true from defer() until the check has run, or is no longer needed.
    bool is_pending() const { return is_linked(); }
    /// Returns true while a check may be deferred.
    bool has_time() const { return limit_.is_armed(); }
    /// Returns true if the session's connections must return to the shared pool after the check.
    bool is_recalled() const { return is_recalled_; }

    /// Defers the check that is due after a transaction.
    void defer();
    /// Makes a deferred check run after the current transaction, and the next few at once.
    void abandon();
    /// Ends the deferral, if any.
    void end();
    /// Ends the deferral after a check, and starts the next second.
    void note_check(runtime::worker& loop);

private:
    friend class deferred_checks;

    deferred_checks& list_;
    runtime::event_set& events_;
    runtime::deadline limit_;
    std::uint8_t prompt_count_ = 0;  // the next checks that are not deferred
    bool has_spared_check_ = false;  // the deferred check covers several transactions
    bool is_recalled_ = false;
};

/// Lists the sessions of one worker that have deferred a state check, and so hold connections that
/// would otherwise be idle. Only that worker may use it, except for is_empty().
class deferred_checks {
public:
    /// A session looks for waiting clients after it is listed, and a client calls this after it has
    /// queued, so one of them sees the other.
    bool is_empty() const { return count_ == 0; }
    /// Makes the sessions look for clients that wait for their pool slots.
    void wake();
    /// Makes the sessions run their checks, and return their connections to the shared pool.
    void recall();

private:
    friend class check_deferral;

    boost::intrusive::list<check_deferral> pending_;
    std::atomic<std::size_t> count_{0};
};

}  // namespace pgtorii::core
