#include "ha/peers/peer_settings.hpp"

#include "config/parameters/parameter.hpp"
#include "core/base/always_assert.hpp"
#include "ha/view/cluster_config.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <map>

namespace pgtorii::ha {
namespace {

/// Prefixes a setting that must be equal on all nodes, because a difference risks a split brain.
constexpr char must_match_mark = '!';
constexpr std::string_view node_name = "node ";
/// These announce which messages a node understands. They are sent among the settings, where older
/// nodes ignore unknown names.
constexpr std::string_view extensions_name = "reads status and succession";
constexpr std::string_view availability_name = "reads availability";

// For these parameters only the leader's value applies.
constexpr std::string_view leaders_parameters[] = {
    "failover_when_quorum_exists",
    "failover_require_consensus",
    "allow_multiple_failover_requests_from_node",
    "auto_promote",
    "wd_lifecheck_method",
    "delegate_ip",
    "cluster_manager",
    "failover_candidate",
    "failover_max_lag",
    "failover_synchronous_guard",
    "synchronize_slots",
    "synchronous_mode",
    "synchronous_node_count",
};
// Likewise, but their text may hold secrets, and may differ by host.
constexpr std::string_view leaders_commands[] = {"failover_command", "fence_command",
                                                 "follow_primary_command", "restart_command"};

constexpr std::size_t shared_value_bytes_max = 200;
constexpr std::size_t shared_count_max = 300;
/// The log lists at most this many differences.
constexpr std::size_t logged_difference_count_max = 3;

using shared_values = std::map<std::string, std::string, std::less<>>;

std::string sanitized_for_log(std::string_view text)
{
    std::string sanitized{text.substr(0, shared_value_bytes_max)};
    std::ranges::replace_if(
        sanitized, [](unsigned char each) { return each < ' ' || each == 0x7f; }, '?');
    return sanitized;
}

shared_values values_from(std::string_view text)
{
    shared_values found;
    while (!text.empty() && found.size() < shared_count_max) {
        const auto line = text.substr(0, text.find('\n'));
        text.remove_prefix(std::min(line.size() + 1, text.size()));
        const auto equals = line.find('=');
        if (equals == std::string_view::npos) continue;
        found.emplace(sanitized_for_log(line.substr(0, equals)),
                      sanitized_for_log(line.substr(equals + 1)));
    }
    return found;
}

/// Describes a server that has different node IDs on the two nodes, if there is one. Decisions
/// would then be applied to the wrong server.
std::string misplaced_server(const shared_values& own, const shared_values& remote)
{
    for (const auto& [name, address] : remote) {
        if (!name.starts_with(node_name) || is_local_address(address)) continue;
        const auto local = own.find(name);
        if (local != own.end() && local->second == address) continue;
        const auto moved = std::ranges::find_if(own, [&](const auto& each) {
            return each.first.starts_with(node_name) && each.second == address;
        });
        if (moved != own.end())
            return fmt::format("{} is {} on the remote node, but {} on this node", address, name,
                               moved->first);
    }
    return {};
}

}  // namespace

std::string shared_settings_of(const config::settings& settings, clock::duration election)
{
    std::string text;
    const auto add = [&text](std::string_view name, std::string_view value) {
        text += fmt::format("{}={}\n", name, sanitized_for_log(value));
    };
    // Leases are safe only if all nodes use the same election timeout.
    add("!the time of wd_heartbeat_deadtime",
        fmt::format("{} ms",
                    std::chrono::duration_cast<std::chrono::milliseconds>(election).count()));
    add("!enable_consensus_with_half_votes",
        settings.enable_consensus_with_half_votes ? "on" : "off");
    add(extensions_name, "on");
    add(availability_name, "on");
    const auto value_of = [&settings](std::string_view name) {
        const auto* const row = config::find_plain(name);
        always_assert(row != nullptr);
        return config::to_text(*row, row->get(settings, 0));
    };
    for (const auto name : leaders_parameters) add(name, value_of(name));
    for (const auto name : leaders_commands) add(name, value_of(name).empty() ? "" : "a command");
    for (std::size_t i = 0; i < settings.backends.size(); ++i) {
        const auto& each = settings.backends[i];
        if (!each.configured) continue;
        add(fmt::format("{}{}", node_name, i),
            fmt::format("{}:{}", each.backend_hostname.substr(0, shared_value_bytes_max - 6),
                        each.backend_port));
    }
    return text;
}

bool reads_extensions(std::string_view remote)
{
    return values_from(remote).contains(extensions_name);
}

bool reads_availability(std::string_view remote)
{
    return values_from(remote).contains(availability_name);
}

settings_difference compare_settings(std::string_view own, std::string_view remote)
{
    const auto local = values_from(own);
    const auto remote_values = values_from(remote);
    settings_difference found{.refusal = misplaced_server(local, remote_values)};
    std::size_t count = 0;
    for (const auto& [name, value] : remote_values) {
        const auto known = local.find(name);
        if (known == local.end() || known->second == value) continue;
        const bool must_match = name.starts_with(must_match_mark);
        auto text = fmt::format("{} differs: remote node has {}, this node has {}",
                                name.substr(must_match ? 1 : 0), value.empty() ? "no value" : value,
                                known->second.empty() ? "no value" : known->second);
        if (must_match) {
            if (found.refusal.empty()) found.refusal = std::move(text);
        } else if (count++ < logged_difference_count_max) {
            if (!found.notice.empty()) found.notice += "; ";
            found.notice += text;
        }
    }
    if (count > logged_difference_count_max)
        found.notice += fmt::format("; and {} more", count - logged_difference_count_max);
    return found;
}

}  // namespace pgtorii::ha
