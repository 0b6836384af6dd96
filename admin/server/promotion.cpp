#include "admin/server/promotion.hpp"

#include <fmt/format.h>

namespace pgtorii::admin {

namespace {

using ha::outcome;
using ha::refusal;

/// Returns Pgpool-II's error for an invalid promotion request.
outcome refuse_promotion(const core::operations& gate, std::optional<int> named)
{
    const int node = named.value_or(0);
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
    if (named == view->primary) return ha::already_primary(node);
    return std::nullopt;
}

}  // namespace

runtime::awaitable<core::promotion_result> promote_node(core::operations& gate,
                                                        core::promotion_request request)
{
    if (auto refused = refuse_promotion(gate, request.node))
        co_return core::promotion_result{refused};
    auto result = co_await gate.cluster()->promote(request);
    for (const auto& each : gate.cluster()->failovers()) {
        if (!result.refused && each.new_primary == result.candidate)
            result.warning = each.was_forced ? each.detail : "";
    }
    co_return result;
}

}  // namespace pgtorii::admin
