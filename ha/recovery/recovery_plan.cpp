#include "ha/recovery/recovery_plan.hpp"

#include <fmt/format.h>

#include <cstddef>
#include <utility>

namespace pgtorii::ha {
namespace {

constexpr const char* request_failed = "process recovery request failed";

recovery_plan::server_location location_of(const node_view& node)
{
    return {.node = node.id,
            .hostname = node.hostname,
            .port = node.port,
            .data_directory = node.data_directory};
}

}  // namespace

check_login login_of_recovery(const config::settings& settings)
{
    check_login login;
    login.user = settings.recovery_user.empty() ? "postgres" : settings.recovery_user;
    login.database = settings.recovery_database.empty() ? "postgres" : settings.recovery_database;
    login.password = plain_password(settings.recovery_password);
    return login;
}

std::string_view name_of(recovery_step step)
{
    switch (step) {
    case recovery_step::none: return "none";
    case recovery_step::checking: return "checking";
    case recovery_step::first_stage: return "1st stage";
    case recovery_step::remote_start: return "remote start";
    case recovery_step::waiting: return "waiting for the server";
    case recovery_step::attaching: return "attaching";
    case recovery_step::done: return "done";
    case recovery_step::failed: return "failed";
    }
    return "";
}

std::string_view recovery_plan::server_location::hostname_for_scripts() const
{
    const bool is_local = hostname.empty() || hostname.starts_with('/');
    return is_local ? std::string_view{"localhost"} : hostname;
}

std::variant<recovery_plan, refusal> plan_recovery(const cluster_view& view,
                                                   const config::settings& settings, int node)
{
    const auto refuse = [](std::string detail) {
        return refusal{.message = request_failed, .detail = std::move(detail)};
    };
    if (node < 0 || static_cast<std::size_t>(node) >= view.nodes.size())
        return refuse(fmt::format("node id {} is not valid", node));
    if (settings.backend_clustering_mode != config::clustering_mode::streaming_replication) {
        return refuse(
            "recovery request is only allowed in replication and streaming replication modes.");
    }
    if (node == view.primary)
        return refuse("primary server cannot be recovered by online recovery.");
    const auto& target = view.nodes[static_cast<std::size_t>(node)];
    if (target.status == node_status::unused)
        return refusal{.message = fmt::format("node recovery failed, node id: {} is unused", node)};
    if (target.is_valid())
        return refusal{.message = fmt::format("node recovery failed, node id: {} is alive", node)};
    if (view.primary < 0) return refuse("there is no primary server to copy from");

    const auto& source = view.nodes[static_cast<std::size_t>(view.primary)];
    return recovery_plan{.source = location_of(source),
                         .target = location_of(target),
                         .login = login_of_recovery(settings),
                         .first_stage_command = settings.recovery_1st_stage_command,
                         .connect_timeout = source.connect_timeout,
                         .start_timeout = settings.recovery_timeout};
}

log_text log_text_of(recovery_step step, const recovery_plan& plan)
{
    constexpr auto level = config::message_level::log;
    switch (step) {
    case recovery_step::checking:
        return {level,
                fmt::format("starting recovering node {}", plan.target.node),
                fmt::format("{}:{} becomes a copy of node {}.", plan.target.hostname,
                            plan.target.port, plan.source.node),
                {}};
    case recovery_step::first_stage:
        return {level,
                "executing recovery",
                fmt::format("starting recovery command: \"{}\"", plan.first_stage_command),
                {}};
    case recovery_step::remote_start:
        return {level, "executing remote start", "start pgpool_remote_start", {}};
    case recovery_step::waiting: return {level, "checking if postmaster is started", {}, {}};
    case recovery_step::attaching:
        return {level, fmt::format("node recovery, node: {} restarted", plan.target.node), {}, {}};
    case recovery_step::done: return {level, "recovery done", {}, {}};
    case recovery_step::failed:
        return {config::message_level::warning,
                fmt::format("recovery of node {} failed", plan.target.node),
                {},
                fmt::format("See the server log of node {} for the output of the recovery scripts.",
                            plan.source.node)};
    case recovery_step::none: break;
    }
    return {level, {}, {}, {}};
}

refusal recovery_is_busy()
{
    return {.message = request_failed,
            .detail = "pgpool-II is already processing another recovery request.",
            .is_fatal = true};
}

refusal target_is_alive(const recovery_plan& plan)
{
    return {.message = fmt::format("node recovery failed, node id: {} is alive", plan.target.node),
            .detail = fmt::format("PostgreSQL is running on {}:{}: stop it first",
                                  plan.target.hostname, plan.target.port)};
}

refusal source_is_unreachable(const recovery_plan& plan, std::string_view cause)
{
    return {.message = fmt::format("node recovery failed, unable to connect to main node: {}",
                                   plan.source.node),
            .detail = std::string{cause}};
}

refusal first_stage_failed(const recovery_plan& plan, std::string_view cause)
{
    auto detail = fmt::format("command:\"{}\"", plan.first_stage_command);
    // Omit the extension's generic message for a nonzero exit status.
    if (cause != "pgpool_recovery failed") detail += fmt::format(": {}", cause);
    return {.message = "executing recovery, execution of command failed at \"1st stage\"",
            .detail = std::move(detail)};
}

refusal remote_start_failed(std::string_view cause)
{
    return {.message = fmt::format("executing remote start failed with error: \"{}\"", cause)};
}

refusal target_did_not_start(const recovery_plan& plan, std::string_view cause)
{
    return {.message = "recovery is checking if postmaster is started",
            .detail = fmt::format("postmaster on hostname:\"{}\" database:\"{}\" user:\"{}\" "
                                  "failed to start in {} second: {}",
                                  plan.target.hostname, plan.login.database, plan.login.user,
                                  plan.start_timeout.count(), cause)};
}

refusal target_is_not_standby(const recovery_plan& plan)
{
    return {.message =
                fmt::format("node recovery failed, node id: {} is not a standby", plan.target.node),
            .detail = "the scripts have started it without standby.signal"};
}

refusal recovery_was_interrupted()
{
    return {.message = request_failed, .detail = "pgpool-II is shutting down"};
}

}  // namespace pgtorii::ha
