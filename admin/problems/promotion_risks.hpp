#pragma once

#include "admin/problems/problem.hpp"
#include "admin/problems/site_facts.hpp"

#include <string>
#include <string_view>
#include <vector>

/// Rules about what will not work after a failover to a certain standby, the candidate.
namespace pgtorii::admin::problems {

struct promotion_risk {
    std::string effect;  ///< A few words, for the verdict of `pgtorii check`.
    problem finding;
};

/// Returns the risk that `follower` does not stream from the promoted candidate.
promotion_risk follower_risk(const ha::server_evidence& candidate,
                             const ha::server_evidence& follower, std::string cause,
                             std::string_view hint);
/// Returns a risk on the candidate itself.
promotion_risk candidate_risk(const ha::server_evidence& candidate, std::string effect,
                              std::string cause, std::string_view hint);

/// Requires a primary.
std::vector<promotion_risk> risks_of(const site_facts& site, const ha::server_evidence& candidate);

/// Returns the findings of risks_of() for all candidates.
std::vector<problem> find_promotion_risks(const site_facts& site);

}  // namespace pgtorii::admin::problems
