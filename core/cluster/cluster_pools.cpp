#include "core/cluster/cluster_pools.hpp"

#include "core/catalog/catalog_service.hpp"
#include "core/runtime/log/log.hpp"
#include "core/session/worker/session_census.hpp"

#include <boost/asio/post.hpp>

#include <algorithm>
#include <utility>

namespace pgtorii::core {

using runtime::awaitable;

namespace {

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

awaitable<std::optional<census>> collect_census(boost::asio::io_context& control,
                                                const process_services& services,
                                                census_scope scope)
{
    const auto until = clock::now() + census_wait_limit;
    const auto done = std::make_shared<runtime::timer>(control.get_executor(), until);
    const auto wake = [&control, done] { boost::asio::post(control, [done] { done->cancel(); }); };
    const auto collector = start_census(services, wake, scope);
    while (!collector->is_complete() && clock::now() < until) {
        const auto woken = co_await done->async_wait(runtime::tuple_token);
        static_cast<void>(woken);
    }
    if (!collector->is_complete()) co_return std::nullopt;
    co_return census{
        .sessions = collector->collect(), .parked = {}, .queries = collector->collect_queries()};
}

cluster_pools::cluster_pools(owner_parts owner, std::shared_ptr<shared_budget> budget,
                             settings_ptr settings)
    : owner_(std::move(owner)),
      settings_(std::move(settings)),
      links_(std::move(budget), std::bind_front(&cluster_pools::recall_slots, this)),
      causal_(owner_.wake_sampler),
      tables_(table_limits_of(*settings_), clock::now()),
      users_(owner_.control, settings_,
             [this](const credential& gone, std::string_view user) { links_.retire(gone, user); })
{
}

cluster_pools::~cluster_pools() = default;

cluster_services cluster_pools::services()
{
    return {.counters = owner_.counters,
            .generations = catalogs_,
            .causal = causal_,
            .tables = tables_,
            .pins = owner_.pins,
            .runs = owner_.runs,
            .users = users_,
            .iteration_count = iteration_count_,
            .request_health_check = [](int) {},
            .report_connected = [](int) {},
            .recall_idle = [this] { recall_idle(); },
            .leave_database = [this](const std::string& name) { leave_database(name); }};
}

void cluster_pools::add_context(std::unique_ptr<cluster_context> context)
{
    if (!notifications_) notifications_ = &context->host_notifications();
    context->notifications = notifications_;
    contexts_.push_back(std::move(context));
}

void cluster_pools::destroy_contexts()
{
    notifications_ = nullptr;
    std::exchange(contexts_, {}).clear();  // a destructor may recall pool slots
}

void cluster_pools::reconfigure(settings_ptr settings, const login_rules& login)
{
    settings_ = std::move(settings);
    tables_.set_limits(table_limits_of(*settings_));
    users_.reconfigure(settings_, login.names_roles);
}

void cluster_pools::renew_connections(const std::string& name)
{
    links_.renew(name);
    on_each_context([this](cluster_context& context) {
        context.idle.drop_if(
            [this](const server_connection& link) { return links_.is_outdated(link); });
        if (!context.settings || !context.settings->server_fast_close) return;
        context.worker().for_each_session_in(context,
                                             [](hosted_session& each) { each.on_view_changed(); });
    });
}

void cluster_pools::recall_idle()
{
    for (const auto& context : contexts_) {
        auto* const each = context.get();
        if (each->idle.count() == 0 && each->deferred_checks.is_empty()) continue;
        each->loop.post([each] {
            each->idle.release_unkept();
            each->deferred_checks.recall();
        });
    }
}

std::size_t cluster_pools::recall_slots(slot_recall wanted, const std::function<void()>& done)
{
    std::size_t count = 0;
    for (std::size_t worker = 0; worker < contexts_.size(); ++worker) {
        auto* const each = contexts_[worker].get();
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

void cluster_pools::leave_database(const std::string& database)
{
    on_each_context([this, database](cluster_context& context) {
        context.idle.drop_if([&database](const server_connection& link) {
            return link.owning_pool()->database == database;
        });
        // Close the shared pool's connections second: until now this worker may have released
        // connections to it.
        links_.leave_database(database, context.loop.now());
        context.deferred_checks.recall();
    });
}

/// Opens min_pool_size connections to each node before clients need them.
void cluster_pools::open_spare_connections(const ha::cluster_view& view)
{
    const auto wanted = static_cast<std::size_t>(settings_->min_pool_size);
    if (!settings_->connection_cache) return;
    for (auto& [pool, node] : links_.missing_links(wanted)) {
        if (!view.is_valid(node) || is_paused(pool->name)) continue;
        auto* const opener = contexts_[next_opener_++ % contexts_.size()].get();
        opener->loop.post([opener, of = pool, at = node] { opener->catalog().open_spare(of, at); });
    }
}

void cluster_pools::sweep(const ha::cluster_view& view, clock::time_point now)
{
    links_.drop_ended();
    links_.expire(now, idle_life_of(*settings_), static_cast<std::size_t>(settings_->min_pool_size),
                  settings_->server_lifetime);
    open_spare_connections(view);
    auto loads = links_.loads(now, false);
    for (auto& each : links_.take_failed_checkouts()) loads.push_back(std::move(each));
    if (auto full = full_pools_.take_due(loads, now))
        owner_.tasks.spawn([this, load = std::move(*full)] { return log_full_pool(load); });
    for (const auto& context : contexts_) {
        auto* const each = context.get();
        if (each->idle.count() == 0 && each->unfinished().count() == 0) continue;
        each->loop.post([each, now] {
            each->idle.release_unused_since(now - sweep_period);
            each->unfinished().poll();
        });
    }
}

awaitable<> cluster_pools::log_full_pool(pool_load full)
{
    const auto found =
        co_await collect_census(owner_.control, owner_.services, census_scope::sessions);
    const auto entry = full_pool_log::describe(full, found ? std::span{found->sessions}
                                                           : std::span<const session_facts>{});
    runtime::log::write(config::message_level::warning, {},
                        {.message = entry.message, .detail = entry.detail, .hint = entry.hint});
}

bool cluster_pools::is_paused(const std::string& name) const
{
    return paused_ && (paused_->contains(std::string{}) || paused_->contains(name));
}

void cluster_pools::set_paused(paused_databases names)
{
    paused_ = std::move(names);
    users_.set_lingering(!paused_);
    on_each_context([paused = paused_](cluster_context& context) { context.publish(paused); });
}

bool cluster_pools::close_unused(const std::string& name)
{
    if (links_.link_count_of(name) == 0) return true;
    links_.drop_parked(name);
    on_each_context([name](cluster_context& context) {
        context.idle.drop_if([&name](const server_connection& link) {
            return name.empty() || link.owning_pool()->name == name;
        });
    });
    return links_.link_count_of(name) == 0;
}

void cluster_pools::end_sessions(const std::string& name)
{
    on_each_context([name](cluster_context& context) { context.end_sessions_of(name); });
}

}  // namespace pgtorii::core
