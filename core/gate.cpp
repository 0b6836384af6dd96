#include "core/gate.hpp"

#include "core/abandoned_connections.hpp"
#include "core/address_clients.hpp"
#include "core/base/counted.hpp"
#include "core/peers/cancel_forwarder.hpp"
#include "core/peers/peer_cancel.hpp"
#include "core/runtime/log/log.hpp"
#include "core/runtime/loop/worker_count.hpp"
#include "core/runtime/net/keepalive.hpp"
#include "core/runtime/tls/tls_loading.hpp"
#include "core/service_manager.hpp"
#include "core/session/client_session.hpp"
#include "ha/client/password_source_io.hpp"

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

/// How often a shutdown checks whether the sessions have ended.
constexpr std::chrono::milliseconds smart_look_period{50};

constexpr std::chrono::seconds goodbye_limit{2};

/// Half of the service's TimeoutStopSec.
constexpr std::chrono::seconds failover_wait_limit{30};

/// A server that does not respond must not keep the process in the state `starting`.
constexpr std::chrono::seconds first_check_limit{5};

/// One thread, so that a flood of passwords leaves room for queries.
constexpr std::size_t calculation_thread_count = 1;

constexpr std::size_t calculation_count_max = 10'000;

constexpr std::size_t look_up_thread_count = 8;

constexpr std::size_t look_up_count_max = 1'000;

/// Each waiting analysis holds a copy of its statement. Further ones run on their worker.
constexpr std::size_t analysis_count_max = 64;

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

}  // namespace

void gate::log(config::message_level level, std::string_view message, std::string_view detail,
               std::string_view hint)
{
    runtime::log::write(level, {}, {.message = message, .detail = detail, .hint = hint});
}

gate::gate(configuration first, cluster_status& status, ha::shared_watchdog_report& watchdogs,
           const local_commands& commands, startup_files files)
    : settings_(std::move(first.settings)),
      login_(std::move(first.login)),
      tls_(runtime::load_tls_now(settings_)),
      passwords_(std::make_unique<ha::password_source>(control_.get_executor(), *settings_)),
      reloader_(control_.get_executor(), std::move(files), settings_, login_,
                std::bind_front(&gate::install, this)),
      signals_(control_,
               [this](signal_request request, int number) { on_signal(request, number); }),
      tasks_(control_.get_executor()),
      admin_tasks_(control_.get_executor()),
      figures_(runtime::worker_count_of(*settings_)),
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
                .analyses = analyses_,
                .worker_count = runtime::worker_count_of(*settings_),
                .descriptor_count_max = raise_descriptor_limit(),
                .ask_console =
                    [this](console_request asked, std::function<void(std::string)> deliver) {
                        asio::post(control_,
                                   [this, asked = std::move(asked), deliver = std::move(deliver)] {
                                       admin_tasks_.spawn([this, asked, deliver] {
                                           return answer_console(asked, deliver);
                                       });
                                   });
                    }},
      watchdogs_(watchdogs),
      calculations_(calculation_thread_count, calculation_count_max),
      look_ups_(look_up_thread_count, look_up_count_max),
      names_(look_up_thread_count, look_up_count_max),
      analyses_(static_cast<std::size_t>(services_.worker_count), analysis_count_max)
{
    open_listeners();  // may throw, so it comes before anything that starts a task
    // Each worker has an epoll set, an eventfd and a timerfd.
    const auto of_workers = static_cast<std::size_t>(services_.worker_count) * 3;
    services_.descriptor_count_max -= std::min(of_workers, services_.descriptor_count_max / 2);
    if (first.watchdog) join_watchdog(*first.watchdog);
    cluster_ = std::make_unique<core::cluster>(
        core::cluster::process_parts{
            .control = control_,
            .tasks = tasks_,
            .services = services_,
            .watchdog = watchdog_.get(),
            .synchronize_workers = [this] { return synchronize_workers(); }},
        status, settings_, login_, tls_, first.discards_status);
    derive_ahead(login_, calculations_);
    for (int i = 0; i < services_.worker_count; ++i) {
        auto made = std::make_unique<lane>(i);
        made->home = std::make_unique<session_home>(made->loop, services_, settings_, login_, tls_);
        made->cluster = cluster_->make_context(*made->home);
        made->cluster->passwords = passwords_.get();
        homes_.push_back(made->home.get());
        lanes_.push_back(std::move(made));
    }
    acceptor_ = std::make_unique<client_acceptor>(*homes_.front(), homes_, listeners_);
}

gate::~gate() = default;

void gate::open_listeners()
{
    const int backlog = backlog_of(*settings_);
    for (auto& given : take_inherited_sockets()) {
        if (auto made = listening_socket::adopt(std::move(given), settings_->port))
            listeners_.push_back(std::move(*made));
    }
    is_socket_activated_ = !listeners_.empty();
    connection_hold::release(listeners_);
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

awaitable<std::size_t> gate::count_sessions(leader_handover::session_test test)
{
    const auto count = std::make_shared<std::atomic<std::size_t>>(0);
    on_each_home([count, test](session_home& home) {
        home.for_each_session([&](hosted_session& session) {
            if (test(session)) ++*count;
        });
    });
    co_await synchronize_workers();
    co_return count->load();
}

void gate::join_watchdog(const ha::watchdog_config& config)
{
    watchdog_ = std::make_unique<ha::watchdog>(control_, settings_, config, watchdogs_, [this] {
        if (cluster_ && cluster_->cache()) cluster_->cache()->invalidate_all();
    });
    watchdog_->use_tls(tls_);
    watchdog_->serve(
        {.get_evidence = [this] { return cluster_->evidence(); },
         .on_permission = [this] { cluster_->publish_view(); },
         .on_agreed = [this](const ha::agreed_state& agreed) { cluster_->adopt(agreed); },
         .on_taking_address = [this] { cluster_->cover_other_instance(); },
         .decide = [this](ha::proposal wanted) { return cluster_->decide_here(wanted); },
         .execute = [this](ha::cluster_command what,
                           const auto& done) { run_watchdog_command(*this, what, done); }});
    watchdog_acceptor_ =
        std::make_unique<watchdog_acceptor>(control_.get_executor(), config, *watchdog_);
    handover_ = std::make_unique<leader_handover>(
        control_.get_executor(),
        leader_handover::process_parts{
            .gate = *this,
            .watchdog = *watchdog_,
            .listeners = listeners_,
            .stopping = stopping_,
            .is_failing_over = [this] { return cluster_->is_failing_over(); },
            .count_sessions =
                [this](leader_handover::session_test test) {
                    return count_sessions(std::move(test));
                }});
}

void gate::start_cancel_forwarding()
{
    auto* const channel = watchdog_ ? &watchdog_->cancel_requests() : nullptr;
    forwarder_ = std::make_unique<cancel_forwarder>(admin_tasks_, channel,
                                                    watchdog_ ? watchdog_->node_id() : -1);
    forwarder_->configure(settings_, tls_.peers);
    services_.peers = forwarder_.get();
    if (!channel) return;
    serve_watchdog_cancels(*channel, cancels_, [this](session_key owner) {
        services_.run_on(owner.worker,
                         [owner](session_home& home) { home.wake(owner.session, event_cancel); });
        return synchronize_workers();
    });
}

std::vector<std::string> gate::unresolved_peers() const
{
    return forwarder_ ? forwarder_->unresolved_names() : std::vector<std::string>{};
}

void gate::start_workers()
{
    for (auto& each : lanes_) {
        each->thread = std::thread([&loop = each->loop] { loop.run(); });
    }
}

void gate::run(const std::function<void()>& ready)
{
    start_cancel_forwarding();
    start_workers();
    tasks_.spawn([this] { return sweep(); });
    tasks_.spawn([this] { return send_keep_alives(tasks_.home()); });
    admin_tasks_.spawn([this] { return reloader_.watch_secrets(); });
    if (handover_) handover_->start();
    if (watchdog_) watchdog_acceptor_->open();
    cluster_->start();
    if (watchdog_) admin_tasks_.spawn([this] { return release_abandoned_connections(*this); });
    tasks_.spawn([this] { return finish_startup(); });
    lanes_.front()->loop.post([this] { acceptor_->open(); });
    ready();
    control_.run();
    for (auto& each : lanes_) each->loop.stop();
    for (auto& each : lanes_) each->thread.join();
    acceptor_.reset();
    // Sessions that were cut short give back what they hold, while pool and registry are there.
    for (auto& each : lanes_) {
        each->home.reset();
        each->cluster.reset();
    }
    listeners_.clear();
}

awaitable<> gate::finish_startup()
{
    const auto limit = clock::now() + first_check_limit;
    while (clock::now() < limit) {
        if (const auto seen = cluster_->evidence(); seen.is_complete || seen.primary >= 0) break;
        runtime::timer pause{control_.get_executor(), smart_look_period / 5};
        (void)co_await pause.async_wait(tuple_token);
    }
    is_starting_ = false;
    if (handover_) handover_->update();
}

ha::availability gate::availability() const
{
    if (stopping_) return ha::availability::stopping;
    if (is_draining_) return ha::availability::draining;
    return is_starting_ ? ha::availability::starting : ha::availability::serving;
}

void gate::set_draining(bool is_draining)
{
    is_draining_ = is_draining;
    if (handover_) handover_->update();
}

void gate::set_impaired(bool is_impaired)
{
    if (handover_) handover_->set_impaired(is_impaired);
}

awaitable<ha::outcome> gate::hand_over(bool waits)
{
    if (!handover_) co_return ha::refusal{.message = "watchdog is not enabled"};
    co_return co_await handover_->request(waits);
}

void gate::on_signal(signal_request request, int signal_number)
{
    switch (request) {
    case signal_request::none: return;
    case signal_request::report_usr1:
        log(config::message_level::log, "Pgpool-II parent process received SIGUSR1");
        return;
    case signal_request::reload: start_reload(*this); return;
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
    if (is_first) notify_service_manager("STOPPING=1");
    if (is_first) cluster_->resume_all();  // the console cannot resume them any more
    // A harder mode overtakes a softer one that is under way; never the other way round.
    if (is_first || mode > *stopping_) {
        stopping_ = mode;
        stopping_since_ = clock::now();
    }
    if (handover_) handover_->update();
    if (watchdog_ && mode == stop_mode::immediate) watchdog_->stop_alone();
    if (is_first) tasks_.spawn([this] { return shut_down(); });
}

/// Returns when no worker accepts clients any more, and all that came stand in the counts.
awaitable<> gate::close_listeners()
{
    if (listeners_.empty()) co_return;
    lanes_.front()->loop.post([this] { acceptor_->close(); });
    co_await synchronize_workers();
    listeners_.clear();
}

/// With peer_hosts, a shutdown keeps listening for cancel requests while it has clients. With
/// socket activation it cannot, because new clients are to wait for the next process.
awaitable<> gate::close_unneeded_listeners()
{
    if (settings_->peer_hosts.empty() || is_socket_activated_ || services_.client_count == 0)
        co_await close_listeners();
    else
        services_.refuses_logins = true;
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

/// Lets a failover and its scripts end, unless the shutdown is not to wait for anything.
awaitable<> gate::finish_failover()
{
    while (cluster_->is_failing_over() && *stopping_ < stop_mode::fast &&
           settings_->shutdown_timeout.count() > 0) {
        if (!failover_wait_end_) {
            failover_wait_end_ = clock::now() + failover_wait_limit;
            log(config::message_level::log,
                fmt::format("waiting up to {} s for the failover and its commands to finish",
                            failover_wait_limit.count()));
        }
        if (clock::now() >= *failover_wait_end_) break;
        runtime::timer pause{control_.get_executor(), smart_look_period};
        (void)co_await pause.async_wait(tuple_token);
    }
}

/// Closes each client between two transactions. Returns when none is left, at shutdown_timeout, or
/// when a harder stop has been asked for.
awaitable<> gate::finish_sessions()
{
    if (settings_->shutdown_timeout.count() == 0) co_return;
    // A worker may have handed a client to another one just before its acceptor closed.
    co_await synchronize_workers();
    on_each_home([](session_home& home) { home.finish_sessions(); });
    // A handover may have used up the time.
    const auto limit = std::max(stopping_since_ + settings_->shutdown_timeout,
                                clock::now() + leader_handover::grace_period);
    runtime::timer pause{control_.get_executor()};
    while (session_count() > 0 && *stopping_ == stop_mode::draining) {
        co_await close_unneeded_listeners();
        if (clock::now() >= limit) {
            log(config::message_level::log, fmt::format("terminating {} after shutdown_timeout",
                                                        counted(session_count(), "session")));
            co_return;
        }
        pause.expires_after(smart_look_period / 5);
        (void)co_await pause.async_wait(tuple_token);
    }
}

/// Ends everything, in order: the leadership, new clients, the sessions, the control plane.
awaitable<> gate::shut_down()
{
    runtime::timer pause{control_.get_executor()};
    co_await finish_failover();
    if (handover_) co_await handover_->prepare_stop();
    co_await close_unneeded_listeners();
    while (*stopping_ == stop_mode::smart && session_count() > 0) {
        co_await close_unneeded_listeners();
        pause.expires_after(smart_look_period);
        (void)co_await pause.async_wait(tuple_token);
    }
    if (*stopping_ == stop_mode::draining) co_await finish_sessions();
    co_await close_listeners();
    if (*stopping_ != stop_mode::immediate) {
        on_each_home([](session_home& home) { home.end_sessions(); });
        const auto limit = clock::now() + goodbye_limit;
        while (session_count() > 0 && clock::now() < limit && *stopping_ != stop_mode::immediate) {
            pause.expires_after(smart_look_period / 5);
            (void)co_await pause.async_wait(tuple_token);
        }
    }
    co_await finish_failover();
    if (watchdog_ && *stopping_ != stop_mode::immediate) co_await watchdog_->wait_for_others();
    // Only now: until the last client has gone, an administrator may want to see or hurry it.
    admin_tasks_.stop();
    co_await admin_tasks_.join();
    if (handover_) co_await handover_->stop();
    co_await cluster_->stop_failover();
    if (watchdog_ && *stopping_ != stop_mode::immediate) co_await watchdog_->leave();
    const bool is_last = !watchdogs_.get().has_running_peer();
    if (watchdog_) co_await watchdog_acceptor_->stop();
    if (is_last && *stopping_ != stop_mode::immediate) co_await cluster_->release_slot_copies();
    co_await cluster_->stop_monitoring();
    passwords_->stop();
    signals_.stop();
    runtime::log::tell_repeats(clock::time_point::max());
    log(config::message_level::log, "Pgpool-II system is shutdown");
    // The last task of the group can't join its own group: run() ends when nothing is left to wait
    // for.
    tasks_.stop();
}

awaitable<> gate::sweep()
{
    runtime::timer pause{control_.get_executor()};
    for (;;) {
        pause.expires_after(core::cluster::sweep_period);
        const auto [stopped] = co_await pause.async_wait(tuple_token);
        if (stopped) co_return;
        const auto now = clock::now();
        runtime::log::tell_repeats(now);
        cluster_->sweep(now);
    }
}

awaitable<> gate::answer_console(console_request asked, std::function<void(std::string)> deliver)
{
    deliver(co_await console_(std::move(asked)));
}

ha::outcome gate::rotate_log()
{
    return rotate_log_of(*settings_);
}

awaitable<ha::outcome> gate::broadcast_command(ha::cluster_command what)
{
    if (!watchdog_) co_return std::nullopt;
    co_return co_await watchdog_->broadcast_command(what);
}

}  // namespace pgtorii::core
