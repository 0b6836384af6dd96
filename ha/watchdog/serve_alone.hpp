#pragma once

#include "ha/consensus/agreed_state.hpp"
#include "ha/view/evidence.hpp"

#include <string>

namespace pgtorii::ha {

/// Returns why a node without a quorum must not write to `primary` even at an administrator's
/// request, or an empty string. `newest` is the last state that the node has stored.
std::string why_cannot_serve_alone(int primary, const agreed_state& newest,
                                   const cluster_evidence& observed);

}  // namespace pgtorii::ha
