#include "core/cluster/cluster.hpp"

#include "core/base/scope_exit.hpp"
#include "core/cache/shared_results.hpp"
#include "core/catalog/catalog_service.hpp"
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

routing::written_table_clock::limits table_limits_of(const config::settings& settings)
{
    return {.table_count_max = static_cast<std::size_t>(settings.track_table_mutation_table_size),
            .cold_start = settings.track_table_mutation_cold_start_duration,
            .staleness_max = settings.track_table_mutation_max_staleness};
}

/// How long an idle connection is kept. Zero means no limit.
std::chrono::seconds idle_life_of(const config::settings& settings)
{
    const auto [shorter, longer] =
        std::minmax(settings.child_life_time, settings.connection_life_time);
    return shorter.count() > 0 ? shorter : longer;
}

}  // namespace

cluster::cluster(process_parts process, cluster_status& status, settings_ptr settings,
                 login_rules_ptr login, const runtime::tls_contexts& tls, bool discards_status)
    : process_(std::move(process)),
      status_(status),
      settings_(std::move(settings)),
      login_(std::move(login)),
      pool_(slot_limits_of(*settings_), std::bind_front(&cluster::recall_slots, this)),
      causal_(
          [this] { boost::asio::post(process_.control, [this] { causal_watch_->on_wake(); }); }),
      tables_(table_limits_of(*settings_), clock::now()),
      users_(process_.control, settings_,
             [this](const credential& gone, std::string_view user) { pool_.retire(gone, user); }),
      roles_(process_.control, pool_, settings_,
             [this](const std::vector<lockout_order>& orders) {
                 on_each_context([orders](cluster_context& each) { each.lock_out(orders); });
             }),
      cache_(query_cache::make(*settings_, process_.services.worker_count,
                               [this] { return causal_.request(); }))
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
            on_each_context([node](cluster_context& context) {
                context.evict_idle_sessions(node, node_wait::transactions);
            });
        },
        [this] {
            on_each_context([](cluster_context& context) { context.deferred_checks.recall(); });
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
    causal_watch_ = std::make_unique<ha::causal_watch>(control, settings_, causal_, [this] {
        on_each_context([](cluster_context& context) { context.on_causal_sample(); });
    });
    monitor_->on_locked_database([this](int node, const std::string& database) {
        roles_.leave(database);
        users_.leave(database);
        discovery_->leave(database);
        causal_watch_->leave(node, database);
    });
    if (cache_ && settings_->memqcache_method == config::cache_store::memcached)
        cache_->shared = std::make_unique<shared_results>(control, *settings_);
    users_.reconfigure(settings_, login_->names_roles);
    use_tls(tls);
    causal_watch_->on_view(*view_);
    users_.on_view(view_);
    roles_.on_view(view_);
}

cluster::~cluster() = default;

std::unique_ptr<cluster_context> cluster::make_context(worker_context& home)
{
    cluster_services shared{
        .cache = cache_.get(),
        .counters = status_.counters,
        .generations = generations_,
        .causal = causal_,
        .tables = tables_,
        .pins = status_.pins,
        .runs = status_.runs,
        .users = users_,
        .iteration_count = iteration_count_,
        .request_health_check = [this](int node) { monitor_->kick(node, ha::trouble::link_lost); },
        .was_absent = [this](int node,
                             clock::time_point since) { return monitor_->was_absent(node, since); },
        .report_shutdown = [this](int node) { monitor_->kick(node, ha::trouble::shutdown); },
        .report_disk_full = [this](int node) { monitor_->kick(node, ha::trouble::disk_full); },
        .report_connected = [this](int node) { monitor_->session_connected(node); },
        .recall_idle = [this] { recall_idle(); },
        .leave_database = [this](const std::string& name) { leave_database(name); },
        .watch_role = [this](const auto&... login) { roles_.watch(login...); }};
    auto made = std::make_unique<cluster_context>(home, pool_, std::move(shared), view_);
    if (!notifications_) notifications_ = &made->host_notifications();
    made->notifications = notifications_;
    contexts_.push_back(made.get());
    return made;
}

void cluster::start()
{
    failover_->start();
    monitor_->start();
    discovery_->start();
    users_.start();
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
    users_.stop();
    roles_.stop();
    co_await users_.join();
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
    const auto running = std::exchange(login_, std::move(login));
    apply_password_changes(
        *running, *login_,
        [this](const credential& gone, std::string_view user) { pool_.retire(gone, user); });
    process_.services.figures.restart_server_time();  // to show the effect of the new settings
    roles_.reconfigure(settings_);
    discovery_->reconfigure(settings_);  // also reconfigures the monitor
    failover_->reconfigure(*settings_);
    causal_watch_->reconfigure(settings_);
    tables_.set_limits(table_limits_of(*settings_));
    pool_.set_limits(slot_limits_of(*settings_));
    if (is_resized) {
        checked_limits_.clear();
        for (const auto& node : view_->nodes) check_connection_limit(node);
    }
    users_.reconfigure(settings_, login_->names_roles);
}

void cluster::use_tls(const runtime::tls_contexts& tls)
{
    monitor_->use_tls(tls.servers);
    discovery_->use_tls(tls.servers);
    recovery_->use_tls(tls.servers);
    failover_->use_tls(tls);
    causal_watch_->use_tls(tls.servers);
    users_.use_tls(tls.servers);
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
    pool_.set_shutdown(stopping_.shutdown());
    const int spared = stopping_.spared_node();
    if (spared >= 0) pool_.drop_ended();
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
            pool_.drop_node(node.id);
        const bool is_new =
            &before == &node || before.hostname != node.hostname || before.port != node.port;
        if (is_new && node.port != 0) clear_statistics(node.id);
        check_connection_limit(node);
    }
    for (auto removed = view->nodes.size(); removed < view_->nodes.size(); ++removed)
        pool_.drop_node(static_cast<int>(removed));
    // Commits that only the old primary had are lost. Sessions may cache them until their worker
    // receives this view, so each worker invalidates the cache again.
    const bool has_new_primary = cache_ && (view_->primary != view->primary || is_other_server);
    if (has_new_primary) cache_->invalidate_all();
    view_ = view;
    pool_.set_primary(view->primary);
    // Do this before the sessions get the view, so that an LSN of the old primary cannot be taken
    // to cover a write on the new one.
    causal_watch_->on_view(*view);
    users_.on_view(view);
    roles_.on_view(view);
    on_each_context([view, spared, stale_cache = has_new_primary ? cache_.get() : nullptr](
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
            pool_.set_shutdown(stopping_.shutdown());
        }
        if (const int node = stopping_.node(); node != stopping_.spared_node()) {
            on_each_context([this, node](cluster_context& context) {
                context.idle.drop_if(
                    [node](const server_connection& link) { return link.node() == node; });
                pool_.drop_node(node);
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

void cluster::renew_connections()
{
    pool_.renew();
    on_each_context([this](cluster_context& context) {
        context.idle.drop_if(
            [this](const server_connection& link) { return pool_.is_outdated(link); });
    });
}

void cluster::recall_idle()
{
    for (auto* const each : contexts_) {
        if (each->idle.count() == 0 && each->deferred_checks.is_empty()) continue;
        each->loop.post([each] {
            each->idle.release_unkept();
            each->deferred_checks.recall();
        });
    }
}

std::size_t cluster::recall_slots(slot_recall wanted, const std::function<void()>& done)
{
    std::size_t count = 0;
    for (std::size_t worker = 0; worker < contexts_.size(); ++worker) {
        auto* const each = contexts_[worker];
        if (!(wanted.workers & slot_recall::bit_of(worker))) continue;
        if (wanted.server == primary_budget && !each->deferred_checks.is_empty())
            each->loop.post([each] { each->deferred_checks.wake(); });
        if (each->idle.count(wanted.server) == 0) continue;
        ++count;
        each->loop.post([each, done] {
            each->idle.release_for_waiters(done != nullptr);
            if (done) done();
        });
    }
    return count;
}

void cluster::leave_database(const std::string& database)
{
    on_each_context([this, database](cluster_context& context) {
        context.idle.drop_if([&database](const server_connection& link) {
            return link.owning_pool()->database == database;
        });
        // Close the shared pool's connections second: until now this worker may have released
        // connections to it.
        pool_.leave_database(database, context.loop.now());
        context.deferred_checks.recall();
    });
}

/// Opens min_pool_size connections to each node before clients need them.
void cluster::open_spare_connections()
{
    const auto wanted = static_cast<std::size_t>(settings_->min_pool_size);
    if (!settings_->connection_cache) return;
    for (auto& [pool, node] : pool_.missing_links(wanted)) {
        if (!view_->is_valid(node) || is_paused(pool->database)) continue;
        auto* const opener = contexts_[next_opener_++ % contexts_.size()];
        opener->loop.post([opener, of = pool, at = node] { opener->catalog().open_spare(of, at); });
    }
}

void cluster::sweep(clock::time_point now)
{
    log_outage(now);
    pool_.drop_ended();
    pool_.expire(now, idle_life_of(*settings_), static_cast<std::size_t>(settings_->min_pool_size),
                 settings_->server_lifetime);
    open_spare_connections();
    auto loads = pool_.loads(now, false);
    for (auto& each : pool_.take_failed_checkouts()) loads.push_back(std::move(each));
    if (auto full = full_pools_.take_due(loads, now))
        process_.tasks.spawn([this, load = std::move(*full)] { return log_full_pool(load); });
    for (auto* const each : contexts_) {
        if (each->idle.count() == 0 && each->unfinished().count() == 0) continue;
        each->loop.post([each, now] {
            each->idle.release_unused_since(now - sweep_period);
            each->unfinished().poll();
        });
    }
}

}  // namespace pgtorii::core
