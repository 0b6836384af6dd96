#include "core/cluster/cluster.hpp"

#include "core/base/scope_exit.hpp"
#include "core/cache/shared_results.hpp"
#include "core/links/connection_budget.hpp"
#include "core/runtime/log/log.hpp"
#include "core/session/worker/cluster_context.hpp"
#include "ha/consensus/agreed_record.hpp"
#include "ha/discovery/discovery_io.hpp"

#include <algorithm>
#include <unordered_map>
#include <utility>

namespace pgtorii::core {

using runtime::awaitable;

namespace {

/// Parses node_connection_limit_list, which was validated when it was loaded.
std::unordered_map<int, std::size_t> node_limits_of(const config::settings& settings)
{
    std::unordered_map<int, std::size_t> limits;
    for (const auto& [node, count] : config::connection_limits(settings.node_connection_limit_list))
        limits[std::stoi(node)] = count;
    return limits;
}

slot_limits slot_limits_of(const config::settings& settings)
{
    const auto children = static_cast<std::size_t>(settings.num_init_children);
    const auto pools_of_child = static_cast<std::size_t>(std::max(settings.max_pool, 1));
    return {.count_max = children * pools_of_child,
            .count_max_per_pool = children,
            .queue_count_max = static_cast<std::size_t>(settings.query_wait_queue_max),
            .user_limits = config::connection_limits(settings.user_connection_limit_list),
            .database_limits = config::connection_limits(settings.database_connection_limit_list),
            .node_limits = node_limits_of(settings)};
}

}  // namespace

cluster::cluster(process_parts process, cluster_status& status, settings_ptr settings,
                 login_rules_ptr login, const runtime::tls_contexts& tls, bool discards_status)
    : process_(std::move(process)),
      status_(status),
      settings_(std::move(settings)),
      login_(std::move(login)),
      pools_({.control = process_.control,
              .tasks = process_.tasks,
              .services = process_.services,
              .counters = status.counters,
              .pins = status.pins,
              .runs = status.runs,
              .wake_sampler =
                  [this] {
                      boost::asio::post(process_.control, [this] { causal_watch_->on_wake(); });
                  }},
             std::make_shared<shared_budget>(slot_limits_of(*settings_)), settings_),
      roles_(process_.control, pools_.links(), settings_,
             [this](const std::vector<lockout_order>& orders) {
                 pools_.on_each_context([orders](cluster_context& each) { each.lock_out(orders); });
             }),
      cache_(query_cache::make(*settings_, process_.services.worker_count,
                               [this] { return pools_.causal().request(); }))
{
    auto& control = process_.control;
    auto* const watchdog = process_.watchdog;
    monitor_ = std::make_unique<ha::monitor>(
        control, settings_, status.checks,
        watchdog ? ha::record_of(watchdog->newest()) : ha::load_record(*settings_),
        [this](const ha::cluster_view_ptr&) { publish_view(); });
    view_ = allowed_view();
    switchover_ = std::make_unique<switchover_sessions>(
        control.get_executor(), *this, settings_, watchdog,
        [this](int node) {
            pools_.on_each_context([node](cluster_context& context) {
                context.evict_idle_sessions(node, node_wait::transactions);
            });
        },
        [this] {
            pools_.on_each_context(
                [](cluster_context& context) { context.deferred_checks.recall(); });
        });
    const ha::failover::sessions clients{
        .leave = [this](int node,
                        std::chrono::milliseconds limit) { return wait_until_left(node, limit); },
        .synchronize = process_.synchronize_workers};
    failover_ =
        std::make_unique<ha::failover>(control.get_executor(), *settings_, *monitor_,
                                       status.failovers, clients, watchdog, discards_status);
    discovery_ = std::make_unique<ha::discovery>(
        control.get_executor(), settings_, *monitor_,
        ha::discovery::node_predicates{
            .may_be_primary = std::bind_front(&ha::failover::may_be_primary, failover_.get()),
            .has_connections = std::bind_front(&cluster::has_connections, this)});
    failover_->set_member_listener(std::bind_front(&ha::discovery::on_members, discovery_.get()));
    recovery_ = std::make_unique<ha::recovery>(control, status.recovery,
                                               [this](int node) { return attach(node); });
    causal_watch_ = std::make_unique<ha::causal_watch>(control, settings_, pools_.causal(), [this] {
        pools_.on_each_context([](cluster_context& context) { context.on_causal_sample(); });
    });
    monitor_->on_locked_database([this](int node, const std::string& database) {
        roles_.leave(database);
        pools_.users().leave(database);
        discovery_->leave(database);
        causal_watch_->leave(node, database);
    });
    if (cache_ && settings_->memqcache_method == config::cache_store::memcached)
        cache_->shared = std::make_unique<shared_results>(control, *settings_);
    pools_.reconfigure(settings_, *login_);
    use_tls(tls);
    causal_watch_->on_view(*view_);
    pools_.users().on_view(view_);
    roles_.on_view(view_);
}

cluster::~cluster() = default;

cluster_context& cluster::add_context(worker_context& home)
{
    auto shared = pools_.services();
    shared.cache = cache_.get();
    shared.request_health_check = [this](int node) {
        monitor_->kick(node, ha::trouble::link_lost);
    };
    shared.was_absent = [this](int node, clock::time_point since) {
        return monitor_->was_absent(node, since);
    };
    shared.report_shutdown = [this](int node) { monitor_->kick(node, ha::trouble::shutdown); };
    shared.report_disk_full = [this](int node) { monitor_->kick(node, ha::trouble::disk_full); };
    shared.report_connected = [this](int node) { monitor_->session_connected(node); };
    shared.watch_role = [this](const auto&... login) { roles_.watch(login...); };
    auto made = std::make_unique<cluster_context>(home, pools_.links(), std::move(shared), view_);
    auto& context = *made;
    pools_.add_context(std::move(made));
    return context;
}

void cluster::start()
{
    failover_->start();
    monitor_->start();
    discovery_->start();
    pools_.users().start();
    roles_.start();
    if (cache_ && cache_->shared) cache_->shared->start();
}

awaitable<> cluster::stop_failover()
{
    recovery_->stop();
    co_await recovery_->join();
    failover_->stop();
    co_await failover_->join();
}

awaitable<> cluster::release_slot_copies()
{
    return failover_->release_slot_copies();
}

awaitable<> cluster::stop_monitoring()
{
    co_await discovery_->stop();
    monitor_->stop();
    co_await monitor_->join();
    causal_watch_->stop();
    co_await causal_watch_->join();
    pools_.users().stop();
    roles_.stop();
    co_await pools_.users().join();
    co_await roles_.join();
    if (cache_ && cache_->shared) {
        cache_->shared->stop();
        co_await cache_->shared->join();
    }
}

void cluster::reconfigure(settings_ptr settings, login_rules_ptr login)
{
    const bool is_resized = settings->num_init_children != settings_->num_init_children ||
                            settings->max_pool != settings_->max_pool;
    settings_ = std::move(settings);
    login_ = std::move(login);
    process_.services.figures.restart_server_time();  // to show the effect of the new settings
    roles_.reconfigure(settings_);
    discovery_->reconfigure(settings_);  // also reconfigures the monitor
    failover_->reconfigure(*settings_);
    causal_watch_->reconfigure(settings_);
    pools_.links().set_limits(slot_limits_of(*settings_));
    if (is_resized) {
        checked_limits_.clear();
        for (const auto& node : view_->nodes) check_connection_limit(node);
    }
    pools_.reconfigure(settings_, *login_);
}

void cluster::use_tls(const runtime::tls_contexts& tls)
{
    monitor_->use_tls(tls.servers);
    discovery_->use_tls(tls.servers);
    recovery_->use_tls(tls.servers);
    failover_->use_tls(tls);
    causal_watch_->use_tls(tls.servers);
    pools_.users().use_tls(tls.servers);
    roles_.use_tls(tls.servers);
}

/// Returns the state of the servers as sessions may see it. If pgtorii manages failover, the
/// watchdog decides whether the clients of this node may write.
ha::cluster_view_ptr cluster::allowed_view()
{
    const auto& seen = monitor_->view();
    if (!process_.watchdog || !monitor_->state().config().failover.is_managed) return seen;
    return ha::restricted_view(seen, process_.watchdog->permission(), ++view_count_);
}

void cluster::publish_view()
{
    const auto view = allowed_view();
    if (!publish_to_listeners(view)) return;
    stopping_.on_view(*view_, *view, clock::now());
    // Causal reads fall back to the primary below, before their worker has this view.
    pools_.links().set_shutdown(stopping_.shutdown());
    const int spared = stopping_.spared_node();
    if (spared >= 0) pools_.links().drop_ended();
    if (stopping_.node() >= 0 && !std::exchange(is_watching_stop_, true))
        process_.tasks.spawn([this] { return watch_stopping_primary(); });
    bool is_other_server = false;  // a different server now has the primary's address
    for (const auto& node : view->nodes) {
        const auto id = static_cast<std::size_t>(node.id);
        const auto& before = id < view_->nodes.size() ? view_->nodes[id] : node;
        if (node.id == view->primary)
            is_other_server = node.generation_min != before.generation_min;
        // Close the idle connections to an unusable or changed server. One that is shutting down
        // waits for its connections to close.
        if (!node.is_valid() || (node.is_closed && node.id != spared) ||
            node.generation != before.generation)
            pools_.links().drop_node(node.id);
        const bool is_new =
            &before == &node || before.hostname != node.hostname || before.port != node.port;
        if (is_new && node.port != 0) clear_statistics(node.id);
        check_connection_limit(node);
    }
    for (auto removed = view->nodes.size(); removed < view_->nodes.size(); ++removed)
        pools_.links().drop_node(static_cast<int>(removed));
    // Commits that only the old primary had are lost. Sessions may cache them until their worker
    // receives this view, so each worker invalidates the cache again.
    const bool has_new_primary = cache_ && (view_->primary != view->primary || is_other_server);
    if (has_new_primary) cache_->invalidate_all();
    view_ = view;
    pools_.links().set_primary(view->primary);
    // Do this before the sessions get the view, so that an LSN of the old primary cannot be taken
    // to cover a write on the new one.
    causal_watch_->on_view(*view);
    pools_.users().on_view(view);
    roles_.on_view(view);
    pools_.on_each_context([view, spared, stale_cache = has_new_primary ? cache_.get() : nullptr](
                               cluster_context& context) {
        context.publish(view, spared);
        if (!stale_cache) return;
        pending_writes everything;
        everything.add(stale_cache->tables.of({}, {}));
        everything.begin();
    });
}

/// While the primary rejects logins, closes its idle connections unless they are spared.
awaitable<> cluster::watch_stopping_primary()
{
    constexpr std::chrono::milliseconds period{200};
    const scope_exit finish{[this] { is_watching_stop_ = false; }};
    runtime::timer pause{process_.control.get_executor()};
    while (stopping_.node() >= 0) {
        if (stopping_.spared_node() >= 0) {
            const auto began = clock::now();
            if (const auto found = co_await list_sessions())
                stopping_.on_sessions(found->sessions, began);
            pools_.links().set_shutdown(stopping_.shutdown());
        }
        if (const int node = stopping_.node(); node != stopping_.spared_node()) {
            pools_.on_each_context([this, node](cluster_context& context) {
                context.idle.drop_if(
                    [node](const server_connection& link) { return link.node() == node; });
                pools_.links().drop_node(node);
            });
        }
        pause.expires_after(period);
        const auto wait_result = co_await pause.async_wait(runtime::tuple_token);
        if (std::get<0>(wait_result)) co_return;
    }
}

/// Warns if the pools can exceed the server's connection limit, once for each value of that limit.
void cluster::check_connection_limit(const ha::node_view& node)
{
    if (node.connection_count_max == 0) return;
    const auto index = static_cast<std::size_t>(node.id);
    if (checked_limits_.size() <= index) checked_limits_.resize(index + 1);
    if (std::exchange(checked_limits_[index], node.connection_count_max) ==
        node.connection_count_max) {
        return;
    }
    if (const auto shortage = find_budget_shortage(*settings_, node)) {
        runtime::log::write(
            config::message_level::warning, {},
            {.message = shortage->message, .detail = shortage->detail, .hint = shortage->hint});
    }
}

/// Logs each reason of an outage that outlasts a plain restart, and the end of that outage.
void cluster::log_outage(clock::time_point now)
{
    const auto& outage = view_->outage;
    if (outage.detail.empty() && !std::exchange(logged_outage_, {}).empty())
        runtime::log::write(config::message_level::log, {}, {.message = "writes are served again"});
    if (!outage.stalled_since || now < *outage.stalled_since + ha::outage::grace ||
        std::exchange(logged_outage_, outage.detail) == outage.detail)
        return;
    runtime::log::write(
        config::message_level::warning, {},
        {.message = "writes cannot be served", .detail = outage.detail, .hint = outage.hint});
}

void cluster::sweep(clock::time_point now)
{
    log_outage(now);
    pools_.sweep(*view_, now);
}

}  // namespace pgtorii::core
