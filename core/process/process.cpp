#include "core/process/process.hpp"

#include "core/process/service_manager.hpp"
#include "core/runtime/log/log.hpp"
#include "core/runtime/tls/tls_loading.hpp"
#include "ha/watchdog/command_tracker.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>

namespace pgtorii::core {

using runtime::awaitable;

namespace {

constexpr std::chrono::seconds suppressed_log_period{1};

void log_process(std::string_view message)
{
    runtime::log::write(config::message_level::log, {}, {.message = message});
}

operations::settings_ptr without_virtual_ip(const config::settings& of)
{
    auto made = std::make_shared<config::settings>(of);
    made->delegate_ip.clear();
    return made;
}

}  // namespace

process::process(configuration first, startup_files files,
                 ha::shared_watchdog_report& watchdog_report,
                 const std::optional<proxy::options>& serving)
    : settings_(std::move(first.settings)),
      login_(std::move(first.login)),
      tls_(runtime::load_tls_now(serving ? settings_ : with_watchdog_tls_only(*settings_))),
      reloader_(control_.get_executor(), std::move(files), settings_, login_,
                std::bind_front(&process::install, this)),
      signals_(control_, std::bind_front(&process::on_signal, this), signal_dialect_of(*settings_),
               [this] { return proxy_ && proxy_->clusters().is_paused({}); }),
      tasks_(control_.get_executor()),
      admin_tasks_(control_.get_executor()),
      watchdog_report_(watchdog_report)
{
    // This may throw, so it comes before anything that starts a task.
    auto sockets = serving ? client_sockets::open(*settings_) : client_sockets{};
    if (first.watchdog) join_watchdog(*first.watchdog, !serving);
    if (!serving) return;
    proxy_ = std::make_unique<proxy>(process_context{.control = control_,
                                                     .tasks = tasks_,
                                                     .admin_tasks = admin_tasks_,
                                                     .settings = settings_,
                                                     .login = login_,
                                                     .tls = tls_,
                                                     .shutdown = shutdown_,
                                                     .watchdog = watchdog_.get(),
                                                     .watchdog_report = watchdog_report_},
                                     std::move(sockets), *serving);
}

void process::join_watchdog(ha::watchdog_config config, bool is_witness)
{
    // A witness votes but never leads, so it needs no virtual IP.
    if (is_witness) config.consensus.is_witness = true;
    watchdog_ = std::make_unique<ha::watchdog>(
        control_, is_witness ? without_virtual_ip(*settings_) : settings_, config, watchdog_report_,
        [this] {
            if (proxy_ && proxy_->cluster().cache()) proxy_->cluster().cache()->invalidate_all();
        });
    watchdog_->use_tls(tls_);
    watchdog_->serve(
        {.get_evidence =
             [this] { return proxy_ ? proxy_->cluster().evidence() : ha::cluster_evidence{}; },
         .on_permission =
             [this] {
                 if (proxy_) proxy_->cluster().publish_view();
             },
         .on_agreed =
             [this](const ha::agreed_state& agreed) {
                 if (proxy_) proxy_->cluster().adopt(agreed);
             },
         .on_taking_address =
             [this] {
                 if (proxy_) proxy_->cluster().cover_other_instance();
             },
         .decide = std::bind_front(&process::decide, this),
         .execute = std::bind_front(&process::run_command, this)});
    watchdog_acceptor_ =
        std::make_unique<watchdog_acceptor>(control_.get_executor(), config, *watchdog_);
}

void process::serve_console_by(proxy::console answer)
{
    if (!proxy_) return;
    proxy_->serve_console_by([this, answer = std::move(answer)](console_request asked) {
        signals_.take_commands();
        return answer(std::move(asked));
    });
}

void process::run(const std::function<void()>& ready)
{
    tasks_.spawn([this] { return report_suppressed_messages(); });
    tasks_.spawn([this] { return send_keep_alives(tasks_.home()); });
    admin_tasks_.spawn([this] { return reloader_.watch_secrets(); });
    if (proxy_) proxy_->start_workers();
    if (watchdog_) watchdog_acceptor_->open();
    if (proxy_) proxy_->start_serving();
    ready();
    control_.run();
    if (proxy_) proxy_->join_workers();
}

void process::stop(stop_mode mode)
{
    const bool is_first = !shutdown_.mode;
    if (is_first) notify_service_manager("STOPPING=1");
    if (is_first && proxy_) proxy_->begin_shutdown();
    if (mode > shutdown_.mode) shutdown_ = {mode, clock::now()};
    if (handover()) handover()->update();
    if (watchdog_ && mode == stop_mode::immediate) watchdog_->stop_alone();
    if (is_first) tasks_.spawn([this] { return shut_down(); });
}

std::shared_ptr<void> process::defer_resumes()
{
    return proxy_ ? proxy_->clusters().defer_resumes() : nullptr;
}

awaitable<reload_result> process::reload()
{
    // PgBouncer's log is rotated by renaming it, and then reloading.
    if (settings_->is_from_pgbouncer_ini) (void)rotate_log();
    const auto deferral = defer_resumes();
    co_return co_await reloader_.run();
}

ha::outcome process::rotate_log()
{
    if (!settings_->logging_collector) {
        return ha::refusal{.message = "process log rotation request failed",
                           .detail = "logging_collector is disabled"};
    }
    runtime::log::rotate();
    return std::nullopt;
}

awaitable<ha::outcome> process::broadcast_command(ha::cluster_command what)
{
    if (!watchdog_) co_return std::nullopt;
    co_return co_await watchdog_->broadcast_command(what);
}

std::vector<std::string> process::unresolved_peers() const
{
    return proxy_ ? proxy_->unresolved_peers() : std::vector<std::string>{};
}

ha::availability process::availability() const
{
    return proxy_ ? proxy_->availability() : ha::availability::serving;
}

void process::set_draining(bool is_draining)
{
    if (proxy_) proxy_->set_draining(is_draining);
}

void process::set_impaired(bool is_impaired)
{
    if (handover()) handover()->set_impaired(is_impaired);
}

awaitable<ha::outcome> process::hand_over(bool waits)
{
    if (!proxy_) co_return witness_refusal();
    if (!handover()) co_return ha::refusal{.message = "watchdog is not enabled"};
    co_return co_await handover()->request(waits);
}

awaitable<ha::outcome> process::decide(ha::proposal wanted)
{
    if (!proxy_) co_return witness_refusal();
    co_return co_await proxy_->cluster().decide_here(wanted);
}

/// Runs a command that another watchdog node has sent to all nodes.
void process::run_command(ha::cluster_command what, const command_reply& done)
{
    switch (what) {
    case ha::cluster_command::reload:
        // The next signal may be handled before the task begins.
        return admin_tasks_.spawn(
            [this, done, deferral = defer_resumes()] { return reload_and_reply(done); });
    case ha::cluster_command::rotate_log: return done(rotate_log());
    case ha::cluster_command::stop_smart: stop(stop_mode::smart); break;
    case ha::cluster_command::stop_fast: stop(stop_mode::fast); break;
    case ha::cluster_command::stop_immediate: stop(stop_mode::immediate); break;
    }
    done(std::nullopt);
}

awaitable<> process::reload_and_reply(command_reply done)
{
    const auto result = co_await reload();
    if (result.status == reload_status::applied) co_return done(std::nullopt);
    // last_reload() quotes no authentication file. The reply may cross the network unencrypted.
    auto text = last_reload().detail();
    if (result.status == reload_status::restart_required)
        text = fmt::format("{}: {}", ha::restart_required_mark, text);
    done(ha::refusal{.message = std::move(text)});
}

/// Puts a reloaded configuration into effect.
awaitable<ha::outcome> process::install(settings_ptr settings, login_rules_ptr login,
                                        std::optional<runtime::tls_contexts> tls)
{
    const std::function<void()> commit = [&] {
        settings_ = settings;
        login_ = login;
        if (tls) tls_ = *tls;
        runtime::log::configure(*settings_);
        if (proxy_) proxy_->publish_configuration();
        if (!watchdog_) return;
        watchdog_->use_tls(tls_);
        watchdog_->reconfigure(settings_);
    };
    if (proxy_) co_return co_await proxy_->reconfigure(*settings, commit);
    commit();
    co_return std::nullopt;
}

void process::on_signal(signal_request request, int signal_number)
{
    auto mode = stop_mode::immediate;
    switch (request) {
    case signal_request::none: return;
    case signal_request::report_usr1:
        if (proxy_) log_process("Pgpool-II parent process received SIGUSR1");
        return;
    case signal_request::pause:
    case signal_request::resume: return pause_by_signal(request == signal_request::pause);
    case signal_request::reload:
        return run_command(ha::cluster_command::reload, [](const ha::outcome&) {});
    case signal_request::stop_smart: mode = stop_mode::smart; break;
    case signal_request::stop_fast:
        mode = shutdown_.mode == stop_mode::draining ? stop_mode::fast : stop_mode::draining;
        break;
    case signal_request::stop_immediate: break;
    }
    // As in PgBouncer, a signal during a shutdown ends the wait.
    if (settings_->is_from_pgbouncer_ini && shutdown_.mode) mode = std::max(mode, stop_mode::fast);
    log_process(fmt::format("shutting down by signal {}", signal_number));
    if (watchdog_) watchdog_->stop_alone();
    stop(mode);
}

void process::pause_by_signal(bool pauses)
{
    if (!proxy_ || shutdown_.mode) return;
    if (pauses)
        proxy_->clusters().pause({});
    else
        proxy_->clusters().resume({});
    log_process(pauses ? "pausing all databases by signal" : "resuming by signal");
}

awaitable<> process::report_suppressed_messages()
{
    runtime::timer pause{control_.get_executor()};
    for (;;) {
        pause.expires_after(suppressed_log_period);
        const auto [stopped] = co_await pause.async_wait(runtime::tuple_token);
        if (stopped) co_return;
        runtime::log::tell_repeats(clock::now());
    }
}

awaitable<> process::shut_down()
{
    if (proxy_) co_await proxy_->stop_serving();
    if (watchdog_ && !is_immediate_shutdown()) co_await watchdog_->wait_for_others();
    // Only now: until the last client has gone, an administrator may want to see or hurry it.
    admin_tasks_.stop();
    co_await admin_tasks_.join();
    if (proxy_) co_await proxy_->stop_failover();
    if (watchdog_ && !is_immediate_shutdown()) co_await watchdog_->leave();
    const bool is_last = !watchdog_report_.get().has_running_peer();
    if (watchdog_) co_await watchdog_acceptor_->stop();
    if (proxy_ && is_last && !is_immediate_shutdown())
        co_await proxy_->cluster().release_slot_copies();
    if (proxy_) co_await proxy_->stop_monitoring();
    signals_.stop();
    runtime::log::tell_repeats(clock::time_point::max());
    log_process("Pgpool-II system is shutdown");
    // A task cannot join its own group. run() returns when nothing is left to wait for.
    tasks_.stop();
}

}  // namespace pgtorii::core
