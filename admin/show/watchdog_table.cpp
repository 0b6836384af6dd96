#include "admin/show/pool_tables.hpp"
#include "ha/watchdog/watchdog_report.hpp"

namespace pgtorii::admin {

namespace {

/// Returns the most important problem of this watchdog node, or an empty string.
const std::string& main_problem_of(const ha::watchdog_report& report,
                                   const ha::watchdog_node_status& member)
{
    if (member.id != report.self) return member.problem_reason;
    if (!report.why_leaderless.empty()) return report.why_leaderless;
    return member.problem_reason.empty() ? report.address_failure : member.problem_reason;
}

}  // namespace

result_table pool_watchdog_table(const admin_source& source)
{
    const auto& report = source.watchdog;
    result_table table;
    table.columns = {"node_id", "hostname", "pgpool_port",   "wd_port", "priority",
                     "status",  "term",     "lease_left_ms", "witness", "trouble"};
    for (const auto& each : report.members) {
        const bool is_self = each.id == report.self;
        const auto left = report.lease_left(clock::now());
        table.rows.push_back({std::to_string(each.id), each.hostname,
                              std::to_string(each.pgpool_port), std::to_string(each.wd_port),
                              std::to_string(each.priority), std::string{name_of(each.state)},
                              is_self ? std::to_string(report.term) : "",
                              is_self ? std::to_string(left.count()) : "",
                              each.is_witness ? "true" : "false", main_problem_of(report, each)});
    }
    return table;
}

}  // namespace pgtorii::admin
