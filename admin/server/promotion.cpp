#include "admin/server/promotion.hpp"

#include <fmt/format.h>

namespace pgtorii::admin {

namespace {

using ha::outcome;
using ha::refusal;

/// What can't be done at all is told as Pgpool-II does.
outcome refuse_promotion(const core::operations& gate, int node)
{
    const auto view = gate.cluster() ? gate.cluster()->view() : nullptr;
    const auto& settings = *gate.settings();
    if (node < 0 || !view || static_cast<std::size_t>(node) >= view->nodes.size()) {
        return refusal{.message = "could not process promote request",
                       .detail = fmt::format("node id {} is not valid", node)};
    }
    if (settings.backend_clustering_mode != config::clustering_mode::streaming_replication) {
        return refusal{.message = "invalid pgpool mode for process promote request",
                       .detail = fmt::format(
                           "not in streaming replication mode, can't promote node id {}", node),
                       .is_fatal = true};
    }
    if (node == view->primary) return ha::already_primary(node);
    return std::nullopt;
}

}  // namespace

runtime::awaitable<promotion_result> promote_node(core::operations& gate, int node, bool is_patient)
{
    constexpr std::chrono::milliseconds until_left{10'000};
    if (auto refused = refuse_promotion(gate, node)) co_return promotion_result{refused};
    const std::chrono::milliseconds limit =
        is_patient ? gate.settings()->recovery_timeout : until_left;
    promotion_result result;
    result.refused = co_await gate.cluster()->promote(node, limit);
    for (const auto& each : gate.cluster()->failovers()) {
        if (!result.refused && each.new_primary == node)
            result.warning = each.was_forced ? each.detail : "";
    }
    co_return result;
}

}  // namespace pgtorii::admin
