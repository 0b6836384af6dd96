#include "core/cluster/stopping_primary.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>

namespace pgtorii::core {

void stopping_primary::on_view(const ha::cluster_view& before, const ha::cluster_view& next,
                               clock::time_point now)
{
    const auto id = static_cast<std::size_t>(next.primary);
    if (before.primary != next.primary || !next.is_valid(next.primary) ||
        !next.nodes[id].rejects_logins || next.nodes[id].is_failing ||
        next.nodes[id].generation != before.nodes[id].generation) {
        node_ = -1;
    } else if (node_ != next.primary) {
        node_ = next.primary;
        since_ = now;
        is_held_up_ = false;
        // A server that was silent meanwhile is starting, and its old connections are dead.
        is_spared_ =
            before.is_valid(node_) && !before.nodes[id].is_doubtful && !before.nodes[id].is_closed;
    }
}

void stopping_primary::on_sessions(std::span<const session_facts> sessions, clock::time_point now)
{
    // Short transactions that began during the shutdown do not count, or it might never end.
    constexpr clock::duration long_hold = std::chrono::seconds{5};
    const auto hold_time_min = std::min(now - since_, long_hold);
    is_spared_ = is_spared_ && std::ranges::any_of(sessions, [&](const session_facts& each) {
                     return each.hold_time >= hold_time_min &&
                            std::ranges::count(each.links, node_, &link_facts::node) > 0;
                 });
    is_held_up_ = is_spared_;
}

}  // namespace pgtorii::core
