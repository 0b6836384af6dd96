#include "admin/check/check_facts.hpp"

#include "core/login/user_directory.hpp"
#include "ha/recovery/recovery_plan.hpp"

#include <algorithm>
#include <utility>

namespace pgtorii::admin::check {

std::vector<login> logins_at(const configuration& conf, const ha::node_config& node)
{
    const auto& values = conf.values;
    std::vector<login> found;
    const auto add = [&](purpose what, ha::check_login as) {
        const bool is_known =
            std::ranges::any_of(found, [&](const login& each) { return each.as == as; });
        if (!is_known) found.push_back({what, std::move(as)});
    };
    add(purpose::role, node.login);
    if (node.health_period.count() > 0) add(purpose::health, node.health_login);
    if (uses_online_recovery(values)) add(purpose::recovery, ha::login_of_recovery(values));
    const bool runs_auth_query = values.auth_query_node < 0 || values.auth_query_node == node.id;
    if (!values.auth_query.empty() && runs_auth_query)
        add(purpose::directory, core::login_of_directory(values));
    for (auto& each : found) each.as.application_name = application_name;
    return found;
}

ha::cluster_evidence evidence_of(const configuration& conf, const cluster_facts& facts,
                                 clock::time_point when)
{
    ha::cluster_evidence evidence;
    evidence.started = when;
    for (const auto& node : conf.cluster.nodes) evidence.servers.push_back({.config = node});
    for (const auto& each : facts.servers) {
        auto& server = evidence.servers.at(static_cast<std::size_t>(each.node));
        const auto verdict = each.role_check.observed.verdict;
        server.facts = each.role_check.observed.facts;
        if (each.rights) {
            server.facts.is_superuser = each.rights->is_superuser;
            server.facts.sees_statistics = each.rights->sees_statistics;
        }
        server.answers = server.has_facts = verdict == ha::verdict::answered;
        server.is_absent = server.is_lost = server.has_failed = verdict == ha::verdict::absent;
        server.probed_at = when;
        if (!server.answers) continue;
        // Treat all probes as simultaneous, so that no server seems to have become writable before
        // another.
        server.progress.answered_at = when;
        server.progress.answer_ended = server.progress.writable_since = when + clock::duration{1};
    }
    return evidence;
}

problems::server_surveys surveys_of(const cluster_facts& facts)
{
    problems::server_surveys surveys;
    for (const auto& each : facts.servers) surveys[each.node] = each.survey;
    return surveys;
}

bool uses_online_recovery(const config::settings& values)
{
    return values.backend_clustering_mode == config::clustering_mode::streaming_replication &&
           (!values.recovery_user.empty() || !values.recovery_1st_stage_command.empty());
}

}  // namespace pgtorii::admin::check
