#include "ha/monitor/check_statistics.hpp"

#include <algorithm>

namespace pgtorii::ha {

void check_tally::on_attempt(outcome how, clock::time_point begun, clock::time_point ended,
                             check_statistics::wall_time wall)
{
    const auto first = begun_.value_or(begun);
    if (how == outcome::retry) {
        begun_ = first;
        ++retry_count_;
        ++figures_.retry_count;
        return;
    }
    const auto took = std::chrono::duration_cast<std::chrono::milliseconds>(ended - first);
    const bool is_first = figures_.total_count == figures_.skip_count;
    figures_.duration_min = is_first ? took : std::min(figures_.duration_min, took);
    figures_.duration_max = std::max(figures_.duration_max, took);
    figures_.duration_sum += took;
    figures_.retry_count_max = std::max(figures_.retry_count_max, std::exchange(retry_count_, 0));
    begun_.reset();
    ++figures_.total_count;
    figures_.last = wall;
    const bool is_success = how == outcome::success;
    ++(is_success ? figures_.success_count : figures_.fail_count);
    (is_success ? figures_.last_success : figures_.last_failure) = wall;
}

void check_tally::on_skip(check_statistics::wall_time wall)
{
    begun_.reset();
    retry_count_ = 0;
    ++figures_.total_count;
    ++figures_.skip_count;
    figures_.last_skip = wall;
    figures_.last = wall;
}

}  // namespace pgtorii::ha
