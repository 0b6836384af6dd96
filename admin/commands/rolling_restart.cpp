#include "admin/commands/rolling_restart.hpp"

#include "admin/commands/server_restart.hpp"

#include <fmt/format.h>

#include <array>
#include <utility>

namespace pgtorii::admin::control {

using parameters::limit_of;
using parameters::parameter_error;
using parameters::value_map;
using runtime::awaitable;

std::vector<restart_stage> plan_restarts(const value_map& recorded, const value_map& running,
                                         bool has_standbys, bool has_restart_command)
{
    using enum restart_stage;
    bool raises = false;
    bool lowers = false;
    for (const std::string name : parameters::standby_limits) {
        if (!recorded.contains(name)) continue;
        raises = raises || limit_of(recorded, name) > limit_of(running, name);
        lowers = lowers || limit_of(recorded, name) < limit_of(running, name);
    }
    if (!has_standbys) return {primary};
    // With restart_command, a switchover is refused if the old primary has a lower limit.
    if (!lowers) return {standbys, raises && has_restart_command ? primary : switchover};
    return raises ? std::vector{standbys, primary, standbys} : std::vector{primary, standbys};
}

awaitable<std::vector<std::string>> rolling_restart::run(bool is_dry_run)
{
    constexpr std::array descriptions{"Restart the standbys, one at a time.",
                                      "Switch over, and restart the old primary as a standby.",
                                      "Restart the primary in place."};
    if (!site_.has_supervisors())
        throw parameter_error{"this command requires a supervisor on each database host",
                              "Set up pgtorii rejoin --supervise and pcp_rejoin_user, as "
                              "pgtorii init --hosts does."};
    site_.require_no_problems();
    co_await read_primary();
    const auto stages =
        plan_restarts(sync_.recorded(), sync_.primary().running, !site_.standbys().empty(),
                      !site_.settings().restart_command.empty());
    // Otherwise a blocking session would be found only after the standbys' restarts.
    if (stages.back() == restart_stage::switchover)
        site_.post("/api/switchover", {{"dry_run", true}});
    std::vector<std::string> lines;
    for (const auto stage : stages) {
        lines.emplace_back(descriptions.at(std::to_underlying(stage)));
        if (is_dry_run) continue;
        if (stage == restart_stage::standbys) co_await restart_standbys();
        if (stage == restart_stage::primary) co_await restart_primary();
        if (stage == restart_stage::switchover) switch_over();
    }
    co_return lines;
}

awaitable<> rolling_restart::read_primary()
{
    primary_.reset();
    primary_.emplace(co_await site_.lock_primary());
    co_await sync_.read_primary(*primary_);
}

awaitable<> rolling_restart::update(int node)
{
    auto server = site_.connect(node);
    const auto until = clock::now() + std::chrono::minutes{10};
    for (;;) {
        const auto result = co_await sync_.update(server);
        if (!result.awaits_replay) co_return;
        if (clock::now() >= until)
            throw parameter_error{site_.label(node) + " has not replayed the primary's restart"};
        co_await server.sleep(std::chrono::milliseconds{200});
    }
}

awaitable<> rolling_restart::restart_standbys()
{
    for (const int node : site_.standbys()) {
        if (site_.primary() != primary_->id())
            throw parameter_error{"the primary has changed", "Run the command again."};
        co_await update(node);
        server_restart standby{site_, node};
        co_await standby.cover_pending(sync_.recorded());
        co_await standby.restart();
    }
}

awaitable<> rolling_restart::restart_primary()
{
    const int node = primary_->id();
    co_await update(node);
    auto limits = sync_.recorded();
    std::erase_if(limits,
                  [](const auto& each) { return !parameters::is_standby_limit(each.first); });
    server_restart primary{site_, node};
    co_await primary.try_values(limits);
    co_await primary.cover_pending(sync_.recorded());
    co_await primary.restart();
    co_await read_primary();
}

void rolling_restart::switch_over()
{
    site_.require_no_problems();
    const auto before = site_.servers();
    const int old = site_.primary();
    if (old != primary_->id())
        throw parameter_error{"the primary has changed", "Run the command again."};
    primary_.reset();
    site_.tell(fmt::format("Switching over from {}, which then restarts.", site_.label(old)));
    site_.post("/api/switchover");
    site_.await_recovery(old, before);
}

}  // namespace pgtorii::admin::control
