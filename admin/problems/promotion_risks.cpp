#include "admin/problems/promotion_risks.hpp"

#include "admin/problems/server_problems.hpp"
#include "admin/problems/wording.hpp"
#include "ha/orders/slot_order.hpp"
#include "ha/view/cluster_view.hpp"
#include "ha/view/number_text.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cstddef>
#include <optional>
#include <utility>

namespace pgtorii::admin::problems {
namespace {

using server = ha::server_evidence;

std::optional<promotion_risk> find_missing_senders(const site_facts& site, const server& candidate)
{
    constexpr std::size_t wal_senders_index = 2;  // in ha::server_facts::hot_standby_settings
    const auto needed =
        std::ranges::count(site.conf.cluster.nodes, true, &ha::node_config::is_configured) - 1;
    const int limit = candidate.facts.hot_standby_settings[wal_senders_index];
    if (limit >= needed) return std::nullopt;
    return candidate_risk(
        candidate, "it will lack WAL senders",
        fmt::format("max_wal_senders = {}, but the other servers need {}", limit, needed),
        "Raise max_wal_senders on all servers, and restart them, the standbys first.");
}

std::optional<promotion_risk> find_missing_slots(const site_facts& site, const server& candidate)
{
    const auto& survey = site.survey_of(candidate);
    if (!survey.is_known) return std::nullopt;
    const auto& slots = candidate.facts.slots;
    const auto slot_of = [&site](const server& each) {
        return site.survey_of(each).setting("primary_slot_name");
    };
    const auto exists = [&slots](std::string_view name) {
        return std::ranges::count(slots, name, &ha::replication_slot::name) > 0;
    };
    const auto missing_count = std::ranges::count_if(site.responding(), [&](const server* each) {
        if (each == &candidate || exists(slot_of(*each))) return false;
        // A former primary gets a replication slot if the new primary used one as a standby.
        return each == site.primary()
                   ? !slot_of(candidate).empty() && !exists(ha::default_slot_name(each->id()))
                   : !slot_of(*each).empty();
    });
    constexpr int default_limit = 10;
    const auto free_count =
        ha::number_from<int>(survey.setting("max_replication_slots"), 10).value_or(default_limit) -
        std::ssize(slots);
    if (free_count >= missing_count) return std::nullopt;
    return candidate_risk(
        candidate, "it will lack replication slots",
        fmt::format("the other servers need {} more, but max_replication_slots leaves {}",
                    missing_count, free_count),
        "Drop unused slots on this node, or raise max_replication_slots and restart it.");
}

}  // namespace

promotion_risk follower_risk(const server& candidate, const server& follower, std::string cause,
                             std::string_view hint)
{
    const bool is_primary = follower.is_writable();
    const auto* const effect = is_primary ? "cannot become its standby" : "will not follow";
    return {
        fmt::format("node {} {}", follower.id(), effect),
        {.node = follower.id(),
         .subject = fmt::format("follow node {}", candidate.id()),
         .message = fmt::format("after a failover to {}, this {} {}", place_of(candidate.config),
                                is_primary ? "server" : "standby", effect),
         .detail = std::move(cause),
         .hint = std::string{hint}}};
}

promotion_risk candidate_risk(const server& candidate, std::string effect, std::string cause,
                              std::string_view hint)
{
    problem finding{.node = candidate.id(),
                    .subject = effect,
                    .message = "after a failover to this node, " + effect,
                    .detail = std::move(cause),
                    .hint = std::string{hint}};
    return {std::move(effect), std::move(finding)};
}

std::vector<promotion_risk> risks_of(const site_facts& site, const server& candidate)
{
    const auto& primary = *site.primary();
    const auto& own = candidate.facts;
    std::vector<promotion_risk> risks;
    if (auto lower = lower_settings(own, primary.facts, primary.id()); !lower.empty())
        risks.push_back(candidate_risk(candidate, "it can shut down", std::move(lower),
                                       "Raise the setting on this node, and restart it."));
    if (own.is_read_only && own.fenced_timeline == 0 && !primary.facts.is_read_only)
        risks.push_back(
            candidate_risk(candidate, "writes will fail", "default_transaction_read_only is on",
                           "Turn it off on this node. A standby is read-only without it."));
    for (const auto* each : site.responding()) {
        if (each->facts.system_identifier != own.system_identifier) continue;
        if (auto lower = lower_settings(each->facts, own, candidate.id()); !lower.empty())
            risks.push_back(
                follower_risk(candidate, *each, std::move(lower),
                              "Use the same value on all servers. A change needs a restart."));
    }
    for (auto& each :
         {find_missing_senders(site, candidate), find_missing_slots(site, candidate)}) {
        if (each) risks.push_back(*each);
    }
    const auto& values = site.conf.values;
    if (!values.auth_query.empty() && values.auth_query_node == primary.id())
        risks.push_back(candidate_risk(candidate, "users cannot be looked up",
                                       "auth_query_node names the present primary",
                                       "Set auth_query_node = -1."));
    return risks;
}

std::vector<problem> find_promotion_risks(const site_facts& site)
{
    std::vector<problem> found;
    for (const auto* each : site.candidates()) {
        const auto& primary = *site.primary();
        if (each->config.disallow_failover || primary.config.disallow_failover ||
            each->facts.system_identifier != primary.facts.system_identifier)
            continue;
        for (auto& risk : risks_of(site, *each)) found.push_back(std::move(risk.finding));
    }
    for (auto& each : found) each.grace = ha::outage::grace;
    return found;
}

}  // namespace pgtorii::admin::problems
