#include "ha/discovery/reconciler.hpp"

#include "config/text/text.hpp"
#include "core/base/ascii.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cctype>
#include <set>

namespace pgtorii::ha {
namespace {

constexpr int node_id_count = config::backend_index_max + 1;
constexpr std::size_t listed_name_bytes_max = 255;

/// A host name ends up in commands and logs, and must not be the directory of a local socket.
bool is_listable_host(std::string_view host)
{
    return !host.empty() && host.size() <= listed_name_bytes_max && host.front() != '-' &&
           std::ranges::all_of(host, [](unsigned char c) {
               return std::isalnum(c) != 0 || c == '.' || c == '-' || c == '_' || c == ':';
           });
}

std::string why_answer_is_invalid(const discovery_answer& answer)
{
    if (!answer.failure.empty()) return answer.failure;
    if (answer.servers.empty()) return "the list of servers is empty";
    if (std::ssize(answer.servers) > node_id_count)
        return fmt::format("the list has more than {} servers", node_id_count);
    for (const auto& each : answer.servers) {
        const auto host = config::printable(each.host.substr(0, listed_name_bytes_max));
        if (!is_listable_host(each.host)) return fmt::format("invalid host name \"{}\"", host);
        if (each.port < 1 || each.port > 65535)
            return fmt::format("invalid port {} for host \"{}\"", each.port, host);
        if (each.name.size() > listed_name_bytes_max ||
            std::ranges::any_of(each.name, [](unsigned char c) { return std::iscntrl(c) != 0; }))
            return fmt::format("invalid name for host \"{}\"", host);
    }
    return {};
}

bool has_backend_id(const std::vector<config::backend>& backends, int id)
{
    return id < std::ssize(backends) && backends[static_cast<std::size_t>(id)].configured;
}

int backend_id_at(const std::vector<config::backend>& backends, const std::string& host, int port)
{
    const auto found = std::ranges::find_if(backends, [&](const config::backend& each) {
        return each.backend_port == port && each.backend_hostname == host;
    });
    return found == backends.end() ? -1 : static_cast<int>(found - backends.begin());
}

}  // namespace

std::vector<int> reconciler::displaced_by(const config::settings& next) const
{
    std::vector<int> displaced;
    for (const auto& [id, each] : entries_) {
        const int backend = backend_id_at(next.backends, each.node.host, each.node.port);
        if (backend == id) continue;
        if (backend >= 0 || has_backend_id(next.backends, id) || next.backend_discovery != source_)
            displaced.push_back(id);
    }
    return displaced;
}

void reconciler::configure(const config::settings& settings)
{
    for (const int id : displaced_by(settings)) entries_.erase(id);
    source_ = settings.backend_discovery;
    backends_ = settings.backends;
    period_ = settings.backend_discovery_period;
    drain_timeout_ = settings.recovery_timeout;
    std::erase_if(entries_,
                  [this](const auto& each) { return has_backend_id(backends_, each.first); });
}

std::string reconciler::on_answer(const discovery_answer& answer, clock::time_point now)
{
    auto failure = why_answer_is_invalid(answer);
    if (!failure.empty()) return failure;
    std::set<int> listed;
    for (const auto& each : answer.servers) {
        if (each.is_configured || backend_id_at(backends_, each.host, each.port) >= 0) continue;
        int id = id_of(each);
        if (id < 0) id = free_id();
        if (id < 0) {
            failure = fmt::format("all {} node IDs are in use", node_id_count);
        } else if (listed.insert(id).second) {
            const auto host = entries_.contains(id) ? entries_[id].node.host : each.host;
            entries_[id] = {.node = {.id = id, .host = host, .port = each.port, .name = each.name}};
        }
    }
    for (auto& [id, each] : entries_) {
        if (listed.contains(id) || (each.miss_count > 0 && now < each.missed_at + period_))
            continue;
        each.miss_count = std::min(each.miss_count + 1, miss_count_min);
        each.missed_at = now;
    }
    return failure;
}

void reconciler::retire(const node_predicate& must_stay, const node_predicate& is_used,
                        clock::time_point now)
{
    std::vector<int> drained;
    for (auto& [id, each] : entries_) {
        const bool was_draining = each.node.is_draining;
        each.node.is_draining = each.miss_count == miss_count_min && !must_stay(id);
        if (!each.node.is_draining) continue;
        if (!was_draining)
            each.drain_end = now + drain_timeout_;
        else if (now >= each.drain_end || !is_used(id))
            drained.push_back(id);
    }
    for (const int id : drained) entries_.erase(id);
}

std::vector<discovered_node> reconciler::nodes() const
{
    std::vector<discovered_node> all;
    for (const auto& [id, each] : entries_) all.push_back(each.node);
    return all;
}

int reconciler::id_of(const listed_server& server) const
{
    for (const auto& [id, each] : entries_) {
        if (each.node.port == server.port && lower_case(each.node.host) == lower_case(server.host))
            return id;
    }
    return -1;
}

int reconciler::free_id() const
{
    for (int id = 0; id < node_id_count; ++id) {
        if (!has_backend_id(backends_, id) && !entries_.contains(id)) return id;
    }
    return -1;
}

}  // namespace pgtorii::ha
