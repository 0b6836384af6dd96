#include "ha/view/cluster_event.hpp"

#include <fmt/format.h>

namespace pgtorii::ha {

namespace {

/// Pgpool-II's words for both ways of measuring.
std::string text_of_delay(const cluster_event& event)
{
    if (!event.delay_time) {
        return fmt::format(
            "Replication of node: {} is behind {} bytes from the primary server (node: {})",
            event.node, event.delay_bytes, event.other_node);
    }
    const std::chrono::duration<double> seconds = *event.delay_time;
    return fmt::format(
        "Replication of node: {} is behind {:.6f} second(s) from the primary server (node: {})",
        event.node, seconds.count(), event.other_node);
}

/// Pgpool-II's words, and what they mean here.
log_text text_of_remembered(const cluster_event& event)
{
    constexpr auto way_back = "Run pcp_attach_node, or start with -D to discard the status file.";
    log_text text{
        config::message_level::log,
        fmt::format("reading status file: {} th backend is set to down status", event.node),
        {},
        way_back};
    switch (event.why_down) {
    case down_reason::administrator: text.detail = "An administrator has detached it."; break;
    case down_reason::unreachable:
        text.detail = "It is reattached automatically when it responds and, if it is a standby, "
                      "streams from the primary.";
        text.hint = {};
        break;
    case down_reason::replaced:
        text.detail = "Another main node has taken over: it may have missed writes.";
        break;
    case down_reason::failover:
        text.detail = "A standby stays down until it is attached, unless auto_failback is on.";
        break;
    default: text.detail = "It is reattached when it streams from the primary."; break;
    }
    return text;
}

/// The search for a primary, in Pgpool-II's words.
log_text text_of_search(const cluster_event& event)
{
    using enum cluster_event::kind;
    using config::message_level;
    switch (event.what) {
    case primary_found:
        return {message_level::log,
                fmt::format("find_primary_node: primary node is {}", event.node),
                {},
                {}};
    case standby_found:
        return {message_level::log,
                fmt::format("find_primary_node: standby node is {}", event.node),
                {},
                {}};
    case main_found:
        return {message_level::log, fmt::format("main node is {}", event.node), {}, {}};
    case search_started:
        return {message_level::log,
                "find_primary_node_repeatedly: waiting for finding a primary node",
                {},
                {}};
    default:
        return {message_level::warning, "no primary was found within search_primary_node_timeout",
                "The search is repeated every second.",
                "Check that one of the servers is running and not in recovery, and that "
                "sr_check_user can log in."};
    }
}

/// Servers that are not what the configuration takes them for.
log_text text_of_stranger(const cluster_event& event, const std::string& name)
{
    using enum cluster_event::kind;
    using config::message_level;
    switch (event.what) {
    case second_primary:
        return {
            message_level::warning,
            fmt::format("{} is not in recovery, but node {} is the primary", name,
                        event.other_node),
            "It is a false primary, and gets no sessions until it streams from the primary.",
            fmt::format("Make it a standby again with pgtorii rejoin or pcp_recovery_node, unless "
                        "a cluster manager controls it. To make "
                        "it the primary instead, and lose the commits that only node {} has, "
                        "run pcp_promote_node -n {}.",
                        event.other_node, event.node)};
    case foreign_system:
        return {message_level::warning,
                fmt::format("{} belongs to another cluster", name),
                "Its system identifier differs from the primary's. It gets no sessions.",
                {}};
    case stale_timeline:
        return {message_level::warning,
                fmt::format("{} is a former primary on an old timeline", name),
                "Its timeline is older than that of a later primary. It gets no sessions.",
                "Make it a standby of the new primary, with pgtorii rejoin or pg_rewind, unless a "
                "cluster manager controls it."};
    case several_found:
        return {message_level::log,
                fmt::format("{} is the address of several servers", name),
                "Causal reads avoid it, and its replication lag is unknown.",
                {}};
    default:  // main_replaced
        return {message_level::warning,
                fmt::format("{} is responding, but another main node has taken over", name),
                "It gets no sessions: it may have missed writes.",
                "Run pcp_attach_node to use it again."};
    }
}

}  // namespace

log_text text_of(const cluster_event& event)
{
    using enum cluster_event::kind;
    using config::message_level;
    const auto name = fmt::format("node {} ({})", event.node, event.place);
    switch (event.what) {
    case primary_found:
    case standby_found:
    case main_found:
    case search_started:
    case search_is_long: return text_of_search(event);
    case primary_lost:
        return {message_level::warning,
                fmt::format("{} is no longer the primary", name),
                event.cause,
                {}};
    case node_down:
        return {message_level::warning, fmt::format("{} is down", name), event.cause, {}};
    case node_up: return {message_level::log, fmt::format("{} is up", name), {}, {}};
    case node_renamed:
        return {message_level::log, fmt::format("addresses of {} have changed", name), {}, {}};
    case check_failed:
        return {message_level::warning,
                fmt::format("health check failed on {}", name),
                event.cause,
                {}};
    case check_refused:
        return {message_level::warning,
                fmt::format("{} is alive but rejects the health check", name), event.cause,
                event.is_closed ? "It gets new sessions when it accepts connections again."
                                : "Sessions are still sent to it. A standby gets reads only while "
                                  "sr_check_user can log in there."};
    case second_primary:
    case foreign_system:
    case stale_timeline:
    case several_found:
    case main_replaced: return text_of_stranger(event, name);
    case standby_delayed: return {message_level::log, text_of_delay(event), {}, {}};
    case role_untold:
        return {message_level::warning, fmt::format("replication check failed on {}", name),
                event.cause, "Check that sr_check_user can log in there."};
    case node_detached:
        return {message_level::log,
                fmt::format("{} was detached by an administrator", name),
                "It gets no sessions until it is attached again.",
                {}};
    case node_attached:
        return {
            message_level::log, fmt::format("{} was attached by an administrator", name), {}, {}};
    case node_remembered: return text_of_remembered(event);
    case duplicate_found:
        return {message_level::log,
                fmt::format("{} is the same server as node {}", name, event.other_node),
                "It is not used or shown under this ID.",
                {}};
    }
    return {message_level::warning, "unrecognized cluster event", {}, {}};
}

}  // namespace pgtorii::ha
