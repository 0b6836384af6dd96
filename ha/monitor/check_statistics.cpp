#include "ha/monitor/check_statistics.hpp"

#include <algorithm>

namespace pgtorii::ha {

void check_counter::on_attempt(outcome result, clock::time_point begun, clock::time_point ended,
                               check_statistics::wall_time wall)
{
    const auto first = begun_.value_or(begun);
    if (result == outcome::retry) {
        begun_ = first;
        ++retry_count_;
        ++statistics_.retry_count;
        return;
    }
    const auto took = std::chrono::duration_cast<std::chrono::milliseconds>(ended - first);
    const bool is_first = statistics_.total_count == statistics_.skip_count;
    statistics_.duration_min = is_first ? took : std::min(statistics_.duration_min, took);
    statistics_.duration_max = std::max(statistics_.duration_max, took);
    statistics_.duration_sum += took;
    statistics_.retry_count_max =
        std::max(statistics_.retry_count_max, std::exchange(retry_count_, 0));
    begun_.reset();
    ++statistics_.total_count;
    statistics_.last = wall;
    const bool is_success = result == outcome::success;
    ++(is_success ? statistics_.success_count : statistics_.fail_count);
    (is_success ? statistics_.last_success : statistics_.last_failure) = wall;
}

void check_counter::on_skip(check_statistics::wall_time wall)
{
    begun_.reset();
    retry_count_ = 0;
    ++statistics_.total_count;
    ++statistics_.skip_count;
    statistics_.last_skip = wall;
    statistics_.last = wall;
}

}  // namespace pgtorii::ha
