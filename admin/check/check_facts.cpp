#include "admin/check/check_facts.hpp"

#include "core/login/user_directory.hpp"
#include "ha/recovery/recovery_plan.hpp"

#include <algorithm>
#include <utility>

namespace pgtorii::admin::check {

std::vector<login> logins_at(const configuration& of, const ha::node_config& node)
{
    const auto& values = of.values;
    std::vector<login> found;
    const auto add = [&](purpose what, ha::check_login as) {
        const bool is_known =
            std::ranges::any_of(found, [&](const login& each) { return each.as == as; });
        if (!is_known) found.push_back({what, std::move(as)});
    };
    add(purpose::role, node.login);
    if (node.health_period.count() > 0) add(purpose::health, node.health_login);
    if (recovers(values)) add(purpose::recovery, ha::login_of_recovery(values));
    const bool is_asked = values.auth_query_node < 0 || values.auth_query_node == node.id;
    if (!values.auth_query.empty() && is_asked)
        add(purpose::directory, core::login_of_directory(values));
    for (auto& each : found) each.as.application_name = application_name;
    return found;
}

bool recovers(const config::settings& values)
{
    return values.backend_clustering_mode == config::clustering_mode::streaming_replication &&
           (!values.recovery_user.empty() || !values.recovery_1st_stage_command.empty());
}

}  // namespace pgtorii::admin::check
