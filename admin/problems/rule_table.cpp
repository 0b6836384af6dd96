#include "admin/problems/rule_table.hpp"

#include "admin/problems/failover_problems.hpp"
#include "admin/problems/promotion_notices.hpp"
#include "admin/problems/promotion_risks.hpp"
#include "admin/problems/slot_rules.hpp"
#include "admin/problems/synchronous_rules.hpp"

#include <array>

namespace pgtorii::admin::problems {
namespace {

constexpr auto as_problem = listing::problem;
constexpr auto as_notice = listing::notice;

// clang-format off
constexpr auto all_rules = std::to_array<rule>({
    {"server_configuration_invalid", as_problem, true,  find_unreloadable_servers},
    {"standby_cannot_be_sealed",     as_problem, false, find_unsealable_standbys},
    {"wrong_standby_name",           as_problem, true,  find_wrong_standby_names},
    {"alter_system_unavailable",     as_notice,  false, find_missing_alter_system},
    {"synchronous_mode_hindered",    as_notice,  true,  find_synchronous_mode_obstacles},
    {"commits_can_wait",             as_notice,  true,  find_waiting_commits},
    {"commits_unprotected",          as_notice,  true,  find_unprotected_commits},
    {"failover_slots_at_risk",       as_notice,  true,  find_failover_slot_risks},
    {"promotion_at_risk",            as_notice,  false, find_promotion_risks},
    {"failover_unguarded",           as_notice,  false, find_unguarded_failover},
    {"archiving_differs",            as_notice,  false, compare_archiving},
    {"hba_differs",                  as_notice,  false, compare_login_rules},
    {"parameters_differ",            as_notice,  false, compare_parameters},
    {"rewind_impossible",            as_notice,  false, find_rewind_obstacles},
    {"standby_cannot_follow",        as_notice,  false, find_fixed_timelines},
    {"slot_copies_unbounded",        as_notice,  false, find_unbounded_copies},
    {"server_certificate_expiring",  as_notice,  false, find_expiring_server_certificates},
});
// clang-format on

}  // namespace

std::vector<problem> rule::apply(const site_facts& site) const
{
    auto found = find(site);
    for (auto& each : found) each.code = code;
    return found;
}

std::span<const rule> rule_table()
{
    return all_rules;
}

std::vector<problem> apply_rules(const site_facts& site, listing wanted)
{
    std::vector<problem> found;
    for (const auto& each : all_rules) {
        if (each.listed_as == wanted) append(found, each.apply(site));
    }
    return found;
}

}  // namespace pgtorii::admin::problems
