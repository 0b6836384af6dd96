#include "core/cluster/defined_cluster.hpp"

#include "config/parameters/database_names.hpp"
#include "core/base/scope_exit.hpp"
#include "core/notify/notification_hub.hpp"

#include <utility>

namespace pgtorii::core {

using runtime::awaitable;

namespace {

/// How often host names are resolved while the cluster is in use; PgBouncer's dns_max_ttl.
constexpr std::chrono::seconds address_lifetime{15};

/// Returns a password in the form of auth_password, or an empty string.
std::string configured_password_of(const credential_ptr& known, std::string_view user)
{
    if (!known) return {};
    if (known->what() == credential::kind::password) return "TEXT" + std::string{known->password()};
    return known->md5_verifier(user);
}

}  // namespace

defined_cluster::defined_cluster(const process_parts& process, std::string name,
                                 paused_databases paused)
    : process_(process),
      name_(std::move(name)),
      settings_(
          derive_settings(*process.settings, config::definition_of(*process.settings, name_))),
      pools_({.control = process.control,
              .tasks = process.tasks,
              .services = process.services,
              .counters = counters_,
              .pins = process.pins,
              .runs = runs_,
              .wake_sampler = [] {}},
             process.budget, settings_),
      hosts_(process.control.get_executor(), process.is_managed),
      lookup_hosts_(process.control.get_executor(), process.is_managed),
      updated_(process.control.get_executor(), clock::time_point::max())
{
    pools_.links().set_primary(0);
    set_paused(std::move(paused));
    pools_.users().start();
}

settings_ptr
defined_cluster::derive_settings(const config::settings& configured,
                                 const config::database_definition_ptr& definition) const
{
    auto derived = config::settings_of(configured, definition);
    if (const auto& user = derived.auth_user; !user.empty()) {
        derived.auth_password =
            configured_password_of(process_.login->find_for_servers(user, definition.get()), user);
    }
    return std::make_shared<const config::settings>(std::move(derived));
}

void defined_cluster::open(std::function<void()> done)
{
    // Posts keep their order, so the worker knows the cluster by the time that it hears of this.
    if (is_open_) return done();
    openers_.push_back(std::move(done));
    if (openers_.size() == 1) process_.tasks.spawn([this] { return update(); });
}

awaitable<> defined_cluster::update()
{
    while (is_updating_) (void)co_await updated_.async_wait(runtime::tuple_token);
    is_updating_ = true;
    const scope_exit finish{[this] {
        is_updating_ = false;
        updated_.cancel();
    }};
    const auto definition = config::definition_of(*process_.settings, name_);
    const bool is_defined = definition && definition->name == name_;
    if (is_defined) {
        co_await apply(process_.settings, definition);
    } else {
        pools_.renew_connections();
        pools_.links().forget_servers();
    }
    if (!is_defined || !openers_.empty()) set_open(is_defined);
    for (const auto& done : std::exchange(openers_, {})) done();
}

/// Each context is made on its worker.
awaitable<> defined_cluster::add_contexts()
{
    auto shared = pools_.services();
    shared.request_health_check = [this](int) { has_failed_connection_ = true; };
    const auto count = static_cast<std::size_t>(process_.services.worker_count);
    const auto made = std::make_shared<std::vector<std::unique_ptr<cluster_context>>>(count);
    for (std::size_t worker = 0; worker < count; ++worker) {
        process_.services.run_on(
            static_cast<int>(worker),
            [this, made, worker, shared, view = hosts_.view()](worker_context& home) {
                auto& context = (*made)[worker] =
                    std::make_unique<cluster_context>(home, pools_.links(), shared, view);
                context->leave_database = [this, &own = *context](const std::string& database) {
                    pools_.leave_database(database);
                    process_.leave_database(own.settings->definition->hosts, database);
                };
            });
    }
    // The workers refer to their contexts by now, so a shutdown must not abandon them.
    co_await boost::asio::this_coro::throw_if_cancelled(false);
    co_await process_.synchronize_workers();
    for (auto& each : *made) pools_.add_context(std::move(each));
    has_contexts_ = true;
    co_await boost::asio::this_coro::throw_if_cancelled(true);
    pools_.set_paused(pools_.paused());
}

awaitable<> defined_cluster::apply(settings_ptr configured,
                                   config::database_definition_ptr definition)
{
    if (!has_contexts_) co_await add_contexts();
    has_failed_connection_ = false;
    auto node = co_await hosts_.resolve(definition->hosts);
    const auto lookup_hosts = config::lookup_hosts_of(*configured, *definition);
    auto lookup_node = node;
    if (lookup_hosts != definition->hosts)
        lookup_node = co_await lookup_hosts_.resolve(lookup_hosts);
    resolved_at_ = clock::now();

    const auto before = settings_;
    const bool is_reloaded = configured != configured_ || process_.login != login_;
    if (is_reloaded) {
        settings_ = derive_settings(*configured, definition);
        configured_ = std::move(configured);
        login_ = process_.login;
        pools_.reconfigure(settings_, *login_);
    }
    pools_.users().use_tls(process_.tls.servers);
    const bool has_moved = definition->hosts != before->definition->hosts ||
                           definition->dbname != before->definition->dbname;
    const bool has_other_users = has_moved || lookup_hosts != lookup_hosts_.hosts() ||
                                 settings_->auth_dbname != before->auth_dbname;
    if (has_other_users) pools_.users().forget();
    lookup_hosts_.adopt(lookup_hosts, std::move(lookup_node), settings_->connect_timeout,
                        has_other_users);
    pools_.users().on_view(lookup_hosts_.view());

    const auto generation = hosts_.view()->at(0).generation;
    const bool has_new_view =
        hosts_.adopt(definition->hosts, std::move(node), settings_->connect_timeout, has_moved);
    if (has_moved) ++edition_;
    if (is_reloaded || has_new_view) publish();
    if (hosts_.view()->at(0).generation == generation) co_return;
    // Until they have the new view, workers open connections to the old addresses.
    co_await process_.synchronize_workers();
    pools_.renew_connections();
}

void defined_cluster::publish()
{
    pools_.on_each_context([this, settings = settings_, tls = process_.tls, view = hosts_.view(),
                            edition = edition_](cluster_context& context) {
        const bool has_moved = std::exchange(context.edition, edition) != edition;
        const bool has_new_addresses = context.view->at(0).generation != view->at(0).generation;
        context.publish(tls);
        if (context.settings != settings) context.publish(settings);
        // Each worker does this, since another may have learned from the old servers meanwhile.
        if (has_moved) pools_.links().forget_servers();
        if (has_new_addresses) pools_.catalogs().replace_all();
        if (context.view != view) context.publish(view);
        if (context.loop.index() != 0) return;
        context.notifications->publish(view);
        if (has_new_addresses) context.notifications->close({});
    });
}

void defined_cluster::set_open(bool is_open)
{
    if (std::exchange(is_open_, is_open) == is_open) return;
    pools_.on_each_context([this, is_open](cluster_context& context) {
        context.worker().set_defined_cluster(name_, is_open ? &context : nullptr);
    });
}

void defined_cluster::set_paused(paused_databases names)
{
    if (!names && !paused_) return;
    paused_ = std::move(names);
    std::set<std::string> all;
    for (const auto& each : {paused_, pools_.paused()}) {
        if (each) all.insert_range(*each);
    }
    const bool has_ended = !paused_ || paused_->size() < all.size();
    pools_.set_paused(std::make_shared<const std::set<std::string>>(std::move(all)));
    if (has_ended) process_.tasks.spawn([this] { return end_pauses(); });
}

awaitable<> defined_cluster::end_pauses()
{
    co_await update();
    pools_.set_paused(paused_);
}

void defined_cluster::sweep(clock::time_point now)
{
    if (!has_contexts_) return;
    // Without a pool, the next client has the hosts resolved again.
    if (!pools_.links().has_pools()) {
        if (now - resolved_at_ >= address_lifetime) set_open(false);
        return;
    }
    pools_.sweep(*hosts_.view(), now);
    const bool is_due = has_failed_connection_ || now - resolved_at_ >= address_lifetime;
    if (is_due && !is_updating_) process_.tasks.spawn([this] { return update(); });
}

awaitable<> defined_cluster::stop()
{
    pools_.users().stop();
    co_await pools_.users().join();
}

}  // namespace pgtorii::core
