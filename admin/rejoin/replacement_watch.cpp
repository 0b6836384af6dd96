#include "admin/rejoin/replacement_watch.hpp"

#include "admin/rejoin/primary_server.hpp"
#include "admin/rejoin/rejoin_failure.hpp"

#include <algorithm>
#include <thread>

namespace pgtorii::admin::rejoin {
namespace {

/// Returns the port of a server that runs as a primary and is not shutting down, or else nullopt.
std::optional<std::string> port_of_running_primary(const fs::path& directory)
{
    if (fs::exists(directory / "standby.signal") || fs::exists(directory / "recovery.signal"))
        return std::nullopt;
    const auto server = find_postmaster(directory);
    return server && server->status == "ready" ? std::optional{server->port} : std::nullopt;
}

/// Also looks at the WAL file names, because after a promotion pg_control has the previous timeline
/// until the next checkpoint.
std::uint32_t latest_timeline(const fs::path& directory, const control_data& control)
{
    auto latest = control.timeline_id;
    for (const auto& each : entries_of(directory / "pg_wal")) {
        if (const auto segment =
                parse_segment_name(each.filename().string(), control.segment_bytes))
            latest = std::max(latest, segment->timeline_id);
    }
    return latest;
}

}  // namespace

std::optional<std::string> find_successor(const options& opts, const fs::path& directory,
                                          const proxy_report& report)
{
    const auto port = port_of_running_primary(directory);
    if (!port) return std::nullopt;
    const auto* const primary = report.primary();
    const auto* const local_node = report.local_backend(*port);
    if (!primary || !local_node || local_node == primary || report.is_failover_running ||
        report.is_paused)
        return std::nullopt;
    // A pgtorii in a network partition can name a former primary, so compare the timelines too.
    const auto bin =
        !opts.bin_directory.empty()
            ? opts.bin_directory
            : fs::path{parse_postmaster_opts(read_bytes(directory / "postmaster.opts")).program}
                  .parent_path();
    const auto primary_state = primary_server{bin / "psql", opts, primary->address}.read_facts();
    const auto local_control =
        parse_control_data(run_checked({{bin / "pg_controldata", "-D", directory}}).output);
    const auto own_timeline = latest_timeline(directory, local_control);
    const bool is_ancestor =
        std::any_of(primary_state.history.begin(), primary_state.history.end() - 1,
                    [&](const auto& each) { return each.id == own_timeline; });
    if (primary_state.system_identifier != local_control.system_identifier || !is_ancestor)
        return std::nullopt;
    return primary->address.text();
}

std::string wait_until_replaced(const options& opts,
                                const std::function<void(const std::exception&)>& report)
{
    constexpr std::chrono::seconds period{2};
    const auto directory = find_data_directory(opts);
    for (int failure_count = 0;; std::this_thread::sleep_for(period)) {
        try {
            if (port_of_running_primary(directory)) {
                if (const auto successor = find_successor(opts, directory, query_proxies(opts)))
                    return *successor;
            }
            failure_count = 0;
        } catch (const std::exception& error) {
            if (++failure_count == 2) report(error);
        }
    }
}

}  // namespace pgtorii::admin::rejoin
