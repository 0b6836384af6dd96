#pragma once

#include "ha/view/cluster_view.hpp"

#include <fmt/format.h>

#include <optional>
#include <string>

namespace pgtorii::ha {

/// The error of an administrative command, in Pgpool-II's wording because scripts search for it. A
/// message begins with a lower-case letter, since the pcp_* programs truncate others.
struct refusal {
    std::string message;
    std::string detail = {};  ///< Optional.
    bool is_fatal = false;    ///< PCP closes the connection afterwards, as Pgpool-II does.
};

/// The outcome of a command: nullopt when it was carried out.
using outcome = std::optional<refusal>;

inline refusal not_attachable(int node, node_status status, std::string detail = {})
{
    return {.message = fmt::format("invalid failback request, node id : {} status: [{}] not valid "
                                   "for failback",
                                   node, static_cast<int>(status)),
            .detail = std::move(detail)};
}

inline refusal not_promotable(std::string detail)
{
    return {.message = "could not process promote request", .detail = std::move(detail)};
}

inline refusal already_primary(int node)
{
    return {.message = "invalid promote request",
            .detail = fmt::format(
                "specified node is already primary node, can't promote node id {}", node),
            .is_fatal = true};
}

}  // namespace pgtorii::ha
