#include "admin/server/promotion.hpp"

#include <fmt/format.h>

namespace pgtorii::admin {

namespace {

using ha::outcome;
using ha::refusal;

/// Returns Pgpool-II's error for an invalid promotion request.
outcome validate_promotion(const core::operations& proxy, std::optional<int> named)
{
    const int node = named.value_or(0);
    const auto view = proxy.cluster() ? proxy.cluster()->view() : nullptr;
    const auto& settings = *proxy.settings();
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

runtime::awaitable<core::promotion_result> promote_node(core::operations& proxy,
                                                        core::promotion_request request)
{
    if (auto refused = validate_promotion(proxy, request.node))
        co_return core::promotion_result{refused};
    auto result = co_await proxy.cluster()->promote(request);
    for (const auto& each : proxy.cluster()->failovers()) {
        if (!result.refused && each.new_primary == result.candidate)
            result.warning = each.was_forced ? each.detail : "";
    }
    co_return result;
}

}  // namespace pgtorii::admin
