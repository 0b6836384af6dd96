// Collects sessions and query statistics from the workers, for administrators and the log.

#include "core/cluster/cluster.hpp"

#include "core/session/worker/session_census.hpp"
#include "ha/discovery/discovery_io.hpp"

namespace pgtorii::core {

using runtime::awaitable;

awaitable<std::optional<census>> cluster::list_sessions()
{
    auto found =
        co_await collect_census(process_.control, process_.services, census_scope::sessions);
    if (!found) co_return std::nullopt;
    std::erase_if(found->sessions, [](const session_facts& each) { return each.is_defined; });
    found->parked = pools_.links().parked_links();
    found->link_count_max = pools_.links().link_count_max();
    co_return found;
}

awaitable<std::optional<query_report>> cluster::report_queries()
{
    const auto found =
        co_await collect_census(process_.control, process_.services, census_scope::queries);
    if (!found) co_return std::nullopt;
    co_return sum_reports(found->queries);
}

cluster_details cluster::details() const
{
    return {.seen = evidence(),
            .record = monitor_->state().decided(),
            .login = login_,
            .lookup_nodes = pools_.users().servers_to_ask(),
            .has_lookup_connection = pools_.users().is_connected(),
            .discovery_failure = discovery_->failure()};
}

awaitable<std::optional<std::string>> cluster::ask_server(int node, std::string sql)
{
    return monitor_->ask(node, std::move(sql));
}

awaitable<ha::connection_loan> cluster::borrow_connection(int node, ha::check_login login)
{
    return monitor_->borrow_connection(node, std::move(login));
}

void cluster::reset_queries()
{
    reset_query_statistics(process_.services);
}

}  // namespace pgtorii::core
