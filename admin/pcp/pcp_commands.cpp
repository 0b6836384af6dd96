#include "admin/pcp/pcp_commands.hpp"

#include "admin/pcp/pcp_answers.hpp"
#include "admin/server/promotion.hpp"
#include "config/text/text.hpp"
#include "core/base/ascii.hpp"
#include "ha/watchdog/command_tracker.hpp"
#include "protocol/pcp_packet.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <string_view>
#include <utility>

namespace pgtorii::admin {

namespace {

using ha::outcome;
using ha::refusal;
using runtime::awaitable;

admin_source source_of(const core::operations& proxy, const core::census* snapshot = nullptr)
{
    const auto* const cluster = proxy.cluster();
    return {.view = cluster ? cluster->view() : std::make_shared<const ha::cluster_view>(),
            .settings = *proxy.settings(),
            .counters = {},
            .everybody = snapshot,
            .cache = core::report_of(cluster ? cluster->cache() : nullptr)};
}

/// Validates a PCP request to set a parameter, and does nothing else. The sole parameter,
/// client_min_messages, has no effect, because this server sends no notices.
outcome set_parameter(const pcp_request& command)
{
    constexpr std::string_view levels[] = {"debug5", "debug4",  "debug3",    "debug2",
                                           "debug1", "log",     "commerror", "info",
                                           "notice", "warning", "error"};
    constexpr auto message = "PCP: set configuration parameter failed";
    if (lower_case(command.text) != "client_min_messages") {
        return refusal{.message = message,
                       .detail = fmt::format("invalid parameter \"{}\"", command.text)};
    }
    if (std::ranges::count(levels, lower_case(command.value)) == 0) {
        return refusal{.message = message,
                       .detail = fmt::format("invalid value \"{}\" for parameter \"{}\"",
                                             command.value, command.text)};
    }
    return std::nullopt;
}

outcome check_stop(const pcp_request& command)
{
    if (requested_stop_mode(command)) return std::nullopt;
    return refusal{.message = "PCP: error while processing shutdown request",
                   .detail = fmt::format("invalid shutdown mode \"{}\"",
                                         config::printable({&command.option, 1}))};
}

/// Appends a success response of type `letter` unless the command has failed. Returns the outcome.
outcome acknowledge(std::string& out, char letter, outcome status)
{
    if (!status) add_pcp_success(out, letter);
    return status;
}

/// Executes the commands that never have to wait.
outcome execute_immediately(core::operations& proxy, const pcp_request& command, std::string& out)
{
    const auto* const cluster = proxy.cluster();
    switch (command.letter) {
    case 'A': return acknowledge(out, 'a', set_parameter(command));
    case 'B': add_pool_status(out, source_of(proxy)); return std::nullopt;
    case 'F': return std::nullopt;  // Pgpool-II accepts this packet and sends no response
    case 'G':
        if (!cluster || !cluster->cache()) return refusal{.message = "query cache is not enabled"};
        cluster->cache()->invalidate_all();
        return acknowledge(out, 'g', std::nullopt);
    case 'H': {
        const auto checks =
            cluster ? cluster->check_statistics() : std::vector<ha::check_statistics>{};
        auto source = source_of(proxy);
        source.checks = checks;
        return add_health_check(out, source, command.number);
    }
    case 'I': return add_node_info(out, source_of(proxy), command.number, command.text);

    case 'L': add_node_count(out, source_of(proxy)); return std::nullopt;
    case 'T':
    case 't': return acknowledge(out, 't', check_stop(command));
    case 'V': return acknowledge(out, 'v', proxy.rotate_log());
    case 'W': return add_watchdog_info(out, proxy.watchdog(), command.number);
    case 'Y': {
        const auto failovers = cluster ? cluster->failovers() : std::vector<ha::failover_record>{};
        auto source = source_of(proxy);
        source.failovers = failovers;
        add_failovers(out, source);
        return std::nullopt;
    }
    default: break;
    }
    return refusal{
        .message = "PCP processing request",
        .detail = fmt::format("this version of pgtorii does not support PCP packet type \"{}\"",
                              command.letter)};
}

/// Returns the command to broadcast to all watchdog nodes, or nullopt for a local command.
std::optional<ha::cluster_command> cluster_command_of(const pcp_request& command)
{
    using enum ha::cluster_command;
    if (command.letter == 'V' && command.option == 'c') return rotate_log;
    if (command.letter != 't') return std::nullopt;
    const auto mode = requested_stop_mode(command);
    if (!mode) return std::nullopt;
    return *mode == core::stop_mode::smart  ? stop_smart
           : *mode == core::stop_mode::fast ? stop_fast
                                            : stop_immediate;
}

/// Runs the command on the other watchdog nodes first, as Pgpool-II does. It runs locally even if
/// another node rejects it.
awaitable<outcome> execute_on_all_nodes(core::operations& proxy, const pcp_request& command,
                                        std::string& out, ha::cluster_command what)
{
    const auto remote_error = co_await proxy.broadcast_command(what);
    std::string answer;
    auto refused = execute_immediately(proxy, command, answer);
    if (refused) co_return refused;
    if (remote_error && !ha::is_stop(what)) {
        co_return refusal{.message = "process log rotation request failed",
                          .detail = remote_error->detail};
    }
    out += answer;
    co_return std::nullopt;
}

/// Reloads this watchdog node or all of them. Each node applies or rejects its own files.
awaitable<outcome> reload_config(core::operations& proxy, bool is_cluster_wide, std::string& out)
{
    outcome remote_error;
    if (is_cluster_wide)
        remote_error = co_await proxy.broadcast_command(ha::cluster_command::reload);
    const auto local_result = co_await proxy.reload();
    auto detail = local_result.detail();
    const auto watchdog = proxy.watchdog();
    if (const auto* const self = watchdog.find(watchdog.self);
        self && is_cluster_wide && !detail.empty())
        detail = fmt::format("{}:{}: {}", self->hostname, self->wd_port, detail);
    if (remote_error) detail += (detail.empty() ? "" : "; ") + remote_error->detail;
    if (local_result.status == core::reload_status::rejected ||
        (remote_error && remote_error->message != ha::restart_required_mark)) {
        co_return refusal{.message =
                              is_cluster_wide
                                  ? "PCP: error while processing reload config request for cluster"
                                  : core::reload_rejected_message,
                          .detail = detail};
    }
    if (detail.empty()) co_return acknowledge(out, 'z', std::nullopt);
    // Pgpool-II's programs read only the first string, so the warning is compatible with them.
    protocol::add_pcp_packet(out, 'z', {"CommandComplete", detail});
    co_return std::nullopt;
}

/// Tells the supervisor of a server whether that is detached, and whether it is a stalled standby.
/// A restart would end a pause of replay, by which somebody may be preserving data.
void add_node_standing(std::string& out, const core::cluster_operations& cluster, int node)
{
    const auto details = cluster.details();
    const auto* const server = details.seen.find(node);
    const bool is_detached = server && server->is_detached;
    const bool is_stalled = server && server->is_standby() && !server->facts.is_receiving &&
                            !server->facts.is_receiver_unknown &&
                            server->facts.replay != ha::replay_activity::paused;
    protocol::add_pcp_packet(out, 'i',
                             {"CommandComplete", is_detached ? "1" : "0", is_stalled ? "1" : "0"});
}

awaitable<outcome> list_processes(core::operations& proxy, const pcp_request& command,
                                  std::string& out)
{
    // Stays empty on a witness, a watchdog node that only votes and has no sessions.
    std::optional<core::census> snapshot{std::in_place};
    if (proxy.cluster()) snapshot = co_await proxy.cluster()->list_sessions();
    if (!snapshot) {
        co_return refusal{.message = command.letter == 'P' ? "informing process info failed"
                                                           : "informing process count failed",
                          .detail = "could not collect the session list"};
    }
    const auto source = source_of(proxy, &*snapshot);
    if (command.letter == 'P')
        co_return add_process_info(out, source, command.number, command.text);
    add_process_count(out, source);
    co_return std::nullopt;
}

}  // namespace

awaitable<outcome> execute_pcp_command(core::operations& proxy, const pcp_request& command,
                                       std::string& out)
{
    auto* const cluster = proxy.cluster();
    if (!cluster && std::string_view{"CDdKOSUuiq"}.find(command.letter) != std::string_view::npos)
        co_return core::witness_refusal();
    switch (command.letter) {
    case 'N':
    case 'P': co_return co_await list_processes(proxy, command, out);
    case 'C': co_return acknowledge(out, 'c', co_await cluster->attach(command.number));
    case 'D':
    case 'd':
        co_return acknowledge(out, 'd',
                              co_await cluster->detach(command.number, command.letter == 'd'));
    case 'J':
    case 'j': {
        const core::promotion_request request{.node = command.number,
                                              .is_graceful = command.letter == 'j'};
        const auto done = co_await promote_node(proxy, request);
        if (done.warning.empty()) co_return acknowledge(out, 'd', done.refused);
        // Pgpool-II's programs read only the first string, so the warning is compatible with them.
        protocol::add_pcp_packet(out, 'd', {"CommandComplete", done.warning});
        co_return std::nullopt;
    }
    case 'Z': co_return co_await reload_config(proxy, command.option == 'c', out);
    case 'K': co_return acknowledge(out, 'k', cluster->serve_alone());
    case 'S': co_return acknowledge(out, 's', co_await cluster->adopt_slot(command.number));
    case 'i': add_node_standing(out, *cluster, command.number); co_return std::nullopt;
    case 'q': {
        // A refusal is the usual answer, so it is not logged as an error.
        const auto refused = co_await cluster->permit_restart(command.number);
        protocol::add_pcp_packet(out, 'q', {"CommandComplete", refused ? "0" : "1"});
        co_return std::nullopt;
    }
    case 'U':
    case 'u':
        co_return acknowledge(out, 'u',
                              co_await cluster->set_failover_paused(command.letter == 'U'));
    case 'O': {
        auto status = co_await cluster->recover(command.number);
        co_return acknowledge(out, 'c', std::move(status));
    }
    default: break;
    }
    const auto broadcast = cluster_command_of(command);
    if (!broadcast) co_return execute_immediately(proxy, command, out);
    co_return co_await execute_on_all_nodes(proxy, command, out, *broadcast);
}

std::optional<core::stop_mode> requested_stop_mode(const pcp_request& command)
{
    if (command.letter != 'T' && command.letter != 't') return std::nullopt;
    switch (command.option) {
    case 's': return core::stop_mode::smart;
    case 'f': return core::stop_mode::fast;
    case 'i': return core::stop_mode::immediate;
    default: return std::nullopt;
    }
}

std::string describe_action(const pcp_request& command)
{
    const std::string cluster_suffix = " on all watchdog nodes";
    switch (command.letter) {
    case 'C': return fmt::format("attach node {}", command.number);
    case 'D': return fmt::format("detach node {}", command.number);
    case 'd': return fmt::format("detach node {} gracefully", command.number);
    case 'J':
    case 'j': return fmt::format("promote node {}", command.number);
    case 'G': return "invalidate the query cache";
    case 'K': return "serve without a quorum";
    case 'O': return fmt::format("recover node {}", command.number);
    case 'S': return fmt::format("record the replication slot of node {}", command.number);
    case 'T': return "stop";
    case 't': return "stop" + cluster_suffix;
    case 'U': return "pause automatic failover";
    case 'u': return "resume automatic failover";
    case 'V': return "rotate the log" + (command.option == 'c' ? cluster_suffix : "");
    case 'Z': return "reload the configuration" + (command.option == 'c' ? cluster_suffix : "");
    default: return {};
    }
}

}  // namespace pgtorii::admin
