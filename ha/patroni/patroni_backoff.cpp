#include "ha/patroni/patroni_backoff.hpp"

#include <algorithm>
#include <chrono>

namespace pgtorii::ha {

void patroni_backoff::on_timeout(const std::vector<std::string>& urls, clock::time_point now)
{
    delay_ =
        std::clamp<clock::duration>(2 * delay_, std::chrono::seconds{2}, std::chrono::minutes{1});
    until_ = now + delay_;
    store_times_.clear();
    for (const auto& each : urls) store_times_[each] = std::nullopt;
}

void patroni_backoff::on_status(const std::string& url, std::optional<std::uint64_t> store_time,
                                clock::time_point now)
{
    const auto found = store_times_.find(url);
    if (found == store_times_.end()) return;
    if (!found->second) found->second = store_time;
    if (now >= until_ && (!store_time || store_time != found->second)) store_times_.erase(found);
}

}  // namespace pgtorii::ha
