#include "ha/monitor/primary_outage.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace pgtorii::ha {
namespace {

/// Explains why clients cannot use this server; empty if nothing is wrong with the server itself.
outage explain_server(const node_view& node, const server_evidence& server)
{
    const auto state = [&node](std::string_view text, std::string hint = {}) {
        if (text.ends_with('.')) text.remove_suffix(1);
        return outage{.detail = fmt::format("Server {} {}.", node.id, text),
                      .hint = std::move(hint)};
    };
    const auto attach = fmt::format("Run pcp_attach_node -n {} to use it again.", node.id);
    if (node.why_down == down_reason::administrator)
        return state("was detached by an administrator", attach);
    if (server.is_closed) return state("is starting up or shutting down");
    if (server.is_absent || server.has_failed) {
        return state("is not available: " + server.cause,
                     fmt::format("Start server {}, or restore the connection to it.{}", node.id,
                                 node.disallow_failover
                                     ? " DISALLOW_TO_FAILOVER in backend_flag prevents a failover."
                                     : ""));
    }
    if (server.is_refusing)
        return state("rejects sr_check_user: " + server.cause, "Run pgtorii check.");
    if (node.why_down == down_reason::foreign_system) {
        return state("belongs to another cluster: its system identifier is not the recorded one",
                     "Check its host and port. If the servers were reinitialized or upgraded, "
                     "start pgtorii with -D.");
    }
    if (node.why_down == down_reason::stale_timeline ||
        node.why_down == down_reason::second_primary)
        return state(
            "is a former or false primary",
            "Make it a standby with pgtorii rejoin, unless a cluster manager controls it.");
    if (node.is_failing) return state("is in recovery", "Promote it, or correct its address.");
    if (node.why_down == down_reason::unverified || (node.is_discovered && node.is_closed))
        return state("is being verified or drained");
    if (node.is_closed) return state("is being detached by an administrator");
    if (!node.is_valid() && node.why_down != down_reason::unreachable)
        return state("is marked down", attach);
    return {};
}

void add_sentence(std::string& text, std::string_view sentence)
{
    if (!text.empty() && !sentence.empty()) text += ' ';
    text += sentence;
}

/// Explains what is wrong with the primary, or with every server if no primary is known or all are
/// down.
outage explain_servers(const cluster_view& view, int primary, const cluster_evidence& observed)
{
    outage all;
    for (const auto& node : view.nodes) {
        const auto* const server = observed.find(node.id);
        if (!server || (primary >= 0 && node.id != primary && view.main_node() >= 0)) continue;
        auto one = explain_server(node, *server);
        add_sentence(all.detail, one.detail);
        if (all.hint.empty() || node.id == primary) all.hint = std::move(one.hint);
    }
    return all;
}

/// Returns true if a server is starting, or a standby is replaying WAL that may make it eligible.
bool is_server_progressing(const server_evidence& server)
{
    return server.config.is_configured &&
           (server.is_closed || !server.was_probed() ||
            (server.is_standby() && server.progress.replayed_at == server.progress.answered_at &&
             server.facts.lsn < server.facts.received_lsn));
}

}  // namespace

outage explain_outage(const cluster_view& view, const cluster_record& record,
                      const cluster_evidence& observed, const failover_config& rules,
                      clock::time_point now)
{
    auto found = explain_servers(view, record.primary, observed);
    const auto& plan = record.plan;
    const auto event = std::ranges::find_if(record.events, [&plan](const failover_record& each) {
        return each.outcome == failover_record::blocked &&
               (plan.is_active() ? each.number == plan.event : each.kind == "no primary");
    });
    const bool is_blocked = event != record.events.end();
    if (is_blocked) {
        add_sentence(found.detail, event->detail);
        if (!event->hint.empty()) found.hint = event->hint;
    } else if (plan.is_active() || view.leaving >= 0) {
        add_sentence(found.detail, view.leaving >= 0 || plan.is_switchover
                                       ? "A switchover is in progress."
                                       : "A failover is in progress.");
        found.hint = "SHOW POOL_FAILOVERS shows its progress.";
        return found;
    }
    if (found.detail.empty()) return {.detail = "The search for the primary is in progress."};
    // A cluster manager may be making progress that pgtorii cannot observe.
    if (rules.has_manager || (plan.is_active() && plan.step != plan_step::choosing) ||
        std::ranges::any_of(observed.servers, is_server_progressing))
        return found;

    const auto* const primary = observed.find(record.primary);
    const bool is_rejected = primary && primary->is_writable() && !primary->is_detached &&
                             primary->facts.fenced_timeline == 0;
    const bool may_promote = rules.promotes() && !record.is_paused &&
                             std::ranges::any_of(observed.servers, &server_evidence::is_standby);
    if (may_promote && !is_rejected && !observed.had_primary &&
        now < observed.started + rules.startup_grace)
        return found;
    found.stalled_since = now;
    // Only these cases certainly need an administrator. In the others, a restart or a promotion
    // outside pgtorii may be under way.
    found.needs_administrator = is_blocked && (is_rejected || may_promote);
    return found;
}

}  // namespace pgtorii::ha
