#include "core/peers/cancel_budget.hpp"

#include "config/auth/ip_address.hpp"

#include <algorithm>

namespace pgtorii::core {

namespace {

std::string bucket_name_of(std::string_view host)
{
    const auto address = config::ip_address::parse(host);
    if (!address) return {};
    const auto bytes = address->bytes().first(address->is_ipv4() ? 4 : 8);
    return {bytes.begin(), bytes.end()};
}

}  // namespace

bool cancel_budget::take(std::string_view host, clock::time_point now)
{
    if (now >= next_sweep_) {
        std::erase_if(by_address_, [now](const auto& each) { return each.second <= now; });
        next_sweep_ = now + std::chrono::seconds{1};
    }
    total_ = std::max(total_, now);
    const auto used = (total_ - now) / total_interval;
    if (used >= total_burst) return false;
    auto& own = by_address_[bucket_name_of(host)];
    own = std::max(own, now);
    if ((own - now) / address_interval >= (used < total_burst / 2 ? address_burst : reserved_burst))
        return false;
    own += address_interval;
    total_ += total_interval;
    return true;
}

void cancel_budget::refund(std::string_view host)
{
    total_ -= total_interval;
    const auto own = by_address_.find(bucket_name_of(host));
    if (own != by_address_.end()) own->second -= address_interval;
}

}  // namespace pgtorii::core
