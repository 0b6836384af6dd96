#include "core/process/proxy.hpp"

#include "config/parameters/database_names.hpp"
#include "core/base/counted.hpp"
#include "core/handover/abandoned_connections.hpp"
#include "core/handover/address_clients.hpp"
#include "core/listen/client_listeners.hpp"
#include "core/peers/cancel_forwarder.hpp"
#include "core/peers/peer_cancel.hpp"
#include "core/process/service_manager.hpp"
#include "core/runtime/log/log.hpp"
#include "core/runtime/loop/worker_count.hpp"
#include "core/session/client_session.hpp"
#include "ha/client/password_source_io.hpp"

#include <algorithm>
#include <sys/resource.h>
#include <tuple>

namespace pgtorii::core {

namespace asio = boost::asio;

using runtime::awaitable;
using runtime::tuple_token;

namespace {

/// How often a shutdown checks whether the sessions have ended.
constexpr std::chrono::milliseconds slow_poll_period{50};
constexpr std::chrono::milliseconds fast_poll_period{10};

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

/// Returns true if the TLS settings for servers have changed. Existing connections might then lack
/// the encryption or verification that is required.
bool has_server_tls_changed(const config::settings& before, const config::settings& after)
{
    const auto tls_settings = [](const config::settings& of) {
        return std::tie(of.ssl, of.backend_ssl_mode, of.backend_ssl_ca_cert,
                        of.backend_ssl_crl_file, of.backend_ssl_cert, of.backend_ssl_key,
                        of.ssl_ca_cert, of.ssl_ca_cert_dir, of.ssl_min_protocol_version,
                        of.backend_discovery_ssl_name);
    };
    return tls_settings(before) != tls_settings(after);
}

void log_shutdown(std::string_view message)
{
    runtime::log::write(config::message_level::log, {}, {.message = message});
}

}  // namespace

client_sockets client_sockets::open(const config::settings& settings)
{
    std::vector<listening_socket> inherited;
    for (auto& given : take_inherited_sockets()) {
        if (auto made = listening_socket::adopt(std::move(given), settings.port))
            inherited.push_back(std::move(*made));
    }
    const bool are_inherited = !inherited.empty();
    connection_hold::release(inherited);
    return {open_client_listeners(std::move(inherited), settings), are_inherited};
}

proxy::proxy(const process_context& process, client_sockets sockets, const options& given)
    : process_(process),
      passwords_(std::make_unique<ha::password_source>(process.control.get_executor(), settings())),
      figures_(runtime::worker_count_of(settings())),
      services_{.make_session = make_client_session,
                .cancels = cancels_,
                .figures = figures_,
                .commands = given.commands,
                .run_on =
                    [this](int worker, std::function<void(worker_context&)> function) {
                        auto& there = *workers_[static_cast<std::size_t>(worker)];
                        there.loop.post(
                            [home = there.home.get(), work = std::move(function)] { work(*home); });
                    },
                .calculations = calculations_,
                .look_ups = look_ups_,
                .names = names_,
                .analyses = analyses_,
                .worker_count = runtime::worker_count_of(settings()),
                .descriptor_count_max = raise_descriptor_limit(),
                .ask_console = std::bind_front(&proxy::post_to_console, this)},
      sockets_(std::move(sockets)),
      pool_(services_.worker_count),
      calculations_(calculation_thread_count, calculation_count_max),
      look_ups_(look_up_thread_count, look_up_count_max),
      names_(look_up_thread_count, look_up_count_max),
      analyses_(static_cast<std::size_t>(services_.worker_count), analysis_count_max)
{
    // Each thread has an epoll set, an eventfd and a timerfd.
    const auto of_workers = static_cast<std::size_t>(services_.worker_count) * 3;
    services_.descriptor_count_max -= std::min(of_workers, services_.descriptor_count_max / 2);
    clusters_ = std::make_unique<cluster_set>(
        core::cluster::process_parts{
            .control = process.control,
            .tasks = process.tasks,
            .services = services_,
            .watchdog = process.watchdog,
            .synchronize_workers = [this] { return synchronize_workers(); }},
        given.status, process.settings, process.login, process.tls, given.discards_status);
    services_.open_cluster = std::bind_front(&cluster_set::open, clusters_.get());
    if (process.watchdog) {
        handover_ = std::make_unique<leader_handover>(
            process.control.get_executor(),
            leader_handover::process_parts{
                .settings = process.settings,
                .watchdog = *process.watchdog,
                .report = process.watchdog_report,
                .listeners = sockets_.all,
                .stopping = process.shutdown.mode,
                .availability = [this] { return availability(); },
                .is_failing_over = [this] { return cluster().is_failing_over(); },
                .count_sessions = std::bind_front(&proxy::count_sessions, this)});
    }
    derive_ahead(process.login, calculations_);
    for (int i = 0; i < services_.worker_count; ++i) {
        auto made = std::make_unique<worker_parts>(pool_.at(i));
        made->home = std::make_unique<worker_context>(made->loop, services_, process.settings,
                                                      process.login, process.tls);
        cluster().add_context(*made->home).passwords = passwords_.get();
        homes_.push_back(made->home.get());
        workers_.push_back(std::move(made));
    }
    acceptor_ = std::make_unique<client_acceptor>(*homes_.front(), homes_, sockets_.all);
}

proxy::~proxy()
{
    destroy_sessions();
}

/// Sessions that were cut short give back what they hold, while pool and registry are there.
void proxy::destroy_sessions()
{
    acceptor_.reset();
    for (auto& each : workers_) each->home.reset();
    clusters_->destroy_contexts();
}

std::vector<std::string> proxy::unresolved_peers() const
{
    return forwarder_ ? forwarder_->unresolved_names() : std::vector<std::string>{};
}

ha::availability proxy::availability() const
{
    if (process_.shutdown.mode) return ha::availability::stopping;
    if (is_draining_) return ha::availability::draining;
    return is_starting_ ? ha::availability::starting : ha::availability::serving;
}

void proxy::set_draining(bool is_draining)
{
    is_draining_ = is_draining;
    if (handover_) handover_->update();
}

void proxy::begin_shutdown()
{
    clusters_->resume_managed();
    services_.is_stopping = true;
    on_each_worker([](worker_context& home) {
        // A session has no cluster, and so no view, before its startup message.
        for (const auto& context : home.clusters)
            home.for_each_session_in(*context,
                                     [](hosted_session& each) { each.on_view_changed(); });
    });
}

void proxy::start_workers()
{
    start_cancel_forwarding();
    pool_.start();
    process_.tasks.spawn([this] { return sweep(); });
    if (handover_) handover_->start();
}

void proxy::start_serving()
{
    cluster().start();
    if (process_.watchdog) {
        process_.admin_tasks.spawn([this] {
            return release_abandoned_connections({.home = process_.control.get_executor(),
                                                  .settings = process_.settings,
                                                  .tls = process_.tls,
                                                  .report = process_.watchdog_report,
                                                  .cluster = cluster(),
                                                  .databases = *clusters_});
        });
    }
    process_.tasks.spawn([this] { return finish_startup(); });
    workers_.front()->loop.post([this] { acceptor_->open(); });
}

void proxy::start_cancel_forwarding()
{
    auto* const watchdog = process_.watchdog;
    auto* const channel = watchdog ? &watchdog->cancel_requests() : nullptr;
    forwarder_ = std::make_unique<cancel_forwarder>(process_.admin_tasks, channel,
                                                    watchdog ? watchdog->node_id() : -1);
    forwarder_->configure(process_.settings, process_.tls.peers);
    services_.peers = forwarder_.get();
    if (!channel) return;
    serve_watchdog_cancels(*channel, cancels_, [this](session_key owner) {
        services_.run_on(owner.worker,
                         [owner](worker_context& home) { home.wake(owner.session, event_cancel); });
        return synchronize_workers();
    });
}

awaitable<> proxy::finish_startup()
{
    const auto limit = clock::now() + first_check_limit;
    while (clock::now() < limit && !config::has_only_definitions(settings())) {
        if (const auto seen = cluster().evidence(); seen.is_complete || seen.primary >= 0) break;
        co_await pause(fast_poll_period);
    }
    is_starting_ = false;
    if (handover_) handover_->update();
}

awaitable<> proxy::sweep()
{
    runtime::timer timer{process_.control.get_executor()};
    for (;;) {
        timer.expires_after(cluster_pools::sweep_period);
        const auto [stopped] = co_await timer.async_wait(tuple_token);
        if (stopped) co_return;
        clusters_->sweep(clock::now());
    }
}

/// Any thread.
void proxy::post_to_console(console_request asked, std::function<void(std::string)> deliver)
{
    asio::post(process_.control, [this, asked = std::move(asked), deliver = std::move(deliver)] {
        process_.admin_tasks.spawn(
            [this, asked, deliver] { return answer_console(asked, deliver); });
    });
}

awaitable<> proxy::answer_console(console_request asked, std::function<void(std::string)> deliver)
{
    deliver(co_await console_(std::move(asked)));
}

/// Open connections keep the certificates that they began with.
awaitable<ha::outcome> proxy::reconfigure(const config::settings& next,
                                          const std::function<void()>& commit)
{
    const bool needs_new_connections = has_server_tls_changed(settings(), next);
    if (const auto refused = co_await cluster().drain_removed_nodes(next, commit))
        co_return refused;
    co_await clusters_->update_defined();
    co_await synchronize_workers();
    if (needs_new_connections) {
        // By now, no worker opens connections with the old settings.
        clusters_->reconnect({});
        co_await synchronize_workers();
    }
    co_return std::nullopt;
}

void proxy::publish_configuration()
{
    derive_ahead(process_.login, calculations_);
    passwords_->reconfigure(settings());
    clusters_->reconfigure();
    forwarder_->configure(process_.settings, process_.tls.peers);
    on_each_worker([next = process_.settings, login = process_.login,
                    tls = process_.tls](worker_context& home) {
        home.publish(tls);
        home.clusters.front()->publish(tls);
        home.publish(next, login);
        home.clusters.front()->publish(next);
    });
}

awaitable<> proxy::stop_serving()
{
    co_await finish_failover();
    if (handover_) co_await handover_->prepare_stop();
    co_await close_unneeded_listeners();
    while (shutdown_mode() == stop_mode::smart && session_count() > 0) {
        co_await close_unneeded_listeners();
        co_await pause(slow_poll_period);
    }
    if (shutdown_mode() == stop_mode::draining) co_await finish_sessions();
    co_await close_listeners();
    if (shutdown_mode() != stop_mode::immediate) co_await terminate_sessions();
    co_await finish_failover();
}

awaitable<> proxy::stop_failover()
{
    if (handover_) co_await handover_->stop();
    co_await cluster().stop_failover();
}

awaitable<> proxy::stop_monitoring()
{
    co_await clusters_->stop_monitoring();
    passwords_->stop();
}

void proxy::join_workers()
{
    pool_.join();
    destroy_sessions();
    sockets_.all.clear();
}

/// Returns when no worker accepts clients any more, and all that came stand in the counts.
awaitable<> proxy::close_listeners()
{
    if (sockets_.all.empty()) co_return;
    workers_.front()->loop.post([this] { acceptor_->close(); });
    co_await synchronize_workers();
    sockets_.all.clear();
}

/// With peer_hosts, a shutdown keeps listening for cancel requests while it has clients. With
/// socket activation or so_reuseport it cannot, because new clients belong to another process.
awaitable<> proxy::close_unneeded_listeners()
{
    if (settings().peer_hosts.empty() || sockets_.are_inherited || settings().so_reuseport ||
        services_.client_count == 0)
        co_await close_listeners();
    else
        services_.refuses_logins = true;
}

/// Lets a failover and its scripts end, unless the shutdown is not to wait for anything.
awaitable<> proxy::finish_failover()
{
    while (cluster().is_failing_over() && shutdown_mode() < stop_mode::fast &&
           settings().shutdown_timeout.count() > 0) {
        if (!failover_wait_end_) {
            failover_wait_end_ = clock::now() + failover_wait_limit;
            log_shutdown(
                fmt::format("waiting up to {} s for the failover and its commands to finish",
                            failover_wait_limit.count()));
        }
        if (clock::now() >= *failover_wait_end_) break;
        co_await pause(slow_poll_period);
    }
}

/// Closes each client between two transactions. Returns when none is left, at shutdown_timeout, or
/// when a harder stop has been asked for.
awaitable<> proxy::finish_sessions()
{
    if (settings().shutdown_timeout.count() == 0) co_return;
    // A worker may have handed a client to another one just before its acceptor closed.
    co_await synchronize_workers();
    on_each_worker([](worker_context& home) { home.finish_sessions(); });
    // A handover may have used up the time.
    const auto limit = std::max(process_.shutdown.since + settings().shutdown_timeout,
                                clock::now() + leader_handover::grace_period);
    while (session_count() > 0 && shutdown_mode() == stop_mode::draining) {
        co_await close_unneeded_listeners();
        if (clock::now() >= limit) {
            log_shutdown(fmt::format("terminating {} after shutdown_timeout",
                                     counted(session_count(), "session")));
            co_return;
        }
        co_await pause(fast_poll_period);
    }
}

/// Gives the remaining sessions a moment to tell their clients.
awaitable<> proxy::terminate_sessions()
{
    on_each_worker([](worker_context& home) { home.end_sessions(); });
    const auto limit = clock::now() + goodbye_limit;
    while (session_count() > 0 && clock::now() < limit && shutdown_mode() != stop_mode::immediate)
        co_await pause(fast_poll_period);
}

awaitable<> proxy::pause(clock::duration time) const
{
    runtime::timer timer{process_.control.get_executor(), time};
    (void)co_await timer.async_wait(tuple_token);
}

/// Returns when every worker has done what was posted to it before.
awaitable<> proxy::synchronize_workers()
{
    const auto left = std::make_shared<std::atomic<std::size_t>>(workers_.size());
    const auto done =
        std::make_shared<runtime::timer>(process_.control.get_executor(), clock::time_point::max());
    on_each_worker([this, left, done](worker_context&) {
        if (--*left == 0) asio::post(process_.control, [done] { done->cancel(); });
    });
    while (*left > 0) (void)co_await done->async_wait(tuple_token);
}

std::size_t proxy::session_count() const
{
    std::size_t count = 0;
    for (const auto& each : workers_)
        count += each->home->session_count.load(std::memory_order_relaxed);
    return count;
}

awaitable<std::size_t> proxy::count_sessions(leader_handover::session_test test)
{
    const auto count = std::make_shared<std::atomic<std::size_t>>(0);
    on_each_worker([count, test](worker_context& home) {
        home.for_each_session([&](hosted_session& session) {
            if (test(session)) ++*count;
        });
    });
    co_await synchronize_workers();
    co_return count->load();
}

}  // namespace pgtorii::core
