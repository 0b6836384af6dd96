#include "core/cluster/cluster_set.hpp"

#include "config/parameters/database_names.hpp"
#include "core/notify/notification_hub.hpp"

#include <boost/asio/post.hpp>

#include <algorithm>
#include <limits>
#include <unordered_map>
#include <utility>

namespace pgtorii::core {

using runtime::awaitable;

namespace {

/// Finds the limits of a user and a defined name. As in PgBouncer, the user's values come first.
class defined_limits {
public:
    explicit defined_limits(settings_ptr settings) : settings_(std::move(settings))
    {
        for (const auto& [each] : settings_->database_definitions) {
            if (each) databases_.emplace(each->name, each.get());
        }
        for (const auto& [each] : settings_->user_definitions) {
            if (each) users_.emplace(each->name, each.get());
        }
    }

    defined_pool_limits of(const std::string& user_name, const std::string& name) const
    {
        static const config::database_definition no_database;
        static const config::user_definition no_user;
        auto found = databases_.find(name);
        if (found == databases_.end())
            found = databases_.find(config::database_definition::fallback_name);
        const auto& database = found == databases_.end() ? no_database : *found->second;
        const auto& user = users_.contains(user_name) ? *users_.at(user_name) : no_user;
        const auto first_of = [](std::optional<int> own, std::optional<int> next, int last) {
            return static_cast<std::size_t>(own.value_or(next.value_or(last)));
        };
        return {.pool = first_of(user.pool_size, database.pool_size, settings_->default_pool_size),
                .reserve = first_of(user.reserve_pool_size, database.reserve_pool_size,
                                    settings_->reserve_pool_size),
                .user = first_of(user.max_user_connections, {}, settings_->max_user_connections),
                .database =
                    first_of({}, database.max_db_connections, settings_->max_db_connections)};
    }

private:
    settings_ptr settings_;
    std::unordered_map<std::string_view, const config::database_definition*> databases_;
    std::unordered_map<std::string_view, const config::user_definition*> users_;
};

slot_limits defined_slot_limits_of(const settings_ptr& settings)
{
    // Clients can invent user names, each of which has a pool.
    constexpr std::size_t unauthenticated_count_max = 20;
    return {.count_max = std::numeric_limits<std::int32_t>::max(),
            .queue_count_max = static_cast<std::size_t>(settings->query_wait_queue_max),
            .unauthenticated_count_max = unauthenticated_count_max,
            .of_definitions = std::bind_front(&defined_limits::of,
                                              std::make_shared<const defined_limits>(settings))};
}

bool has_timeouts(const config::settings& settings)
{
    const auto has_own = [](const config::user_slot& each) {
        return each.definition &&
               (each.definition->query_timeout || each.definition->transaction_timeout);
    };
    return settings.query_timeout.count() > 0 || settings.transaction_timeout.count() > 0 ||
           std::ranges::any_of(settings.user_definitions, has_own);
}

std::shared_ptr<const std::set<std::string>> shared_names(std::set<std::string> names)
{
    return names.empty() ? nullptr
                         : std::make_shared<const std::set<std::string>>(std::move(names));
}

}  // namespace

cluster_set::cluster_set(const cluster::process_parts& process, cluster_status& status,
                         const settings_ptr& settings, const login_rules_ptr& login,
                         const runtime::tls_contexts& tls, bool discards_status)
    : managed_(process, status, settings, login, tls, discards_status),
      process_{.control = process.control,
               .tasks = process.tasks,
               .services = process.services,
               .synchronize_workers = process.synchronize_workers,
               .settings = settings,
               .login = login,
               .tls = tls,
               .pins = status.pins,
               .budget = std::make_shared<shared_budget>(defined_slot_limits_of(settings)),
               .is_managed = std::bind_front(&cluster_set::is_managed, this),
               .leave_database =
                   [this](std::vector<config::server_host> hosts, std::string database) {
                       boost::asio::post(process_.control,
                                         std::bind_front(&cluster_set::leave_database, this,
                                                         std::move(hosts), std::move(database)));
                   }},
      login_(login)
{
}

void cluster_set::open(std::string definition, std::function<void()> done)
{
    boost::asio::post(
        process_.control, [this, name = std::move(definition), done = std::move(done)] {
            if (is_stopped_) return;
            const auto found = config::definition_of(*process_.settings, name);
            if (!found || found->name != name) return done();
            auto& cluster = defined_[name];
            if (!cluster)
                cluster = std::make_unique<defined_cluster>(process_, name, paused_for(name));
            cluster->open(done);
        });
}

bool cluster_set::is_managed(const ha::socket_address& address) const
{
    return std::ranges::any_of(managed_.view()->nodes, [&address](const ha::node_view& node) {
        return std::ranges::contains(node.addresses, address);
    });
}

void cluster_set::leave_database(const std::vector<config::server_host>& hosts,
                                 const std::string& database)
{
    for (const auto& [name, each] : defined_) {
        if (std::ranges::find_first_of(hosts, each->hosts()) == hosts.end()) continue;
        each->pools().leave_database(database);
        each->pools().users().leave(database);
    }
}

void cluster_set::reconfigure()
{
    apply_password_changes(*std::exchange(login_, process_.login), *process_.login,
                           [this](const credential& gone, std::string_view user) {
                               for (auto* const each : pools_of({}))
                                   each->links().retire(gone, user);
                           });
    managed_.use_tls(process_.tls);
    managed_.reconfigure(process_.settings, process_.login);
    process_.budget->set_limits(defined_slot_limits_of(process_.settings));
    if (!paused_.empty()) publish_paused();  // a name may now belong to another cluster
}

awaitable<> cluster_set::update_defined()
{
    // The map's iterators survive the insertions that may happen meanwhile.
    for (const auto& [name, each] : defined_) co_await each->update();
}

void cluster_set::sweep(clock::time_point now)
{
    managed_.sweep(now);
    for (const auto& [name, each] : defined_) each->sweep(now);
    if (!has_timeouts(*process_.settings)) return;
    managed_.pools().on_each_context([](cluster_context& context) {
        context.worker().for_each_session([](hosted_session& each) { each.check_timeouts(); });
    });
}

awaitable<> cluster_set::stop_monitoring()
{
    is_stopped_ = true;
    co_await managed_.stop_monitoring();
    for (const auto& [name, each] : defined_) co_await each->stop();
}

void cluster_set::destroy_contexts()
{
    for (auto* const each : pools_of({})) each->destroy_contexts();
}

std::string cluster_set::pool_name_of(const std::string& name) const
{
    if (name.empty() || config::definition_of(*process_.settings, name)) return name;
    return config::server_database_of(*process_.settings, name);
}

std::vector<cluster_pools*> cluster_set::pools_of(const std::string& name)
{
    std::vector<cluster_pools*> found;
    const auto definition =
        name.empty() ? nullptr : config::definition_of(*process_.settings, name);
    if (!definition) found.push_back(&managed_.pools());
    for (const auto& [defined, each] : defined_) {
        if (name.empty() || (definition && definition->name == defined))
            found.push_back(&each->pools());
    }
    return found;
}

bool cluster_set::is_paused(const std::string& name) const
{
    if (name.empty() || config::definition_of(*process_.settings, name))
        return paused_.contains(name);
    return pauses_managed_ && std::ranges::any_of(paused_, [&](const std::string& each) {
               return !config::definition_of(*process_.settings, each) &&
                      pool_name_of(each) == pool_name_of(name);
           });
}

void cluster_set::set_paused(const std::string& name, bool is_paused)
{
    const bool is_defined = config::definition_of(*process_.settings, name) != nullptr;
    if (is_paused) {
        paused_.insert(name);
    } else if (name.empty() || is_defined) {
        paused_.erase(name);
    } else {
        std::erase_if(paused_, [&](const std::string& each) {
            return !config::definition_of(*process_.settings, each) &&
                   pool_name_of(each) == pool_name_of(name);
        });
    }
    publish_paused();
}

std::shared_ptr<void> cluster_set::defer_resumes()
{
    ++deferral_count_;
    return {this, [](cluster_set* self) {
                if (--self->deferral_count_ == 0 && !self->paused_targets_.empty())
                    self->publish_paused();
            }};
}

void cluster_set::resume_managed()
{
    pauses_managed_ = false;
    if (!paused_targets_.empty()) publish_paused();
}

void cluster_set::publish_paused()
{
    std::erase_if(paused_targets_, [this](const auto& each) {
        return deferral_count_ == 0 && !paused_.contains(each.name);
    });
    for (const auto& name : paused_) {
        const auto definition =
            name.empty() ? nullptr : config::definition_of(*process_.settings, name);
        paused_targets_.emplace(name, definition != nullptr,
                                definition ? definition->name : pool_name_of(name));
    }
    std::set<std::string> managed;
    for (const auto& each : paused_targets_) {
        if (pauses_managed_ && !each.is_defined) managed.insert(each.target);
    }
    managed_.set_paused(shared_names(std::move(managed)));
    for (const auto& [name, each] : defined_) each->set_paused(paused_for(name));
}

/// Leaves out the names of other clusters, because a cluster with a pause is slower. The name of
/// its auth_dbname stays, so that it closes the connection of its lookups.
paused_databases cluster_set::paused_for(const std::string& definition) const
{
    if (paused_targets_.empty()) return nullptr;
    const auto defined = config::definition_of(*process_.settings, definition);
    std::set<std::string> names;
    for (const auto& each : paused_targets_) {
        if (each.name.empty() || (defined && each.name == defined->auth_dbname) ||
            (each.is_defined && each.target == definition))
            names.insert(each.name);
    }
    return shared_names(std::move(names));
}

/// Returns true if no connection of that paused name is left, whichever cluster has served it.
bool cluster_set::close_unused(const std::string& name)
{
    bool is_unused = true;
    for (auto* const each : pools_of(name)) is_unused &= each->close_unused(pool_name_of(name));
    if (name.empty()) return is_unused;
    for (const auto& definition : {name, std::string{config::database_definition::fallback_name}}) {
        if (const auto found = defined_.find(definition); found != defined_.end())
            is_unused &= found->second->pools().close_unused(name);
    }
    for (const auto& each : paused_targets_) {
        if (each.name == name && !each.is_defined)
            is_unused &= managed_.pools().close_unused(each.target);
    }
    return is_unused;
}

awaitable<bool> cluster_set::wait_until_unused(std::string name, std::function<bool()> is_wanted)
{
    constexpr std::chrono::milliseconds poll_period{50};
    runtime::timer poll{process_.control.get_executor()};
    // A worker that does not know of the pause yet may still begin a transaction.
    co_await process_.synchronize_workers();
    for (;;) {
        if (!is_paused(name) || !is_wanted()) co_return false;
        if (close_unused(name)) break;
        poll.expires_after(poll_period);
        (void)co_await poll.async_wait(runtime::tuple_token);
    }
    for (auto* const each : pools_of(name)) {
        if (each != &managed_.pools() && each->notifications()) each->notifications()->close(name);
    }
    co_return true;
}

void cluster_set::reconnect(const std::string& name)
{
    for (auto* const each : pools_of(name)) {
        if (each == &managed_.pools() && !name.empty())
            each->leave_database(pool_name_of(name));
        else
            each->renew_connections(name);
        each->users().reconnect();
    }
}

void cluster_set::end_sessions(const std::string& name)
{
    for (auto* const each : pools_of(name)) each->end_sessions(pool_name_of(name));
    managed_.pools().on_each_context([name](cluster_context& context) {
        context.worker().for_each_session([&name](hosted_session& each) {
            const auto facts = each.describe();
            if (facts.has_outdated_definition && facts.login_database == name) each.wake(event_end);
        });
    });
}

void cluster_set::set_disabled(const std::string& name, bool is_disabled)
{
    if (is_disabled)
        disabled_.insert(name);
    else
        disabled_.erase(name);
    managed_.pools().on_each_context([names = shared_names(disabled_)](cluster_context& context) {
        context.worker().disabled_databases = names;
    });
}

awaitable<std::optional<census>> cluster_set::list_sessions()
{
    auto found =
        co_await collect_census(process_.control, process_.services, census_scope::sessions);
    if (!found) co_return std::nullopt;
    for (auto* const each : pools_of({})) found->parked.append_range(each->links().parked_links());
    found->link_count_max = managed_.pools().links().link_count_max();
    co_return found;
}

std::vector<pool_load> cluster_set::defined_pool_loads() const
{
    std::vector<pool_load> loads;
    for (const auto& [name, each] : defined_)
        loads.append_range(each->pools().links().loads(clock::now(), true));
    return loads;
}

wait_counts cluster_set::count_waits() const
{
    const auto managed = managed_.count_links();
    wait_counts defined;
    for (const auto& [name, each] : defined_) {
        const auto counts = each->pools().links().count_links();
        defined.waiting_sessions = counts.waiting_sessions;  // of the budget that all share
        defined.failed_checkouts += counts.failed_checkouts;
    }
    return {.waiting_sessions = managed.waiting_sessions + defined.waiting_sessions,
            .failed_checkouts = managed.failed_checkouts + defined.failed_checkouts};
}

std::vector<ha::resolved_host> cluster_set::defined_hosts() const
{
    std::vector<ha::resolved_host> hosts;
    for (const auto& [name, each] : defined_) hosts.append_range(each->view()->at(0).hosts);
    return hosts;
}

}  // namespace pgtorii::core
