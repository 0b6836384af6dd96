#include "ha/watchdog/watchdog_config.hpp"

#include "ha/view/number_text.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace pgtorii::ha {
namespace {

using namespace std::chrono_literals;

/// Pgpool-II's default for wd_heartbeat_deadtime. It is treated as unset: with two heartbeats a
/// second, a failed leader can be detected much sooner.
constexpr std::chrono::seconds default_deadtime = 30s;

constexpr std::string_view blanks = " \t\r\n\v\f";

/// Parses pgpool_node_id as Pgpool-II does: a number with optional white space around it.
int node_id_from(std::string_view text, const std::string& path)
{
    const auto begin = std::min(text.find_first_not_of(blanks), text.size());
    const auto end = text.find_last_not_of(blanks) + 1;
    const auto word = begin < end ? text.substr(begin, end - begin) : std::string_view{};
    const auto id = number_from<int>(word, 10);
    if (id && *id >= 0) return *id;
    throw watchdog_config_error{
        word.empty() ? fmt::format("use_watchdog is on, and \"{}\" is missing or empty", path)
                     : fmt::format("\"{}\" does not contain a number", path),
        "Write this host's node ID into the file: the N of its hostnameN. It must be different on "
        "each host."};
}

watchdog_node_config node_config_of(const config::settings& settings, std::size_t index)
{
    const auto& node = settings.watchdog_nodes[index];
    watchdog_node_config endpoint{.id = static_cast<int>(index),
                                  .hostname = node.hostname,
                                  .pgpool_port = node.pgpool_port,
                                  .wd_port = node.wd_port,
                                  .addresses = {node.hostname}};
    const bool is_usable = !endpoint.hostname.empty() &&
                           endpoint.hostname.find_first_of(blanks) == std::string::npos &&
                           endpoint.hostname.size() < endpoint_bytes_max - 20;
    if (!is_usable) {
        throw watchdog_config_error{
            fmt::format("hostname{} is not a valid host name", index),
            "Set it to the name or address at which the other watchdog nodes reach that node."};
    }
    if (index >= settings.heartbeats.size() || !settings.heartbeats[index].configured)
        return endpoint;
    for (const auto& each : settings.heartbeats[index].heartbeat_hostname.items) {
        if (!each.empty() && std::ranges::count(endpoint.addresses, each) == 0)
            endpoint.addresses.push_back(each);
    }
    return endpoint;
}

consensus_times times_of(const config::settings& settings)
{
    consensus_times times;
    if (settings.wd_heartbeat_deadtime != default_deadtime)
        times.election = settings.wd_heartbeat_deadtime;
    // Send heartbeats often enough that several can be lost before the followers time out.
    times.heartbeat = std::min<clock::duration>(times.heartbeat, times.election / 5);
    return times;
}

}  // namespace

const watchdog_node_config* watchdog_config::find(int id) const
{
    const auto found = std::ranges::find(nodes, id, &watchdog_node_config::id);
    return found == nodes.end() ? nullptr : &*found;
}

watchdog_config watchdog_config_of(const config::settings& settings, std::string_view node_id,
                                   const std::string& path)
{
    watchdog_config built;
    auto& voting = built.consensus;
    voting.self = node_id_from(node_id, path);
    for (std::size_t i = 0; i < settings.watchdog_nodes.size(); ++i) {
        if (!settings.watchdog_nodes[i].configured) continue;
        auto endpoint = node_config_of(settings, i);
        voting.members.push_back({.id = endpoint.id,
                                  .endpoint = fmt::format("{}:{}:{}", endpoint.hostname,
                                                          endpoint.wd_port, endpoint.pgpool_port)});
        built.nodes.push_back(std::move(endpoint));
    }
    if (built.nodes.size() > watchdog_node_count_max) {
        throw watchdog_config_error{
            fmt::format("the watchdog has more than {} nodes", watchdog_node_count_max), {}};
    }
    const auto* const self = built.find(voting.self);
    if (!self) {
        throw watchdog_config_error{
            fmt::format("\"{}\" contains node ID {}, but wd_port{} is not set", path, voting.self,
                        voting.self),
            fmt::format("Set hostname{0}, wd_port{0} and pgpool_port{0}, or correct the file.",
                        voting.self)};
    }
    voting.priority = settings.wd_priority;
    voting.allows_half_votes = settings.enable_consensus_with_half_votes;
    voting.times = times_of(settings);
    built.listen_addresses = {settings.wd_listen_address.empty() ? self->hostname
                                                                 : settings.wd_listen_address};
    built.listen_port = static_cast<std::uint16_t>(
        settings.wd_listen_port > 0 ? settings.wd_listen_port : self->wd_port);
    return built;
}

}  // namespace pgtorii::ha
