#include "core/session/worker/deferred_checks.hpp"

#include "core/base/time_limits.hpp"
#include "core/session/worker/hosted_session.hpp"

namespace pgtorii::core {

check_deferral::check_deferral(deferred_checks& list, runtime::event_set& events)
    : list_(list),
      events_(events),
      limit_(events, event_deferred)
{
}

void check_deferral::defer()
{
    has_spared_check_ = is_pending();
    if (is_pending()) return;
    list_.pending_.push_back(*this);
    ++list_.count_;
}

void check_deferral::abandon()
{
    limit_.disarm();
    has_spared_check_ = false;
}

void check_deferral::end()
{
    if (!is_pending()) return;
    list_.pending_.erase(list_.pending_.iterator_to(*this));
    --list_.count_;
    is_recalled_ = false;
    // A deferred check costs more than one that shares the round trip of the check for DDL.
    constexpr std::uint8_t prompt_count_max = 8;
    if (!has_spared_check_) prompt_count_ = prompt_count_max;
}

void check_deferral::note_check(runtime::worker& loop)
{
    end();
    if (prompt_count_ == 0) return loop.arm(limit_, fixed_limits.state_check);
    --prompt_count_;
    limit_.disarm();
}

void deferred_checks::wake()
{
    for (auto& each : pending_) each.events_.raise(event_deferred);
}

void deferred_checks::recall()
{
    for (auto& each : pending_) {
        each.limit_.disarm();
        each.is_recalled_ = true;
    }
    wake();
}

}  // namespace pgtorii::core
