#include "ha/watchdog/serve_alone.hpp"

#include <fmt/format.h>

namespace pgtorii::ha {

std::string why_cannot_serve_alone(int primary, const agreed_state& newest,
                                   const cluster_evidence& observed)
{
    if (newest.is_closed || newest.plan.what != agreed_plan::kind::none)
        return "A change of the primary was in progress when the quorum was lost.";
    const auto* const server = observed.find(primary);
    if (!server) return "No server can be used as the primary, and only a quorum can promote one.";
    if (newest.memory.primary >= 0 && newest.memory.primary != primary)
        return fmt::format("The watchdog last agreed on node {} as the primary.",
                           newest.memory.primary);
    for (const auto& each : observed.servers) {
        if (each.id() != primary && each.answers && each.facts.timeline > server->facts.timeline &&
            each.facts.system_identifier == server->facts.system_identifier)
            return fmt::format("Node {} is on a later timeline, so node {} may have been replaced.",
                               each.id(), primary);
    }
    return {};
}

}  // namespace pgtorii::ha
