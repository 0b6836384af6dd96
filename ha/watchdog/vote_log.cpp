#include "ha/watchdog/vote_log.hpp"

#include <fmt/format.h>

#include <unistd.h>

namespace pgtorii::ha {

using config::message_level;

std::vector<log_text> vote_log::on_own(int node, bool missed, bool is_down, clock::time_point now)
{
    const auto found = own_.find(node);
    if (!missed) {
        if (found != own_.end()) own_.erase(found);
        return {};
    }
    if (found == own_.end()) {
        own_[node] = {.since = now};
        return {{message_level::log,
                 fmt::format("degenerate backend request for node_id: {} from pid [{}], will be "
                             "handled by watchdog, which is building consensus for request",
                             node, ::getpid()),
                 "A failover needs the votes of other members."}};
    }
    auto& own = found->second;
    if (is_down || own.is_in_quarantine || now < own.since + patience_) return {};
    own.is_in_quarantine = true;
    return {{message_level::log,
             fmt::format("degenerate backend request for 1 node(s) from pid [{}], is changed to "
                         "quarantine node request by watchdog",
                         ::getpid()),
             fmt::format("Other members reach node {}.", node)}};
}

std::vector<log_text> vote_log::on_vote(int member, int node, bool missed, bool is_down)
{
    if (!missed) {
        votes_.erase({member, node});
        return {};
    }
    if (!votes_.emplace(member, node).second || is_down) return {};
    return {{message_level::log, "failover requires the majority vote, waiting for consensus",
             fmt::format("failover request noted: member {} can't reach node {}", member, node)}};
}

}  // namespace pgtorii::ha
