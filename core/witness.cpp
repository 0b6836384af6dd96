#include "core/witness.hpp"

#include "core/runtime/log/log.hpp"
#include "core/runtime/tls/tls_loading.hpp"
#include "core/service_manager.hpp"

#include <fmt/format.h>

#include <chrono>
#include <utility>

namespace pgtorii::core {
namespace {

using runtime::awaitable;
using runtime::tuple_token;

constexpr std::chrono::seconds suppressed_log_period{1};

void log_witness(std::string_view message)
{
    runtime::log::write(config::message_level::log, {}, {.message = message});
}

/// A witness votes but never leads, so it needs no virtual IP either.
ha::watchdog_config as_witness(ha::watchdog_config config)
{
    config.consensus.is_witness = true;
    return config;
}

operations::settings_ptr without_virtual_ip(const config::settings& of)
{
    auto made = std::make_shared<config::settings>(of);
    made->delegate_ip.clear();
    return made;
}

}  // namespace

witness::witness(settings_ptr settings, const ha::watchdog_config& config,
                 ha::shared_watchdog_report& board, startup_files files)
    : settings_(std::move(settings)),
      board_(board),
      reloader_(control_.get_executor(), std::move(files), settings_, login_,
                [this](settings_ptr fresh, const login_rules_ptr&, auto tls) {
                    return install(std::move(fresh), std::move(tls));
                }),
      signals_(control_,
               [this](signal_request request, int number) { on_signal(request, number); }),
      tasks_(control_.get_executor()),
      admin_tasks_(control_.get_executor()),
      watchdog_(control_, without_virtual_ip(*settings_), as_witness(config), board, [] {}),
      watchdog_acceptor_(control_.get_executor(), config, watchdog_),
      tls_(runtime::load_tls_now(with_watchdog_tls_only(*settings_)))
{
    watchdog_.use_tls(tls_);
    watchdog_.serve(
        {.get_evidence = [] { return ha::cluster_evidence{}; },
         .on_permission = [] {},
         .on_agreed = [](const ha::agreed_state&) {},
         .on_taking_address = [] {},
         .decide = [](ha::proposal) -> awaitable<ha::outcome> { co_return witness_refusal(); },
         .execute = [this](ha::cluster_command what,
                           const auto& done) { run_watchdog_command(*this, what, done); }});
}

void witness::run(const std::function<void()>& ready)
{
    tasks_.spawn([this] { return tell_repeats(); });
    tasks_.spawn([this] { return send_keep_alives(tasks_.home()); });
    admin_tasks_.spawn([this] { return reloader_.watch_secrets(); });
    watchdog_acceptor_.open();
    ready();
    control_.run();
}

awaitable<> witness::tell_repeats()
{
    runtime::timer pause{control_.get_executor()};
    for (;;) {
        pause.expires_after(suppressed_log_period);
        const auto [stopped] = co_await pause.async_wait(tuple_token);
        if (stopped) co_return;
        runtime::log::tell_repeats(clock::now());
    }
}

void witness::on_signal(signal_request request, int signal_number)
{
    switch (request) {
    case signal_request::none:
    case signal_request::report_usr1: return;
    case signal_request::reload: start_reload(*this); return;
    case signal_request::stop_smart:
    case signal_request::stop_fast:
    case signal_request::stop_immediate: break;
    }
    log_witness(fmt::format("shutting down by signal {}", signal_number));
    watchdog_.stop_alone();
    stop(request == signal_request::stop_immediate ? stop_mode::immediate : stop_mode::fast);
}

awaitable<ha::outcome> witness::install(settings_ptr settings,
                                        std::optional<runtime::tls_contexts> tls)
{
    if (tls) tls_ = std::move(*tls);
    watchdog_.use_tls(tls_);
    settings_ = std::move(settings);
    runtime::log::configure(*settings_);
    watchdog_.reconfigure(settings_);
    co_return std::nullopt;
}

void witness::stop(stop_mode mode)
{
    const bool is_first = !stopping_;
    if (is_first || mode > *stopping_) stopping_ = mode;
    if (mode == stop_mode::immediate) watchdog_.stop_alone();
    if (!is_first) return;
    notify_service_manager("STOPPING=1");
    tasks_.spawn([this] { return shut_down(); });
}

awaitable<> witness::shut_down()
{
    if (*stopping_ != stop_mode::immediate) co_await watchdog_.wait_for_others();
    admin_tasks_.stop();
    co_await admin_tasks_.join();
    if (*stopping_ != stop_mode::immediate) co_await watchdog_.leave();
    co_await watchdog_acceptor_.stop();
    signals_.stop();
    runtime::log::tell_repeats(clock::time_point::max());
    log_witness("Pgpool-II system is shutdown");
    tasks_.stop();
}

ha::outcome witness::rotate_log()
{
    return rotate_log_of(*settings_);
}

awaitable<ha::outcome> witness::broadcast_command(ha::cluster_command what)
{
    co_return co_await watchdog_.broadcast_command(what);
}

}  // namespace pgtorii::core
