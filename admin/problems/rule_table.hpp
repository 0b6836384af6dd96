#pragma once

#include "admin/problems/problem.hpp"
#include "admin/problems/site_facts.hpp"

#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

/// The rules about the servers' configurations and about a future failover. `pgtorii check`,
/// `status`, the status page and the metrics all get their findings from this table.
namespace pgtorii::admin::problems {

/// How the running process lists a finding. `pgtorii check` reports each with its own severity.
enum class listing : std::uint8_t { problem, notice };

struct rule {
    std::string_view code;
    listing listed_as;
    /// With such a finding, `pgtorii check` calls no affected standby ready for promotion.
    bool is_failover_risk;
    std::vector<problem> (*find)(const site_facts&);

    /// Returns the findings with the rule's code.
    std::vector<problem> apply(const site_facts& site) const;
};

std::span<const rule> rule_table();

/// Applies the rules that the running process lists in this way.
std::vector<problem> apply_rules(const site_facts& site, listing wanted);

}  // namespace pgtorii::admin::problems
