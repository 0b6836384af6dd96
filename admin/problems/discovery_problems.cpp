#include "admin/problems/discovery_problems.hpp"

#include "admin/problems/wording.hpp"

#include <fmt/format.h>

namespace pgtorii::admin::problems {

std::optional<problem> find_failed_discovery(const configuration& conf, const std::string& failure)
{
    using enum config::discovery_source;
    if (failure.empty()) return std::nullopt;
    const auto source = conf.values.backend_discovery;
    return problem{.code = "discovery_failed",
                   .level = conf.values.backends.empty() ? severity::error : severity::warning,
                   .message = "could not discover the standbys",
                   .detail = shortened(failure),
                   .hint = fmt::format("Check {}. Nodes that were discovered before stay in use.",
                                       source == dns     ? "backend_discovery_hostname"
                                       : source == query ? "backend_discovery_query"
                                                         : "patroni_urls"),
                   .grace = conf.values.backend_discovery_period * 3 / 2};
}

std::optional<problem> find_unverified_standby(const ha::server_evidence& server,
                                               const ha::server_evidence* primary)
{
    const auto make_problem = [&server](std::string detail, const char* hint) {
        return problem{.code = "node_unverified",
                       .node = server.id(),
                       .message = "discovered server gets no sessions",
                       .detail = std::move(detail),
                       .hint = hint};
    };
    const auto& facts = server.facts;
    if (!primary || !primary->has_facts)
        return make_problem("No primary has responded yet.",
                            "Restore the connection to the primary.");
    const bool is_trusted = server.config.is_listed_by_primary;
    const bool has_identifiers =
        facts.system_identifier != 0 && primary->facts.system_identifier != 0;
    if (!has_identifiers && !is_trusted)
        return make_problem("Its system identifier, or that of the primary, is unknown.",
                            "Allow sr_check_user to call pg_control_system().");
    if (has_identifiers && facts.system_identifier != primary->facts.system_identifier)
        return make_problem("It has the system identifier of another cluster.",
                            "Remove it from the source of backend_discovery.");
    if (!facts.in_recovery)
        return make_problem("It is not in recovery, and it is not the primary.",
                            "Stop it, or make it a standby.");
    if (is_trusted && (facts.timeline == 0 || primary->facts.timeline == 0)) return std::nullopt;
    if (facts.timeline == primary->facts.timeline) return std::nullopt;
    return make_problem(fmt::format("It reports timeline {}, but the primary is on timeline {}.",
                                    facts.timeline, primary->facts.timeline),
                        "Make it stream from the primary, and grant pg_monitor to sr_check_user.");
}

}  // namespace pgtorii::admin::problems
