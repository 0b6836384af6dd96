#include "core/gate.hpp"

#include "core/cache/shared_results.hpp"
#include "core/catalog/catalog_service.hpp"
#include "core/links/connection_budget.hpp"
#include "core/process_limits.hpp"
#include "core/runtime/keepalive.hpp"
#include "core/runtime/log.hpp"
#include "core/runtime/tls_loading.hpp"
#include "core/service_manager.hpp"
#include "core/session/client_session.hpp"
#include "core/session/worker/session_census.hpp"
#include "core/session/worker/unfinished_writes.hpp"
#include "ha/consensus/agreed_record.hpp"

#include <algorithm>
#include <filesystem>
#include <iterator>
#include <set>
#include <sys/resource.h>

namespace pgtorii::core {

namespace asio = boost::asio;

using runtime::awaitable;
using runtime::tuple_token;

namespace {

constexpr std::chrono::seconds sweep_period{1};

constexpr std::chrono::seconds goodbye_limit{2};

/// One thread, so that a flood of passwords leaves room for queries.
constexpr std::size_t calculation_thread_count = 1;

constexpr std::size_t calculation_count_max = 10'000;

constexpr std::size_t look_up_thread_count = 8;

constexpr std::size_t look_up_count_max = 1'000;

/// Ten thousand clients need as many descriptors: the soft limit is a default for programs that use
/// select().
std::size_t raise_descriptor_limit()
{
    rlimit limit{};
    if (::getrlimit(RLIMIT_NOFILE, &limit) != 0) return 1024;  // the kernel's default
    const auto before = std::exchange(limit.rlim_cur, limit.rlim_max);
    return ::setrlimit(RLIMIT_NOFILE, &limit) == 0 ? limit.rlim_max : before;
}

/// At least what Linux allows by default: all clients come back at once after a restart, and one
/// that finds no place waits for a second before it knocks again.
int backlog_of(const config::settings& settings)
{
    const auto wanted =
        std::int64_t{settings.num_init_children} * settings.listen_backlog_multiplier;
    return static_cast<int>(std::clamp<std::int64_t>(wanted, 4'096, 10'000));
}

/// How long a parked link is kept. Zero: without limit.
std::chrono::seconds idle_life_of(const config::settings& settings)
{
    const auto [shorter, longer] =
        std::minmax(settings.child_life_time, settings.connection_life_time);
    return shorter.count() > 0 ? shorter : longer;
}

int worker_count_of(const config::settings& settings)
{
    if (settings.worker_threads > 0) return settings.worker_threads;
    return static_cast<int>(std::max(1U, std::thread::hardware_concurrency()));
}

}  // namespace

void gate::log(config::message_level level, std::string_view message, std::string_view detail,
               std::string_view hint)
{
    runtime::log::write(level, {}, {.message = message, .detail = detail, .hint = hint});
}

gate::gate(configuration first, node_counters& counters, pin_board& pins, ha::check_board& checks,
           ha::recovery_board& recovery, ha::failover_board& failovers,
           ha::watchdog_board& watchdogs, const local_commands& commands, loader load_again)
    : settings_(std::move(first.settings)),
      login_(std::move(first.login)),
      tls_(runtime::load_tls_now(settings_)),
      tls_settings_(settings_),
      load_again_(std::move(load_again)),
      signals_(control_,
               [this](signal_request request, int number) { on_signal(request, number); }),
      tasks_(control_.get_executor()),
      admin_tasks_(control_.get_executor()),
      pool_(turn_limits_of(*settings_)),
      figures_(worker_count_of(*settings_)),
      causal_([this] { asio::post(control_, [this] { causal_watch_->on_wake(); }); }),
      tables_(table_limits_of(*settings_), clock::now()),
      users_(control_, settings_,
             [this](const credential& gone, std::string_view user) { pool_.retire(gone, user); }),
      cache_(query_cache::make(*settings_, worker_count_of(*settings_),
                               [this] { return causal_.request(); })),
      services_{.make_session = make_client_session,
                .cancels = cancels_,
                .figures = figures_,
                .commands = commands,
                .run_on =
                    [this](int worker, std::function<void(session_home&)> function) {
                        auto& there = *lanes_[static_cast<std::size_t>(worker)];
                        there.loop.post(
                            [home = there.home.get(), work = std::move(function)] { work(*home); });
                    },
                .calculations = calculations_,
                .look_ups = look_ups_,
                .names = names_,
                .worker_count = worker_count_of(*settings_),
                .descriptor_count_max = raise_descriptor_limit(),
                .ask_console =
                    [this](console_question asked, std::function<void(std::string)> deliver) {
                        asio::post(control_,
                                   [this, asked = std::move(asked), deliver = std::move(deliver)] {
                                       admin_tasks_.spawn([this, asked, deliver] {
                                           return answer_console(asked, deliver);
                                       });
                                   });
                    }},
      shared_{.cache = cache_.get(),
              .counters = counters,
              .generations = generations_,
              .causal = causal_,
              .tables = tables_,
              .pins = pins,
              .users = users_,
              .iteration_count = iteration_count_,
              .report_trouble = [this](int node) { monitor_->kick(node, ha::trouble::link_lost); },
              .report_shutdown = [this](int node) { monitor_->kick(node, ha::trouble::shutdown); },
              .report_connected = [this](int node) { monitor_->session_connected(node); },
              .recall_idle =
                  [this] {
                      for (const auto& each : lanes_) {
                          if (each->cluster->idle.count() == 0) continue;
                          each->loop.post([home = each->cluster.get()] {
                              home->idle.release_all(home->loop.now());
                          });
                      }
                  },
              .leave_database =
                  [this](const std::string& name) {
                      on_each_context([this, name](cluster_context& home) {
                          home.idle.drop_if([&name](const server_link& link) {
                              return link.home()->database == name;
                          });
                          // After it: until now this worker may have given some back.
                          pool_.leave_database(name, home.loop.now());
                      });
                  }},
      checks_(checks),
      failovers_(failovers),
      watchdogs_(watchdogs),
      calculations_(calculation_thread_count, calculation_count_max),
      look_ups_(look_up_thread_count, look_up_count_max),
      names_(look_up_thread_count, look_up_count_max)
{
    if (first.watchdog) join_watchdog(*first.watchdog);
    monitor_ = std::make_unique<ha::monitor>(
        control_, settings_, checks,
        watchdog_ ? ha::record_of(watchdog_->newest()) : ha::load_record(*settings_),
        [this](const ha::cluster_view_ptr&) { publish(allowed_view()); });
    monitor_->use_tls(tls_.servers);
    view_ = allowed_view();
    const ha::failover::sessions clients{
        .leave = [this](int node,
                        std::chrono::milliseconds limit) { return wait_until_left(node, limit); },
        .synchronize = [this] { return synchronize_workers(); }};
    failover_ =
        std::make_unique<ha::failover>(control_.get_executor(), *settings_, *monitor_, failovers,
                                       clients, watchdog_.get(), first.discards_status);
    failover_->use_tls(tls_);
    recovery_ = std::make_unique<ha::recovery>(control_, recovery,
                                               [this](int node) { return attach(node); });
    recovery_->use_tls(tls_.servers);
    causal_watch_ = std::make_unique<ha::causal_watch>(control_, settings_, causal_, [this] {
        on_each_context([](cluster_context& home) { home.on_causal_sample(); });
    });
    causal_watch_->use_tls(tls_.servers);
    causal_watch_->on_view(*view_);
    if (cache_ && settings_->memqcache_method == config::cache_store::memcached)
        cache_->shared = std::make_unique<shared_results>(control_, *settings_);
    users_.reconfigure(settings_, login_->names_roles);
    users_.use_tls(tls_.servers);
    users_.on_view(view_);
    derive_ahead(login_, calculations_);
    open_listeners();
    for (int i = 0; i < services_.worker_count; ++i) {
        auto made = std::make_unique<lane>(i);
        made->home = std::make_unique<session_home>(made->loop, services_, settings_, login_, tls_);
        made->cluster = std::make_unique<cluster_context>(*made->home, pool_, shared_, view_);
        homes_.push_back(made->home.get());
        lanes_.push_back(std::move(made));
    }
    for (auto& each : lanes_)
        each->door = std::make_unique<client_door>(*each->home, homes_, listeners_);
}

gate::~gate() = default;

void gate::open_listeners()
{
    const int backlog = backlog_of(*settings_);
    for (auto& given : take_given_sockets()) {
        if (auto made = listening_socket::adopt(std::move(given), settings_->port))
            listeners_.push_back(std::move(*made));
    }
    // Where a service manager listens for us, the configuration has nothing to add.
    const bool has_unix = std::ranges::any_of(listeners_, &listening_socket::is_unix);
    const bool has_tcp = !std::ranges::all_of(listeners_, &listening_socket::is_unix);
    std::set<std::filesystem::path> directories;
    for (const auto& directory : settings_->unix_socket_directories) {
        if (has_unix) break;
        // /var/run is /run, and a second socket there would find the lock of the first.
        std::error_code ignored;
        const auto real = std::filesystem::canonical(directory, ignored);
        if (!real.empty() && !directories.insert(real).second) continue;
        listeners_.push_back(
            listening_socket::open_unix(directory, settings_->port, backlog,
                                        static_cast<unsigned>(settings_->unix_socket_permissions),
                                        settings_->unix_socket_group));
    }
    auto by_tcp = has_tcp ? listening_socket::tcp_sockets{}
                          : listening_socket::open_tcp(settings_->listen_addresses.items,
                                                       settings_->port, backlog);
    if (by_tcp.opened.empty() && !by_tcp.failures.empty())
        throw listen_failure{by_tcp.failures.front()};
    std::ranges::move(by_tcp.opened, std::back_inserter(listeners_));
    if (listeners_.empty()) {
        throw listen_failure{"no socket created for listening",
                             "Set listen_addresses or unix_socket_directories."};
    }
    for (const auto& each : by_tcp.failures)
        log(config::message_level::warning, each.what(), {}, each.hint);
    for (const auto& each : listeners_) {
        runtime::set_keepalive_times(each.fd(), *settings_);
        log(config::message_level::log, fmt::format("listening on {}", each.name()));
    }
}

std::size_t gate::session_count() const
{
    std::size_t count = 0;
    for (const auto& each : lanes_)
        count += each->home->session_count.load(std::memory_order_relaxed);
    return count;
}

void gate::join_watchdog(const ha::watchdog_config& config)
{
    watchdog_ = std::make_unique<ha::watchdog>(control_, settings_, config, watchdogs_, [this] {
        if (cache_) cache_->forget_all();
    });
    watchdog_->use_tls(tls_);
    watchdog_->serve(
        {.look = [this] { return monitor_->state().evidence(); },
         .on_permission = [this] { publish(allowed_view()); },
         .on_agreed = [this](const ha::agreed_state& agreed) { failover_->adopt(agreed); },
         .decide = [this](ha::proposal wanted) { return decide_here(wanted); },
         .obey = [this](ha::member_order what) { return obey(*this, what); }});
    members_ = std::make_unique<member_door>(control_.get_executor(), config, *watchdog_);
}

/// Where we promote servers, the watchdog says whether this member's clients may write.
ha::cluster_view_ptr gate::allowed_view()
{
    const auto& seen = monitor_->view();
    if (!watchdog_ || !monitor_->state().config().failover.is_managed) return seen;
    return ha::restricted_view(seen, watchdog_->permission(), ++view_count_);
}

void gate::publish(ha::cluster_view_ptr view)
{
    bool is_other_server = false;  // at the primary's address
    for (const auto& node : view->nodes) {
        const auto id = static_cast<std::size_t>(node.id);
        const auto& before = id < view_->nodes.size() ? view_->nodes[id] : node;
        if (node.id == view->primary)
            is_other_server = node.generation_min != before.generation_min;
        // One that is ending waits for those who are still there.
        if (!node.is_valid() || node.is_closed || node.generation != before.generation)
            pool_.drop_node(node.id);
        check_budget(node);
    }
    // What the last primary alone had is lost. Its sessions may have read it until they are told.
    const bool is_another = cache_ && (view_->primary != view->primary || is_other_server);
    if (is_another) cache_->forget_all();
    view_ = view;
    pool_.set_primary(view->primary);
    causal_watch_->on_view(*view);  // before sessions see it: see causal_watch
    users_.on_view(view);
    on_each_context([view, ended = is_another ? cache_.get() : nullptr](cluster_context& home) {
        home.publish(view);
        if (!ended) return;
        pending_writes everything;
        everything.add(ended->tables.of({}, {}));
        everything.begin();
    });
}

/// Once for each server and each answer of it.
void gate::check_budget(const ha::node_view& node)
{
    if (node.connection_count_max == 0) return;
    const auto index = static_cast<std::size_t>(node.id);
    if (checked_counts_.size() <= index) checked_counts_.resize(index + 1);
    if (std::exchange(checked_counts_[index], node.connection_count_max) ==
        node.connection_count_max) {
        return;
    }
    if (const auto short_of = find_budget_shortage(*settings_, node)) {
        log(config::message_level::warning, short_of->message, short_of->detail, short_of->hint);
    }
}

void gate::start_workers()
{
    for (auto& each : lanes_) {
        each->thread = std::thread([&loop = each->loop] { loop.run(); });
    }
}

void gate::run(const std::function<void()>& ready)
{
    start_workers();
    tasks_.spawn([this] { return sweep(); });
    if (watchdog_) members_->open();
    failover_->start();
    monitor_->start();
    users_.start();
    if (cache_ && cache_->shared) cache_->shared->start();
    for (auto& each : lanes_) each->loop.post([door = each->door.get()] { door->open(); });
    ready();
    control_.run();
    for (auto& each : lanes_) each->loop.stop();
    for (auto& each : lanes_) each->thread.join();
    // Sessions that were cut short give back what they hold, while pool and registry are there.
    for (auto& each : lanes_) {
        each->door.reset();
        each->home.reset();
        each->cluster.reset();
    }
    listeners_.clear();
}

void gate::on_signal(signal_request request, int signal_number)
{
    switch (request) {
    case signal_request::none: return;
    case signal_request::report_usr1:
        log(config::message_level::log, "Pgpool-II parent process received SIGUSR1");
        return;
    case signal_request::reload: reload(); return;
    case signal_request::stop_smart:
    case signal_request::stop_fast:
    case signal_request::stop_immediate: break;
    }
    const auto by_sigint = stopping_ == stop_mode::draining ? stop_mode::fast : stop_mode::draining;
    const auto mode = request == signal_request::stop_smart  ? stop_mode::smart
                      : request == signal_request::stop_fast ? by_sigint
                                                             : stop_mode::immediate;
    log(config::message_level::log, fmt::format("shutting down by signal {}", signal_number));
    if (watchdog_) watchdog_->stop_alone();
    stop(mode);
}

void gate::stop(stop_mode mode)
{
    const bool is_first = !stopping_;
    if (is_first) tell_service_manager("STOPPING=1");
    if (is_first && paused_) publish_paused({});  // nobody can resume them any more
    // A harder mode overtakes a softer one that is under way; never the other way round.
    if (is_first || mode > *stopping_) stopping_ = mode;
    if (watchdog_ && mode == stop_mode::immediate) watchdog_->stop_alone();
    if (is_first) tasks_.spawn([this] { return shut_down(); });
}

/// Returns when no worker accepts clients any more, and all that came stand in the counts.
awaitable<> gate::close_doors()
{
    for (auto& each : lanes_) each->loop.post([door = each->door.get()] { door->close(); });
    co_await synchronize_workers();
}

/// Returns when every worker has done what was posted to it before.
awaitable<> gate::synchronize_workers()
{
    const auto left = std::make_shared<std::atomic<std::size_t>>(lanes_.size());
    const auto done =
        std::make_shared<runtime::timer>(control_.get_executor(), clock::time_point::max());
    on_each_home([this, left, done](session_home&) {
        if (--*left == 0) asio::post(control_, [done] { done->cancel(); });
    });
    while (*left > 0) (void)co_await done->async_wait(tuple_token);
}

/// Closes each client between two transactions. Returns when none is left, at shutdown_timeout, or
/// when a harder stop has been asked for.
awaitable<> gate::finish_sessions()
{
    if (settings_->shutdown_timeout.count() == 0) co_return;
    // A worker may have handed a client to another one just before its door closed.
    co_await synchronize_workers();
    on_each_home([](session_home& home) { home.finish_sessions(); });
    const auto limit = clock::now() + settings_->shutdown_timeout;
    runtime::timer pause{control_.get_executor()};
    while (session_count() > 0 && *stopping_ == stop_mode::draining) {
        if (clock::now() >= limit) {
            log(config::message_level::log,
                fmt::format("terminating {} sessions after shutdown_timeout", session_count()));
            co_return;
        }
        pause.expires_after(smart_look_period / 5);
        (void)co_await pause.async_wait(tuple_token);
    }
}

/// Ends everything, in order: no new clients, the clients there are, the control plane.
awaitable<> gate::shut_down()
{
    runtime::timer pause{control_.get_executor()};
    co_await close_doors();
    listeners_.clear();
    while (*stopping_ == stop_mode::smart && session_count() > 0) {
        pause.expires_after(smart_look_period);
        (void)co_await pause.async_wait(tuple_token);
    }
    if (*stopping_ == stop_mode::draining) co_await finish_sessions();
    if (*stopping_ != stop_mode::immediate) {
        on_each_home([](session_home& home) { home.end_sessions(); });
        const auto limit = clock::now() + goodbye_limit;
        while (session_count() > 0 && clock::now() < limit && *stopping_ != stop_mode::immediate) {
            pause.expires_after(smart_look_period / 5);
            (void)co_await pause.async_wait(tuple_token);
        }
    }
    if (watchdog_ && *stopping_ != stop_mode::immediate) co_await watchdog_->wait_for_others();
    // Only now: until the last client has gone, an administrator may want to see or hurry it.
    admin_tasks_.stop();
    co_await admin_tasks_.join();
    recovery_->stop();
    co_await recovery_->join();
    failover_->stop();
    co_await failover_->join();
    if (watchdog_) co_await members_->leave(*stopping_ != stop_mode::immediate);
    monitor_->stop();
    co_await monitor_->join();
    causal_watch_->stop();
    co_await causal_watch_->join();
    users_.stop();
    co_await users_.join();
    if (cache_ && cache_->shared) {
        cache_->shared->stop();
        co_await cache_->shared->join();
    }
    signals_.stop();
    runtime::log::tell_repeats(clock::time_point::max());
    log(config::message_level::log, "Pgpool-II system is shutdown");
    // The last task of the group can't join its own group: run() ends when nothing is left to wait
    // for.
    tasks_.stop();
}

/// min_pool_size links to each server, before clients want them.
void gate::open_missing_links()
{
    const auto wanted = static_cast<std::size_t>(settings_->min_pool_size);
    if (!settings_->connection_cache) return;
    for (auto& [pool, node] : pool_.missing_links(wanted)) {
        if (!view_->is_valid(node) || is_paused(pool->database)) continue;
        auto& there = *lanes_[next_opener_++ % lanes_.size()];
        there.loop.post([home = there.cluster.get(), of = pool, at = node] {
            home->catalog().open_spare(of, at);
        });
    }
}

/// Once a second: parked links that have ended or are past their time, pools that nobody
/// uses, what workers keep for sessions that don't come, and log entries that were held back.
awaitable<> gate::sweep()
{
    runtime::timer pause{control_.get_executor()};
    for (;;) {
        pause.expires_after(sweep_period);
        const auto [stopped] = co_await pause.async_wait(tuple_token);
        if (stopped) co_return;
        const auto now = clock::now();
        runtime::log::tell_repeats(now);
        if (pool_.has_strangers()) shared_.recall_idle();
        pool_.drop_ended();
        pool_.expire(now, idle_life_of(*settings_),
                     static_cast<std::size_t>(settings_->min_pool_size),
                     settings_->server_lifetime);
        open_missing_links();
        for (const auto& each : lanes_) {
            if (each->cluster->idle.count() == 0 && each->cluster->unfinished().count() == 0)
                continue;
            each->loop.post([home = each->cluster.get(), now] {
                home->idle.release_unused_since(now - sweep_period);
                home->unfinished().look();
            });
        }
    }
}

}  // namespace pgtorii::core
