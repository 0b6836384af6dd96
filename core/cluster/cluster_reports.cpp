// Collects sessions and query statistics from the workers, for administrators and the log.

#include "core/cluster/cluster.hpp"

#include "core/runtime/log/log.hpp"
#include "core/session/worker/session_census.hpp"
#include "ha/discovery/discovery_io.hpp"

namespace pgtorii::core {

using runtime::awaitable;

awaitable<std::optional<census>> cluster::collect_from_workers(census_scope scope)
{
    const auto until = clock::now() + census_wait_limit;
    const auto done = std::make_shared<runtime::timer>(process_.control.get_executor(), until);
    const auto wake = [this, done] {
        boost::asio::post(process_.control, [done] { done->cancel(); });
    };
    const auto collector = start_census(process_.services, wake, scope);
    while (!collector->is_complete() && clock::now() < until) {
        const auto woken = co_await done->async_wait(runtime::tuple_token);
        static_cast<void>(woken);
    }
    if (!collector->is_complete()) co_return std::nullopt;
    co_return census{.sessions = collector->collect(),
                     .parked = pool_.parked_links(),
                     .link_count_max = pool_.link_count_max(),
                     .queries = collector->collect_queries()};
}

awaitable<std::optional<census>> cluster::list_sessions()
{
    return collect_from_workers(census_scope::sessions);
}

awaitable<std::optional<query_report>> cluster::report_queries()
{
    const auto found = co_await collect_from_workers(census_scope::queries);
    if (!found) co_return std::nullopt;
    co_return sum_reports(found->queries);
}

cluster_details cluster::details() const
{
    return {.seen = evidence(),
            .record = monitor_->state().decided(),
            .login = login_,
            .lookup_nodes = users_.servers_to_ask(),
            .has_lookup_connection = users_.is_connected(),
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

awaitable<> cluster::log_full_pool(pool_load full)
{
    const auto found = co_await list_sessions();
    const auto entry = full_pool_log::describe(full, found ? std::span{found->sessions}
                                                           : std::span<const session_facts>{});
    runtime::log::write(config::message_level::warning, {},
                        {.message = entry.message, .detail = entry.detail, .hint = entry.hint});
}

}  // namespace pgtorii::core
