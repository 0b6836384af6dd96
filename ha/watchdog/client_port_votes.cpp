#include "ha/watchdog/client_port_votes.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace pgtorii::ha {

std::optional<bool> client_port_votes::result_for(int peer_id) const
{
    const auto found = failures_.find(peer_id);
    if (found == failures_.end()) return std::nullopt;
    if (found->second == 0) return true;
    return found->second >= failure_count_max_ ? std::optional{false} : std::nullopt;
}

void client_port_votes::on_peer_result(int from, std::string cause, clock::time_point now)
{
    peer_results_[from] = {std::move(cause), now};
}

std::string client_port_votes::ineligible_reason(clock::time_point now) const
{
    const auto answers = [](const auto& each) { return each.second == 0; };
    if (std::ranges::none_of(failures_, answers)) return {};
    std::string found;
    for (const auto& [peer_id, reported] : peer_results_) {
        if (now - reported.at >= result_lifetime_) continue;
        if (reported.cause.empty()) return {};
        if (found.empty())
            found = fmt::format("its client port does not respond to watchdog node {}: {}", peer_id,
                                reported.cause);
    }
    return found;
}

}  // namespace pgtorii::ha
