#include "ha/watchdog/write_permission.hpp"

namespace pgtorii::ha {
namespace {

outage watchdog_outage(const write_permission& allowed)
{
    if (!allowed.no_quorum_since)
        return {.detail = "The watchdog is electing a leader or changing the primary.",
                .hint = "See SHOW POOL_WATCHDOG and SHOW POOL_FAILOVERS."};
    return {
        .detail =
            "This watchdog node has no quorum, so the other nodes may have replaced the primary.",
        .hint = "Start the other watchdog nodes; SHOW POOL_WATCHDOG lists them. If you are sure "
                "that they are stopped, run pcp_serve_alone.",
        .stalled_since = allowed.no_quorum_since,
        .needs_administrator = true};
}

}  // namespace

cluster_view_ptr restricted_view(const cluster_view_ptr& observed, const write_permission& allowed,
                                 std::uint64_t epoch)
{
    using enum write_permission::kind;
    auto built = std::make_shared<cluster_view>(*observed);
    built->epoch = epoch;
    for (auto& node : built->nodes) {
        const auto id = static_cast<std::size_t>(node.id);
        const bool is_unreachable =
            id < allowed.unreachable_servers.size() && allowed.unreachable_servers[id];
        if (!is_unreachable || node.id == observed->primary || !node.is_valid()) continue;
        node.status = node_status::down;
        node.why_down = down_reason::unreachable;
    }
    const int primary = observed->primary >= 0 ? observed->primary : observed->leaving;
    if (primary < 0 && allowed.no_quorum_since)
        built->outage.detail += " There is no failover while the watchdog has no quorum.";
    if (primary < 0) return built;
    const bool is_other = allowed.primary >= 0 && allowed.primary != primary;
    if (allowed.level == open && !is_other) return built;
    if (observed->primary >= 0 || allowed.no_quorum_since) built->outage = watchdog_outage(allowed);
    built->primary = -1;
    built->leaving = primary;
    if (allowed.level != closed) return built;
    built->leaving = -1;
    auto& node = built->nodes[static_cast<std::size_t>(primary)];
    if (node.is_valid()) node.status = node_status::quarantine;
    node.role = node_role::standby;
    return built;
}

}  // namespace pgtorii::ha
