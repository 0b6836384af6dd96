#pragma once

#include "core/base/clock.hpp"
#include "routing/catalog/effect_check.hpp"

#include <algorithm>
#include <chrono>
#include <optional>
#include <string_view>

namespace pgtorii::core {

/// The last reading of one server connection's write statistics for the system catalogs. After code
/// with unknown effects has run, an increase is taken to mean that the code has run DDL.
class catalog_counters {
public:
    /// Parses the result of queries/effect_check.sql, which becomes the baseline. Returns nullopt
    /// if it is malformed.
    std::optional<routing::effect_check> take(std::string_view value, clock::time_point now)
    {
        auto result = routing::effect_check::read(value, baseline_);
        if (!result) return result;
        baseline_ = result->baseline;
        loses_reported_rows_ = !result->has_shared_counters;
        if (loses_reported_rows_) {
            // A backend's statistics reports are at least 500 ms apart. The margin is for the next
            // request's duration.
            if (result->has_reported) next_report_at_ = read_at_ + std::chrono::milliseconds{400};
            expires_at_ = std::max(now, next_report_at_);
        } else {
            // Pending counters are reported once a second, and then mix with those of other
            // backends.
            expires_at_ = now + std::chrono::seconds{1};
        }
        read_at_ = now;
        return result;
    }
    /// Records DDL, TRUNCATE or a temporary table, which pgtorii has accounted for by its text.
    void note_known_write(clock::time_point now) { expires_at_ = now; }
    /// Returns true if the counters should be read before unknown code runs, so that earlier writes
    /// are not attributed to it. This expires, so that ordinary requests are not examined for such
    /// code forever.
    bool wants_baseline(clock::time_point now) const
    {
        return now >= expires_at_ && now - expires_at_ < std::chrono::seconds{10};
    }
    /// Returns true before PostgreSQL 15, where a statistics report between the baseline and the
    /// check hides what the code has written, so that DDL must be assumed.
    bool loses_reported_rows() const { return loses_reported_rows_; }

private:
    routing::counter_baseline baseline_;
    clock::time_point expires_at_ = clock::time_point::max();
    clock::time_point read_at_;
    clock::time_point next_report_at_;
    bool loses_reported_rows_ = false;
};

}  // namespace pgtorii::core
