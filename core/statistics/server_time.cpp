#include "core/statistics/server_time.hpp"

#include <algorithm>
#include <numeric>
#include <utility>

namespace pgtorii::core {

server_time& server_time::operator-=(const server_time& earlier)
{
    for (std::size_t i = 0; i < times_.size(); ++i) times_[i] -= earlier.times_[i];
    return *this;
}

clock::duration server_time::total() const
{
    return std::accumulate(times_.begin(), times_.end(), -of(time_account::no_server));
}

std::optional<double> server_time::share_of(clock::duration part) const
{
    const auto whole = total();
    if (whole.count() <= 0) return std::nullopt;
    return static_cast<double>(part.count()) / static_cast<double>(whole.count());
}

std::vector<server_time::primary_reads> server_time::reads_on_primary() const
{
    std::vector<primary_reads> found;
    for (std::size_t i = 0; i < static_cast<std::size_t>(time_account::standby); ++i) {
        if (times_[i].count() > 0) found.push_back({static_cast<routing::reason>(i), times_[i]});
    }
    std::ranges::sort(found, {}, [](const auto& each) { return std::pair{-each.time, each.why}; });
    return found;
}

void server_time_counters::add_to(server_time& sum) const
{
    for (std::size_t i = 0; i < ticks_.size(); ++i) {
        sum.add(static_cast<time_account>(i),
                clock::duration{static_cast<clock::rep>(ticks_[i].get())});
    }
}

}  // namespace pgtorii::core
