#include "core/handover/abandoned_connections.hpp"

#include "core/runtime/log/log.hpp"
#include "ha/client/sql_connection_io.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <set>

namespace pgtorii::core {
namespace {

/// Terminates the backends whose client is an unreachable pgtorii host. Spares sessions that have
/// been active since the host stopped responding, and sessions from the address of this node or of
/// the server.
constexpr std::string_view terminate_by_address_sql =
    "SET search_path = pg_catalog; SELECT count(pg_terminate_backend(pid))"
    " FROM pg_stat_activity WHERE backend_type = 'client backend'"
    " AND client_addr = ANY ('{{{}}}'::inet[])"
    " AND client_addr IS DISTINCT FROM inet_client_addr()"
    " AND client_addr IS DISTINCT FROM inet_server_addr()"
    " AND COALESCE(query_start, backend_start) < now() - interval '1 s'";

class lost_host_sweeper {
public:
    explicit lost_host_sweeper(const sweep_context& process) : process_(process) {}

    runtime::awaitable<> sweep(const ha::watchdog_report& report)
    {
        const bool is_responsible =
            report.leader == report.self && process_.settings->wd_terminate_lost_connections;
        for (const auto& each : report.members) {
            // Also suspect a watchdog node whose connection has failed, because its state changes
            // to `lost` only after twice the leader's timeout.
            const bool is_suspect =
                each.state == ha::watchdog_state::lost ||
                (each.state == ha::watchdog_state::standby && !each.connection_failure.empty());
            if (!is_responsible || !is_suspect || each.is_witness)
                lost_hosts_.erase(each.id);
            else if (clock::now() >= lost_hosts_[each.id].next_attempt)
                co_await sweep_host(each, lost_hosts_[each.id]);
        }
    }

private:
    static constexpr std::chrono::milliseconds host_timeout{
        500};                                                 // for connecting to the lost host
    static constexpr std::chrono::seconds server_timeout{2};  // for name resolution and SQL
    static constexpr std::chrono::seconds retry_interval{10};

    struct lost_host {
        std::set<int> swept_servers;  // servers on which the host's backends were terminated
        clock::time_point next_attempt;
    };

    runtime::awaitable<> sweep_host(const ha::watchdog_node_status& member, lost_host& state)
    {
        state.next_attempt = clock::now() + retry_interval;
        const auto view = process_.cluster.view();
        auto servers = ha::cluster_config_of(*process_.settings).nodes;
        std::erase_if(servers, [&](const ha::node_config& each) {
            return !view->is_valid(each.id) || state.swept_servers.contains(each.id) ||
                   each.hostname == member.hostname;
        });
        if (servers.empty()) co_return;
        const auto addresses = co_await addresses_if_unreachable(member);
        if (addresses.empty()) co_return;
        const auto sql = fmt::format(terminate_by_address_sql, fmt::join(addresses, ","));
        std::ranges::partition(servers, [&](const auto& each) { return each.id == view->primary; });
        for (const auto& each : servers) {
            ha::sql_connection server{process_.home, each, process_.tls.servers, server_timeout};
            const auto count = co_await server.ask(sql);
            if (!server.is_broken()) state.swept_servers.insert(each.id);
            if (count == "0") continue;
            runtime::log::write(
                count.empty() ? config::message_level::warning : config::message_level::log, {},
                {.message =
                     fmt::format("{} sessions of lost host {} on node {}",
                                 count.empty() ? "could not terminate the" : "terminated " + count,
                                 member.hostname, each.id),
                 .detail = server.cause()});
        }
    }

    /// Returns the addresses of an unreachable host. The list is empty if the host's kernel
    /// responds: that kernel closes the connections of a dead process, and other programs may still
    /// use theirs.
    runtime::awaitable<std::vector<std::string>>
    addresses_if_unreachable(const ha::watchdog_node_status& member)
    {
        ha::address_source name{process_.home, member.hostname, member.wd_port};
        const auto addresses = co_await name.resolve(clock::now() + server_timeout);
        std::vector<std::string> silent;
        if (!addresses) co_return silent;
        for (const auto& each : *addresses) {
            const auto probe = std::make_shared<runtime::control_connection>(process_.home);
            const std::vector one{each};
            const auto failure = co_await ha::connect(*probe, one, member.hostname, nullptr,
                                                      host_timeout, clock::now() + host_timeout);
            if (!failure || failure == boost::asio::error::connection_refused)
                co_return std::vector<std::string>{};
            silent.push_back(ha::numeric_host(each));
        }
        co_return silent;
    }

    const sweep_context& process_;
    std::map<int, lost_host> lost_hosts_;  // by watchdog node ID
};

}  // namespace

runtime::awaitable<> release_abandoned_connections(sweep_context process)
{
    constexpr std::chrono::milliseconds period{100};
    lost_host_sweeper lost_hosts{process};
    runtime::timer pause{process.home};
    for (bool had_virtual_ip = false;;) {
        pause.expires_after(period);
        const auto [canceled] = co_await pause.async_wait(runtime::tuple_token);
        if (canceled) co_return;
        const auto report = process.report.get();
        const bool has_virtual_ip = !report.delegate_ip.empty() && report.leader == report.self;
        if (std::exchange(had_virtual_ip, has_virtual_ip) && !has_virtual_ip)
            process.databases.reconnect({});
        co_await lost_hosts.sweep(report);
    }
}

}  // namespace pgtorii::core
