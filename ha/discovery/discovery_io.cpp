#include "ha/discovery/discovery_io.hpp"

#include "core/runtime/log/log.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace pgtorii::ha {
namespace {

void log_discovered(const discovered_node& node, std::string_view change)
{
    const auto text = fmt::format("discovered node {} ({}{}{}:{}) {}", node.id, node.name,
                                  node.name.empty() ? "" : ", ", node.host, node.port, change);
    runtime::log::write(config::message_level::log, {}, {.message = text});
}

/// Whether the host name of a backend resolves to the server's address.
bool is_backend_address(const listed_server& server, const cluster_view& view)
{
    const auto address = literal_address(server.host, server.port);
    return address && std::ranges::any_of(view.nodes, [&](const node_view& node) {
               return !node.is_discovered && !node.is_several &&
                      node.addresses == std::vector{*address};
           });
}

}  // namespace

discovery::discovery(runtime::executor home, monitor::settings_ptr settings, monitor& servers,
                     node_predicates predicates)
    : settings_(std::move(settings)),
      servers_(servers),
      predicates_(std::move(predicates)),
      dns_(home),
      query_(home),
      wake_(home),
      tasks_(home)
{
    reconciler_.configure(*settings_);
}

void discovery::start()
{
    tasks_.spawn([this] { return poll(); });
}

runtime::awaitable<void> discovery::stop()
{
    tasks_.stop();
    co_await tasks_.join();
    query_.close();
}

void discovery::reconfigure(monitor::settings_ptr settings)
{
    if (settings->backend_discovery != settings_->backend_discovery) failure_.clear();
    settings_ = std::move(settings);
    reconciler_.configure(*settings_);
    adopt_nodes();
    servers_.reconfigure(cluster_config_of(*settings_, nodes_));
    wake_.cancel();
}

void discovery::on_members(const patroni_answer& answer)
{
    if (settings_->backend_discovery == config::discovery_source::patroni)
        take(list_members(answer, servers_.state().config().nodes));
}

runtime::awaitable<void> discovery::poll()
{
    for (;;) {
        const auto polled_settings = settings_;
        std::optional<discovery_answer> answer;
        if (polled_settings->backend_discovery == config::discovery_source::dns)
            answer = co_await dns_.ask(polled_settings->backend_discovery_hostname,
                                       polled_settings->backend_discovery_port);
        else if (polled_settings->backend_discovery == config::discovery_source::query)
            answer = co_await run_query();
        if (tasks_.is_stopped()) co_return;
        // After a reload, the answer may be that of another source.
        if (polled_settings == settings_) {
            if (answer) take(*answer);
            wake_.expires_at(answer ? clock::now() + polled_settings->backend_discovery_period
                                    : clock::time_point::max());
            static_cast<void>(co_await wake_.async_wait(runtime::tuple_token));
        }
        if (polled_settings != settings_) query_.close();
    }
}

runtime::awaitable<discovery_answer> discovery::run_query()
{
    const auto& cluster = servers_.state().config();
    const auto id = static_cast<std::size_t>(cluster.flagged_primary());
    const auto& primary = servers_.view()->nodes.at(id);
    // A server that is shutting down waits for its connections to close.
    if (std::exchange(query_generation_, primary.generation) != primary.generation ||
        primary.is_closed)
        query_.close();
    return query_.ask(cluster.nodes[id], tls_, settings_->backend_discovery_query,
                      settings_->backend_discovery_port);
}

void discovery::take(discovery_answer answer)
{
    if (!is_paused_) {
        for (auto& each : answer.servers)
            each.is_configured = each.is_configured || is_backend_address(each, *servers_.view());
        failure_ = reconciler_.on_answer(answer, clock::now());
        reconciler_.retire(predicates_.may_be_primary, predicates_.has_connections, clock::now());
        if (adopt_nodes()) servers_.reconfigure(cluster_config_of(*settings_, nodes_));
    }
    if (!answer.failure.empty()) return;
    lag_reports lags;
    for (const auto& each : answer.servers) lags.emplace(reconciler_.id_of(each), each.lag);
    servers_.take_lags(lags);
}

/// Copies the current list of discovered nodes and logs the changes. Returns whether there are any.
bool discovery::adopt_nodes()
{
    const auto before = std::exchange(nodes_, reconciler_.nodes());
    for (const auto& each : before) {
        if (std::ranges::count(nodes_, each.id, &discovered_node::id) == 0)
            log_discovered(each, "was removed");
    }
    for (const auto& each : nodes_) {
        const auto old = std::ranges::find(before, each.id, &discovered_node::id);
        if (old == before.end())
            log_discovered(each, "was added");
        else if (old->is_draining != each.is_draining)
            log_discovered(each, each.is_draining ? "is no longer listed, and is being drained"
                                                  : "is no longer being drained");
    }
    return before != nodes_;
}

}  // namespace pgtorii::ha
