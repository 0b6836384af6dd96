#include "ha/watchdog/watchdog_report.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <sys/utsname.h>

namespace pgtorii::ha {
namespace {

using config::message_level;

constexpr auto unnamed_watchdog_node = "Not_Set";  // Pgpool-II's word

/// Pgpool-II's node names end in the name from uname(). Peers do not send theirs, so their
/// configured host name is used.
std::string watchdog_node_name(const watchdog_node_config& endpoint, bool is_self)
{
    utsname system{};
    const bool is_known = is_self && ::uname(&system) == 0;
    return fmt::format("{}:{} Linux {}", endpoint.hostname, endpoint.pgpool_port,
                       is_known ? system.nodename : endpoint.hostname.c_str());
}

std::string describe_peer_problem(const peer_status& peer, watchdog_state state,
                                  const std::function<std::string(int)>& connection_error)
{
    if (peer.has_left) return "it was shut down";
    auto problem_reason = connection_error(peer.id);
    if (!problem_reason.empty()) return problem_reason;
    if (!peer.has_same_node_list)
        return "its hostnameN, wd_portN and pgpool_portN differ from those of this node";
    if (state == watchdog_state::dead || state == watchdog_state::lost)
        return "it does not respond";
    if (peer.memory == file_condition::lost)
        return "its state file was corrupt or belonged to another node";
    if (peer.memory == file_condition::fresh)
        return "it has no pgtorii_ha in its work_dir, and must first reach all other nodes";
    if (peer.status && !peer.status->can_vote) return "it cannot vote; see its log for the reason";
    return {};
}

std::string why_no_leader(const consensus& self, const watchdog_report& report,
                          clock::time_point now)
{
    if (report.leader >= 0) return {};
    if (report.alive_count < report.votes_needed) {
        auto text = fmt::format("a quorum needs {} of {} watchdog nodes, but {} alive",
                                report.votes_needed, report.members.size(),
                                report.alive_count == 1 ? "only this one is" : "too few are");
        for (const auto& each : report.members) {
            if (!each.problem_reason.empty() && each.id != report.self)
                text +=
                    fmt::format("; {}:{}: {}", each.hostname, each.wd_port, each.problem_reason);
        }
        return text;
    }
    if (auto reason = why_too_few_vote(self, now); !reason.empty()) return reason;
    if (const auto reason = self.no_vote_reason(now); !reason.empty())
        return "this node does not vote: " + reason;
    if (!self.ineligible_reason().empty())
        return "this node is not eligible as leader: " + self.ineligible_reason();
    return "an election is in progress";
}

}  // namespace

std::string why_too_few_vote(const consensus& self, clock::time_point now)
{
    if (!lacks_voters(self, now) || quorum_of(self, now) == watchdog_quorum::absent) return {};
    auto text = self.is_state_trusted()
                    ? fmt::format("fewer than {} watchdog nodes can vote", self.votes_needed())
                    : "this node does not vote: " + self.no_vote_reason(now);
    std::vector<int> absent;
    for (const auto& each : self.peers()) {
        if (can_vote(each, self, now)) continue;
        if (!self.is_alive(each, now)) absent.push_back(each.id);
        const auto problem_reason = describe_peer_problem(each, state_of(each, self, now),
                                                          [](int) { return std::string{}; });
        text += fmt::format("; watchdog node {}: {}", each.id, problem_reason);
    }
    if (absent.empty()) return text;
    return fmt::format("{}. Start watchdog node {}. If a node is permanently gone, remove its "
                       "hostnameN, wd_portN and pgpool_portN on the other nodes and restart them",
                       text, fmt::join(absent, " and "));
}

bool watchdog_report::has_running_peer() const
{
    using enum watchdog_state;
    return std::ranges::any_of(members, [this](const watchdog_node_status& each) {
        return each.id != self && !each.is_witness && each.connection_failure.empty() &&
               each.state != dead && each.state != lost && each.state != shutdown;
    });
}

const watchdog_node_status* watchdog_report::find(int id) const
{
    const auto found = std::ranges::find(members, id, &watchdog_node_status::id);
    return found == members.end() ? nullptr : &*found;
}

std::chrono::milliseconds watchdog_report::lease_left(clock::time_point now) const
{
    if (lease_until <= now) return {};
    return std::chrono::duration_cast<std::chrono::milliseconds>(lease_until - now);
}

watchdog_report report_of(const consensus& self, const watchdog_config& config,
                          const std::function<std::string(int)>& connection_error,
                          clock::time_point now)
{
    watchdog_report report{.is_on = true,
                           .self = self.self(),
                           .leader = self.leader(),
                           .term = self.term(),
                           .epoch = self.newest().memory.epoch,
                           .quorum = quorum_of(self, now),
                           .votes_needed = self.votes_needed(),
                           .alive_count = 1,
                           .may_write = self.may_write(now)};
    const auto add = [&report](const watchdog_node_config& endpoint) -> watchdog_node_status& {
        return report.members.emplace_back(watchdog_node_status{.id = endpoint.id,
                                                                .name = unnamed_watchdog_node,
                                                                .hostname = endpoint.hostname,
                                                                .pgpool_port = endpoint.pgpool_port,
                                                                .wd_port = endpoint.wd_port});
    };
    auto& own = add(config.own_node());
    own.name = watchdog_node_name(config.own_node(), true);
    own.priority = config.consensus.priority;
    own.is_witness = config.consensus.is_witness;
    own.state = own_state(self, now);
    own.problem_reason =
        self.ineligible_reason().empty() ? self.no_vote_reason(now) : self.ineligible_reason();
    for (const auto& peer : self.peers()) {
        const auto& endpoint = *config.find(peer.id);
        auto& shown = add(endpoint);
        shown.state = state_of(peer, self, now);
        shown.priority = peer.priority;
        shown.is_witness = peer.is_witness;
        shown.connection_failure = connection_error(peer.id);
        shown.has_address_failed = peer.status && peer.status->vip_failure_age;
        if (shown.state != watchdog_state::dead) shown.name = watchdog_node_name(endpoint, false);
        const bool is_alive = self.is_alive(peer, now);
        if (is_alive) ++report.alive_count;
        if (!can_vote(peer, self, now))
            shown.problem_reason = describe_peer_problem(peer, shown.state, connection_error);
        else if (peer.status && !peer.status->can_lead && !peer.is_witness)
            shown.problem_reason = "it is not eligible as leader; see its log for the reason";
    }
    report.why_leaderless = why_no_leader(self, report, now);
    return report;
}

std::vector<log_text> text_of(const consensus_event& event, const watchdog_config& config)
{
    using kind = consensus_event::kind;
    const auto* const endpoint = config.find(event.member);
    const auto name = endpoint
                          ? watchdog_node_name(*endpoint, event.member == config.consensus.self)
                          : std::string{unnamed_watchdog_node};
    const auto log = [](std::string message, std::string detail = {}, std::string hint = {}) {
        return std::vector{
            log_text{message_level::log, std::move(message), std::move(detail), std::move(hint)}};
    };
    switch (event.what) {
    case kind::leads: return log("I am the cluster leader node");
    case kind::stepped_down:
        return log("this node is no longer the cluster leader node", event.text);
    case kind::follows:
        return log("successfully joined the watchdog cluster as standby node",
                   fmt::format("The leader is \"{}\".", name));
    case kind::leader_lost: return log(fmt::format("remote node \"{}\" is lost", name));
    case kind::left: return log(fmt::format("remote node \"{}\" is shutting down", name));
    case kind::voting_suspended: return log("this watchdog node does not vote yet", event.text);
    case kind::voting_resumed: return log("this watchdog node now votes");
    case kind::node_list_differs: {
        auto text =
            log(fmt::format("node \"{}\" has a different list of watchdog nodes", name),
                "Its votes and other messages are ignored.",
                "Set hostnameN, wd_portN and pgpool_portN to the same values on all nodes.");
        text.front().level = message_level::warning;
        return text;
    }
    case kind::agreed:
    case kind::proposal_received:
    case kind::proposal_ended: break;
    }
    return {};
}

}  // namespace pgtorii::ha
