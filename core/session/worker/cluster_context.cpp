#include "core/session/worker/cluster_context.hpp"

#include "config/parameters/database_names.hpp"
#include "core/cache/query_cache.hpp"
#include "core/catalog/catalog_service.hpp"
#include "core/notify/notification_hub.hpp"

#include <algorithm>
#include <optional>
#include <tuple>
#include <utility>

namespace pgtorii::core {

cluster_context::cluster_context(worker_context& worker, link_pool& shared_links,
                                 cluster_services shared, ha::cluster_view_ptr first_view)
    : link_home(worker.loop, shared_links, worker.services.calculations, worker.settings,
                worker.tls, std::move(first_view)),
      cluster_services(std::move(shared)),
      rules(std::make_shared<const routing::rules>(routing::make_rules(*settings))),
      expected_settings_cache(static_cast<std::size_t>(settings->fact_cache_size) / 8),
      worker_(worker),
      catalog_(std::make_unique<catalog_service>(
          *this, generations,
          catalog_observers{counters, [this] { require_replay(); },
                            [this](std::string_view database) { invalidate_results(database); }},
          [this](std::uint64_t id) { worker_.wake(id, event_catalog); })),
      unfinished_(std::make_unique<unfinished_writes>(*this, causal, *catalog_))
{
    worker.clusters.push_back(this);
}

cluster_context::~cluster_context() = default;

notification_hub& cluster_context::host_notifications()
{
    hosted_hub_ = std::make_unique<notification_hub>(*this, worker_.services.calculations);
    return *hosted_hub_;
}

void cluster_context::require_replay()
{
    causal.widen_writes();
    if (cache) cache->tables.of({}, {})->note_remote_write(causal.request());
}

void cluster_context::note_possible_ddl(database_catalog& catalog, routing::ddl_scope scope)
{
    require_replay();
    catalog.suspect(scope);
    if (scope == routing::ddl_scope::cluster) generations.reread_roles();
    if (scope >= routing::ddl_scope::database) links.doubt_defaults();
}

void cluster_context::invalidate_results(std::string_view database)
{
    causal.widen_writes();
    if (cache) cache->invalidate(database, causal.request());
}

void cluster_context::note_balance_change()
{
    ++balance_epoch_;
    balance_changed_at_ = clock::now();
}

void cluster_context::publish(settings_ptr new_settings)
{
    const auto before = std::exchange(settings, std::move(new_settings));
    note_balance_change();
    rules = std::make_shared<const routing::rules>(routing::make_rules(*settings));
    idle.release_unreserved();
    if (settings->server_fast_close && before && !before->server_fast_close)
        worker_.for_each_session_in(*this, [](hosted_session& each) { each.on_view_changed(); });
    if (!settings->definition) return;
    // Clients may have logged in with the old definition since the worker got the new one.
    if (before->definition && (before->definition->user != settings->definition->user ||
                               before->definition->settings != settings->definition->settings))
        worker_.for_each_session_in(*this, [](hosted_session& each) { each.check_definition(); });
    user_settings_.clear();
    std::string hosts;
    for (const auto& each : settings->definition->hosts)
        hosts += each.name + '\0' + std::to_string(each.port) + '\0';
    servers_id_ = std::hash<std::string>{}(hosts) | 1U;
}

const settings_ptr& cluster_context::settings_for(std::string_view login_user,
                                                  std::string_view server_user)
{
    constexpr std::size_t known_count_max = 1000;
    if (settings->user_definitions.empty()) return settings;
    if (user_settings_.size() >= known_count_max) user_settings_.clear();
    auto& known = user_settings_[{std::string{login_user}, std::string{server_user}}];
    if (known) return known;
    auto own = config::with_user_timeouts(*settings, login_user, server_user);
    return known = own ? std::make_shared<const config::settings>(std::move(*own)) : settings;
}

void cluster_context::publish(ha::cluster_view_ptr new_view, int spared_node)
{
    const auto capacity = [](const ha::node_view& node) {
        return std::tuple{node.is_valid(), node.is_closed, node.weight_normalized};
    };
    if (view->primary != new_view->primary ||
        !std::ranges::equal(view->nodes, new_view->nodes, {}, capacity, capacity))
        note_balance_change();
    // The next server with this node ID may have replayed less, so forget what a lost node had
    // replayed.
    for (const auto& node : view->nodes) {
        if (!node.is_valid() || new_view->is_valid(node.id, node.generation_min)) continue;
        if (cache) cache->replayed_ticket(loop.index(), node.id) = 0;
        roles = {};
    }
    view = std::move(new_view);
    idle.drop_if([this, spared_node](const server_connection& server) {
        const auto node = static_cast<std::size_t>(server.node());
        return !view->is_current(server.node(), server.node_generation) ||
               (view->nodes[node].is_closed && server.node() != spared_node);
    });
    if (view->primary >= 0) idle.release_misplaced(view->primary);
    catalog_->on_view_changed();
    worker_.for_each_session_in(*this, [](hosted_session& each) { each.on_view_changed(); });
    on_causal_sample();  // a session that waits for a lost standby chooses another one
}

void cluster_context::publish(paused_databases now_paused)
{
    if (paused && (!now_paused || now_paused->size() < paused->size())) resumed_at_ = loop.now();
    paused = std::move(now_paused);
    if (paused) idle.release_all();
    worker_.for_each_session_in(*this, [](hosted_session& each) { each.on_view_changed(); });
}

bool cluster_context::has_replayed(int node, std::uint64_t ticket) const
{
    if (ticket == 0 || node == view->primary) return true;
    // Behind a reader endpoint, the LSN may have been read from another server than the session
    // would reach.
    if (!view->is_valid(node) || view->at(node).may_be_several) return false;
    if (causal.has_replayed(node, ticket)) return true;
    causal.want();
    return false;
}

bool cluster_context::is_position_known(const server_connection& server) const
{
    return server.node() == view->primary ||
           causal.speaks_for(server.node(), server.server_identity);
}

void cluster_context::add_causal_waiter(std::uint64_t session)
{
    causal_waiters_.push_back(session);
    causal.add_waiter();
}

void cluster_context::on_causal_sample()
{
    for (const auto id : std::exchange(causal_waiters_, {})) worker_.wake(id, event_causal);
}

void cluster_context::lock_out(const std::vector<lockout_order>& orders)
{
    worker_.for_each_session_in(*this, [&](hosted_session& each) {
        for (const auto& order : orders) each.lock_out(order);
    });
}

void cluster_context::end_sessions_of(std::string_view database)
{
    worker_.for_each_session_in(*this, [database](hosted_session& each) {
        if (each.uses_database(database)) each.wake(event_end);
    });
}

void cluster_context::evict_idle_sessions(int node, node_wait awaited)
{
    worker_.for_each_session_in(*this,
                                [=](hosted_session& each) { each.evict_if_idle(node, awaited); });
}

void unfinished_writes::keep(std::unique_ptr<pending_writes> writes,
                             const server_connection& server)
{
    causal_.begin_ddl();
    entries_.push_back(
        {std::move(writes), server.owning_pool(), server.node(), server.backend_pid});
    count_ = entries_.size();
}

void unfinished_writes::poll()
{
    for (auto each = entries_.begin(); each != entries_.end();) {
        const auto which = each++;
        if (which->is_check_running) continue;
        const int primary = worker_.view->primary;
        if (primary >= 0 && primary != which->node) {
            end(which);
            continue;
        }
        which->is_check_running = true;
        catalog_.ask_process(which->of, which->node, which->backend_pid,
                             [this, which](std::optional<bool> runs) {
                                 which->is_check_running = false;
                                 // The check keeps failing if the role or database is gone. Give
                                 // up, unless cached results could stay wrong forever.
                                 constexpr int failure_count_max = 10;
                                 const bool gives_up = !runs && !which->writes &&
                                                       ++which->failure_count == failure_count_max;
                                 if (runs == false || gives_up) end(which);
                             });
    }
}

void unfinished_writes::end(place which)
{
    const auto ticket = causal_.request();
    if (which->writes) which->writes->end(ticket);
    causal_.end_ddl();
    entries_.erase(which);
    count_ = entries_.size();
}

}  // namespace pgtorii::core
