#pragma once

#include "core/base/clock.hpp"

#include <algorithm>
#include <chrono>
#include <optional>
#include <utility>

namespace pgtorii::ha {

/// When one server is looked at: first at once, then a pause after each look, and soon after a
/// session has reported trouble. Reports are bounded: however many come, looks that they ask for
/// begin at least `report_interval` after the begin of the look before.
class check_schedule {
public:
    static constexpr clock::duration report_interval = std::chrono::milliseconds(100);
    static constexpr clock::duration planned_pause_min = std::chrono::seconds(1);

    /// When the next look is due; `pause` as cluster_state tells it now. time_point::max(): not
    /// until a report. Not while a look is under way.
    clock::time_point due(std::optional<clock::duration> pause) const
    {
        if (!was_begun_) return clock::time_point::min();
        auto by_pause = pause ? ended_ + *pause : clock::time_point::max();
        by_pause = std::min(by_pause, planned_);
        if (wanted_ > begun_) by_pause = std::min(by_pause, wanted_);
        return is_reported_ ? std::min(begun_ + report_interval, by_pause) : by_pause;
    }

    /// Returns true if only the end of the pause, or a planned probe, makes the next one due.
    bool is_routine() const { return !is_reported_ && wanted_ <= begun_; }

    /// A session has seen trouble. One that comes during a look asks for another one: that look may
    /// have begun before.
    void on_report() { is_reported_ = true; }

    /// Asks for a probe that begins at `from` or later, unless one has. The earliest request
    /// counts.
    void want(clock::time_point from)
    {
        if (from > begun_) wanted_ = wanted_ > begun_ ? std::min(wanted_, from) : from;
    }

    /// Like want(), but a probe that is requested in advance, and long after the last one, is only
    /// planned: it counts as routine, and any probe settles the request.
    void request(clock::time_point from, clock::time_point now)
    {
        if (from == planned_) return;
        if (from > now && from >= begun_ + planned_pause_min)
            planned_ = std::min(planned_, from);
        else
            want(from);
    }
    bool has_planned_probe() const { return planned_ != clock::time_point::max(); }

    /// A look begins. Whether a report asked for it.
    bool begin(clock::time_point now)
    {
        begun_ = now;
        was_begun_ = true;
        return std::exchange(is_reported_, false);
    }
    void end(clock::time_point now)
    {
        ended_ = now;
        planned_ = clock::time_point::max();
    }

private:
    clock::time_point begun_{};
    clock::time_point ended_{};
    clock::time_point wanted_{};
    clock::time_point planned_ = clock::time_point::max();
    bool was_begun_ = false;
    bool is_reported_ = false;
};

/// Moves a routine replication check to the last health check before it, whose login it can then
/// use. It waits only for one that is due at about the same time, so that lag is not noticed later.
class login_sharing {
public:
    /// How long a health check may take before the other checks log in by themselves.
    static constexpr clock::duration patience = std::chrono::milliseconds(500);

    login_sharing(clock::duration health_period, clock::duration replication_period)
        : margin_(std::min(health_period - drift_max, replication_period))
    {
    }

    /// Returns true if a replication check that is `due` uses a login that has succeeded `now`.
    bool uses_login(clock::time_point due, clock::time_point now) const
    {
        return due < now + margin_;
    }

    /// Returns when it stops waiting for the health check that is due at `health_check`.
    clock::time_point own_login_at(clock::time_point due, clock::time_point health_check) const
    {
        return health_check <= due + patience ? std::max(due, health_check + patience) : due;
    }

private:
    /// Each health check delays the next by the time of its login. One that is late by no more than
    /// this counts as on time; otherwise a period of two health checks would shrink to one.
    static constexpr clock::duration drift_max = patience / 2;

    clock::duration margin_;
};

}  // namespace pgtorii::ha
