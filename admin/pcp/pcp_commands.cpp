#include "admin/pcp/pcp_commands.hpp"

#include "admin/pcp/pcp_answers.hpp"
#include "admin/server/promotion.hpp"
#include "config/text/text.hpp"
#include "core/base/ascii.hpp"
#include "ha/watchdog/member_orders.hpp"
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

admin_source source_of(const core::operations& gate, const core::census* snapshot = nullptr)
{
    const auto* const cluster = gate.cluster();
    return {.view = cluster ? cluster->view() : std::make_shared<const ha::cluster_view>(),
            .settings = *gate.settings(),
            .counters = {},
            .everybody = snapshot,
            .cache = core::report_of(cluster ? cluster->cache() : nullptr)};
}

/// Only validates the request. The sole parameter, client_min_messages, has no effect, because this
/// server sends no notices.
outcome set_parameter(const pcp_request& asked)
{
    constexpr std::string_view levels[] = {"debug5", "debug4",  "debug3",    "debug2",
                                           "debug1", "log",     "commerror", "info",
                                           "notice", "warning", "error"};
    constexpr auto message = "PCP: set configuration parameter failed";
    if (lower_case(asked.text) != "client_min_messages") {
        return refusal{.message = message,
                       .detail = fmt::format("invalid parameter \"{}\"", asked.text)};
    }
    if (std::ranges::count(levels, lower_case(asked.value)) == 0) {
        return refusal{.message = message,
                       .detail = fmt::format("invalid value \"{}\" for parameter \"{}\"",
                                             asked.value, asked.text)};
    }
    return std::nullopt;
}

outcome check_stop(const pcp_request& asked)
{
    if (stop_wanted_by(asked)) return std::nullopt;
    return refusal{.message = "PCP: error while processing shutdown request",
                   .detail = fmt::format("invalid shutdown mode \"{}\"",
                                         config::printable({&asked.option, 1}))};
}

/// Appends a success response of type `letter` unless the command has failed. Returns the outcome.
outcome succeed(std::string& out, char letter, outcome how)
{
    if (!how) add_pcp_success(out, letter);
    return how;
}

/// Executes the commands that never have to wait.
outcome answer_at_once(core::operations& gate, const pcp_request& asked, std::string& out)
{
    const auto* const cluster = gate.cluster();
    switch (asked.letter) {
    case 'A': return succeed(out, 'a', set_parameter(asked));
    case 'B': add_pool_status(out, source_of(gate)); return std::nullopt;
    case 'F': return std::nullopt;  // Pgpool-II accepts this packet and sends no response
    case 'G':
        if (!cluster || !cluster->cache()) return refusal{.message = "query cache is not enabled"};
        cluster->cache()->forget_all();
        return succeed(out, 'g', std::nullopt);
    case 'H': {
        const auto checks =
            cluster ? cluster->check_statistics() : std::vector<ha::check_statistics>{};
        auto source = source_of(gate);
        source.checks = checks;
        return add_health_check(out, source, asked.number);
    }
    case 'I': return add_node_info(out, source_of(gate), asked.number, asked.text);

    case 'L': add_node_count(out, source_of(gate)); return std::nullopt;
    case 'T':
    case 't': return succeed(out, 't', check_stop(asked));
    case 'V': return succeed(out, 'v', gate.rotate_log());
    case 'W': return add_watchdog_info(out, gate.watchdog(), asked.number);
    case 'Y': {
        const auto failovers = cluster ? cluster->failovers() : std::vector<ha::failover_record>{};
        auto source = source_of(gate);
        source.failovers = failovers;
        add_failovers(out, source);
        return std::nullopt;
    }
    default: break;
    }
    return refusal{
        .message = "PCP processing request",
        .detail = fmt::format("this version of pgtorii does not support PCP packet type \"{}\"",
                              asked.letter)};
}

/// Returns the command to broadcast to all watchdog nodes, or nullopt for a local command.
std::optional<ha::member_order> order_to_all(const pcp_request& asked)
{
    using enum ha::member_order;
    if (asked.letter == 'V' && asked.option == 'c') return rotate_log;
    if (asked.letter != 't') return std::nullopt;
    const auto mode = stop_wanted_by(asked);
    if (!mode) return std::nullopt;
    return *mode == core::stop_mode::smart  ? stop_smart
           : *mode == core::stop_mode::fast ? stop_fast
                                            : stop_immediate;
}

/// Runs the command on the other watchdog nodes first, as Pgpool-II does. It runs locally even if
/// another node rejects it.
awaitable<outcome> do_everywhere(core::operations& gate, const pcp_request& asked, std::string& out,
                                 ha::member_order what)
{
    const auto elsewhere = co_await gate.tell_members(what);
    std::string answer;
    auto refused = answer_at_once(gate, asked, answer);
    if (refused) co_return refused;
    if (elsewhere && !ha::is_stop(what)) {
        co_return refusal{.message = "process log rotation request failed",
                          .detail = elsewhere->detail};
    }
    out += answer;
    co_return std::nullopt;
}

/// Each node has its own files, and applies or rejects them by itself.
awaitable<outcome> reload_config(core::operations& gate, bool is_cluster_wide, std::string& out)
{
    outcome elsewhere;
    if (is_cluster_wide) elsewhere = co_await gate.tell_members(ha::member_order::reload);
    const auto here = co_await gate.reload();
    auto detail = here.detail();
    const auto watchdog = gate.watchdog();
    if (const auto* const self = watchdog.find(watchdog.self);
        self && is_cluster_wide && !detail.empty())
        detail = fmt::format("{}:{}: {}", self->hostname, self->wd_port, detail);
    if (elsewhere) detail += (detail.empty() ? "" : "; ") + elsewhere->detail;
    if (here.status == core::reload_status::rejected ||
        (elsewhere && elsewhere->message != ha::restart_required_mark)) {
        co_return refusal{.message =
                              is_cluster_wide
                                  ? "PCP: error while processing reload config request for cluster"
                                  : core::reload_rejected_message,
                          .detail = detail};
    }
    if (detail.empty()) co_return succeed(out, 'z', std::nullopt);
    // Pgpool-II's programs read only the first string, so the warning is compatible with them.
    protocol::add_pcp_packet(out, 'z', {"CommandComplete", detail});
    co_return std::nullopt;
}

awaitable<outcome> tell_processes(core::operations& gate, const pcp_request& asked,
                                  std::string& out)
{
    std::optional<core::census> snapshot{std::in_place};  // a witness has no sessions
    if (gate.cluster()) snapshot = co_await gate.cluster()->take_census();
    if (!snapshot) {
        co_return refusal{.message = asked.letter == 'P' ? "informing process info failed"
                                                         : "informing process count failed",
                          .detail = "could not collect the session list"};
    }
    const auto source = source_of(gate, &*snapshot);
    if (asked.letter == 'P') co_return add_process_info(out, source, asked.number, asked.text);
    add_process_count(out, source);
    co_return std::nullopt;
}

}  // namespace

awaitable<outcome> carry_out(core::operations& gate, const pcp_request& asked, std::string& out)
{
    auto* const cluster = gate.cluster();
    if (!cluster && std::string_view{"CDdKOSUu"}.find(asked.letter) != std::string_view::npos)
        co_return core::witness_refusal();
    switch (asked.letter) {
    case 'N':
    case 'P': co_return co_await tell_processes(gate, asked, out);
    case 'C': co_return succeed(out, 'c', co_await cluster->attach(asked.number));
    case 'D':
    case 'd':
        co_return succeed(out, 'd', co_await cluster->detach(asked.number, asked.letter == 'd'));
    case 'J':
    case 'j': {
        const core::promotion_request request{.node = asked.number,
                                              .is_graceful = asked.letter == 'j'};
        const auto done = co_await promote_node(gate, request);
        if (done.warning.empty()) co_return succeed(out, 'd', done.refused);
        // Pgpool-II's programs read only the first string, so the warning is compatible with them.
        protocol::add_pcp_packet(out, 'd', {"CommandComplete", done.warning});
        co_return std::nullopt;
    }
    case 'Z': co_return co_await reload_config(gate, asked.option == 'c', out);
    case 'K': co_return succeed(out, 'k', cluster->serve_alone());
    case 'S': co_return succeed(out, 's', co_await cluster->adopt_slot(asked.number));
    case 'U':
    case 'u':
        co_return succeed(out, 'u', co_await cluster->set_failover_paused(asked.letter == 'U'));
    case 'O': {
        auto how = co_await cluster->recover(asked.number);
        co_return succeed(out, 'c', std::move(how));
    }
    default: break;
    }
    const auto order = order_to_all(asked);
    if (!order) co_return answer_at_once(gate, asked, out);
    co_return co_await do_everywhere(gate, asked, out, *order);
}

std::optional<core::stop_mode> stop_wanted_by(const pcp_request& asked)
{
    if (asked.letter != 'T' && asked.letter != 't') return std::nullopt;
    switch (asked.option) {
    case 's': return core::stop_mode::smart;
    case 'f': return core::stop_mode::fast;
    case 'i': return core::stop_mode::immediate;
    default: return std::nullopt;
    }
}

std::string deed_of(const pcp_request& asked)
{
    const std::string everywhere = " on all watchdog nodes";
    switch (asked.letter) {
    case 'C': return fmt::format("attach node {}", asked.number);
    case 'D': return fmt::format("detach node {}", asked.number);
    case 'd': return fmt::format("detach node {} gracefully", asked.number);
    case 'J':
    case 'j': return fmt::format("promote node {}", asked.number);
    case 'G': return "invalidate the query cache";
    case 'K': return "serve without a quorum";
    case 'O': return fmt::format("recover node {}", asked.number);
    case 'S': return fmt::format("record the replication slot of node {}", asked.number);
    case 'T': return "stop";
    case 't': return "stop" + everywhere;
    case 'U': return "pause automatic failover";
    case 'u': return "resume automatic failover";
    case 'V': return "rotate the log" + (asked.option == 'c' ? everywhere : "");
    case 'Z': return "reload the configuration" + (asked.option == 'c' ? everywhere : "");
    default: return {};
    }
}

}  // namespace pgtorii::admin
