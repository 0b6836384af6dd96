#include "core/reload/reloader.hpp"

#include "config/load/reload_checks.hpp"
#include "config/parameters/names.hpp"
#include "config/pgbouncer/main_file.hpp"
#include "core/base/scope_exit.hpp"
#include "core/reload/login_files.hpp"
#include "core/runtime/control/background_job.hpp"
#include "core/runtime/log/log.hpp"
#include "core/runtime/tls/tls_loading.hpp"
#include "ha/patroni/patroni_api.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <future>
#include <utility>

namespace pgtorii::core {

using config::message_level;
using runtime::awaitable;

namespace {

void log_reload(message_level level, std::string_view message)
{
    runtime::log::write(level, {}, {.message = message});
}

std::string restart_reason(const std::string& name)
{
    return fmt::format("parameter \"{}\" cannot be changed without restarting the server", name);
}

/// Returns the first error of an authentication file without its text. That may quote the file,
/// which read-only REST clients must not see.
std::optional<config::diagnostic> redacted_error(const login_rules_outcome& login)
{
    for (const auto& each : login.diagnostics) {
        if (each.level != config::severity::error) continue;
        return config::diagnostic{each.level, each.file, each.line,
                                  "the authentication file has an error",
                                  "Run pgtorii --check-config."};
    }
    return std::nullopt;
}

/// A reload rejects a new invalid URL, although startup tolerates one. The message does not quote
/// it, as it may contain a password.
void check_new_patroni_urls(config::config_file& fresh, const config::settings& running)
{
    for (const auto& url : fresh.loaded.values.patroni_urls) {
        if (ha::parse_patroni_url(url) || running.patroni_urls.contains(url)) continue;
        fresh.loaded.diagnostics.push_back(
            {config::severity::error, fresh.path, 0,
             "an entry of patroni_urls is not of the form http://host:port",
             "Write each URL without a path or a user name."});
        return;
    }
}

/// Returns the secret_refresh_command that a reload runs. That is the new one, so that it can
/// replace one that fails. If the files have errors, it runs the current one, which may correct
/// them.
std::string next_refresh_command(const config::config_file& applied,
                                 const config::settings& running)
{
    if (applied.pgbouncer) return {};
    auto file = config::read_main_file(applied.path);
    config::check_reload(file, applied, running);
    check_new_patroni_urls(file, running);
    return (file.loaded.has_errors() ? running : file.loaded.values).secret_refresh_command;
}

}  // namespace

config::settings completed_settings(const config::config_file& file, const command_line& call,
                                    const config::settings* running)
{
    auto values = file.loaded.values;
    fill_in_check_passwords(values, login_files_of(call, file), running);
    if (call.is_debug && values.log_min_messages > message_level::debug1)
        values.log_min_messages = message_level::debug1;
    return values;
}

reloader::reloader(runtime::executor home, startup_files first, const settings_ptr& settings,
                   const login_rules_ptr& login, installer install)
    : home_(home),
      invocation_(std::move(first.call)),
      applied_(std::move(first.file)),
      settings_(settings),
      login_(login),
      install_(std::move(install)),
      certificates_(std::move(first.secrets.certificates)),
      passwords_(std::move(first.secrets.passwords)),
      ended_(home, runtime::timer::time_point::max())
{
}

reloader::candidate reloader::read(const command_line& call, const config::config_file& applied,
                                   const config::settings& running, const login_rules_ptr& login)
{
    candidate fresh{.file = config::read_main_file(call.config_file)};
    config::check_reload(fresh.file, applied, running);
    check_new_patroni_urls(fresh.file, running);
    if (fresh.file.loaded.has_errors()) return fresh;
    fresh.secrets = digest_secret_files(
        fresh.file, config::reload(running, fresh.file.loaded.values).values, call);
    fresh.wanted = completed_settings(fresh.file, call, &running);
    fresh.merged = config::reload(running, fresh.wanted);
    if (login)
        fresh.login =
            load_login_rules(fresh.merged.values, login_files_of(call, fresh.file), login);
    return fresh;
}

/// Uses another thread, so that a pause or a shutdown takes effect while large files are read.
awaitable<reloader::candidate> reloader::read_in_background() const
{
    const auto task = std::make_shared<std::packaged_task<candidate()>>(
        [call = invocation_, applied = applied_, running = settings_, login = login_] {
            return read(call, applied, *running, login);
        });
    auto result = task->get_future();
    const auto work = [task] {
        (*task)();
        return true;
    };
    runtime::background_job<bool> job{home_, work};
    while (!job.is_over()) co_await job.wait(clock::time_point::max());
    if (!job.take()) work();  // no thread could be started
    co_return result.get();
}

config::load_outcome reloader::preview() const
{
    auto fresh = read(invocation_, applied_, *settings_, login_);
    auto& file = fresh.file.loaded;
    file.values = std::move(fresh.wanted);
    if (auto error = redacted_error(fresh.login)) file.diagnostics.push_back(std::move(*error));
    return std::move(file);
}

awaitable<> reloader::lock()
{
    while (is_running_) (void)co_await ended_.async_wait(runtime::tuple_token);
    is_running_ = true;
}

void reloader::unlock()
{
    is_running_ = false;
    ended_.cancel();
}

awaitable<reload_result> reloader::run()
{
    co_await lock();
    const scope_exit release{[this] { unlock(); }};
    log_reload(message_level::log, "reload config files.");
    co_await run_refresh_command(next_refresh_command(applied_, *settings_));
    auto fresh = co_await read_in_background();
    auto result = report(fresh);
    const auto diagnostics = fresh.file.loaded.diagnostics;
    if (!command_failure_.empty()) {
        result.reasons.push_back("secret_refresh_command failed: " + command_failure_);
        log_reload(message_level::warning, result.reasons.back());
    }
    if (result.reasons.empty()) {
        const auto settings = std::make_shared<const config::settings>(fresh.merged.values);
        if (const auto refused = co_await install(settings, fresh.login.rules)) {
            auto& reason = result.reasons.emplace_back(refused->message);
            if (!refused->detail.empty()) reason += "; hint: " + refused->detail;
            log_reload(message_level::warning, reason);
        }
    }
    if (result.reasons.empty()) {
        log_changes(fresh);
        for (const auto& name : fresh.merged.kept) result.reasons.push_back(restart_reason(name));
        if (!result.reasons.empty()) result.status = reload_status::restart_required;
        applied_ = std::move(fresh.file);
        certificates_ = secret_watch{std::move(fresh.secrets.certificates)};
        passwords_ = secret_watch{std::move(fresh.secrets.passwords)};
    } else {
        result.status = reload_status::rejected;
        log_rejection(fresh);
    }
    result.time = std::chrono::system_clock::now();
    last_ = {.status = result.status, .reasons = result.reasons, .time = result.time};
    for (const auto& each : diagnostics)
        std::ranges::replace(last_.reasons, to_text(each), to_text(config::without_commands(each)));
    if (const auto error = redacted_error(fresh.login)) last_.reasons = {to_text(*error)};
    log_reload(message_level::log, fmt::format("reload result: {}", name_of(result.status)));
    log_reload(message_level::log, "reload is complete.");
    co_return result;
}

awaitable<ha::outcome> reloader::override_setting(std::string name, std::string value)
{
    co_await lock();
    const scope_exit release{[this] { unlock(); }};
    auto file = config::with_override(applied_, name, value);
    if (!file) co_return ha::refusal{.message = file.error().message, .detail = file.error().hint};
    const auto settings = std::make_shared<const config::settings>(
        config::reload(*settings_, completed_settings(*file, invocation_, settings_.get())).values);
    ha::outcome refused;
    if (file->pgbouncer) {
        // The setting may concern the authentication or TLS.
        auto secrets = digest_secret_files(*file, *settings, invocation_);
        const auto login = load_login_rules(*settings, login_files_of(invocation_, *file), login_);
        refused = co_await install(settings, login.rules);
        if (!refused) {
            certificates_ = secret_watch{std::move(secrets.certificates)};
            passwords_ = secret_watch{std::move(secrets.passwords)};
        }
    } else {
        refused = co_await install_(settings, login_, std::nullopt);
    }
    if (refused) co_return refused;
    applied_ = std::move(*file);
    log_reload(message_level::log,
               fmt::format("parameter \"{}\" changed until the next reload", name));
    co_return std::nullopt;
}

/// Loads the certificates, and puts them into effect together with the configuration.
awaitable<ha::outcome> reloader::install(settings_ptr settings, login_rules_ptr login)
{
    const auto for_tls = invocation_.is_witness ? with_watchdog_tls_only(*settings) : settings;
    try {
        const std::optional tls = co_await runtime::load_tls(home_, for_tls);
        co_return co_await install_(settings, login, tls);
    } catch (const runtime::tls_failure& tls_error) {
        co_return ha::refusal{
            .message = fmt::format("SSL configuration was not reloaded: {}", tls_error.what()),
            .detail = tls_error.hint};
    }
}

/// Logs the diagnostics, and returns them as reasons and warnings.
reload_result reloader::report(const candidate& fresh) const
{
    reload_result result;
    const auto add = [&result](const config::diagnostic& item) {
        const auto text = to_text(item);
        if (item.level == config::severity::notice) return log_reload(message_level::notice, text);
        log_reload(message_level::warning, text);
        (item.level == config::severity::error ? result.reasons : result.warnings).push_back(text);
    };
    for (const auto& each : fresh.file.loaded.diagnostics) {
        // That a parameter has no effect is reported only when its value changes.
        if (!each.ineffective.empty()) {
            const auto [row, index, failure] = config::find_named(each.ineffective);
            if (row->get(fresh.file.loaded.values, index) == row->get(*settings_, index)) continue;
        }
        add(each);
    }
    for (const auto& each : fresh.login.diagnostics) add(each);
    if (fresh.login.rules) {
        for (const auto& each : find_unused_login_files(invocation_, fresh.merged.values))
            add(each);
    }
    return result;
}

void reloader::log_rejection(const candidate& fresh) const
{
    if (config::any_error(fresh.login.diagnostics)) {
        log_reload(message_level::warning,
                   "pool_hba.conf and pool_passwd were not reloaded: the old rules stay in effect");
        if (fresh.wanted.enable_pool_hba != settings_->enable_pool_hba) {
            log_reload(message_level::warning,
                       fmt::format("the change of \"enable_pool_hba\" was not applied: it stays {}",
                                   settings_->enable_pool_hba ? "on" : "off"));
        }
    }
    log_reload(message_level::warning,
               fmt::format("{}: the current values stay in effect", reload_rejected_message));
}

void reloader::log_changes(const candidate& fresh) const
{
    for (const auto& name : fresh.merged.kept) log_reload(message_level::log, restart_reason(name));
    for (const auto& name : fresh.merged.changed)
        log_reload(message_level::log, fmt::format("parameter \"{}\" changed", name));
    if (const auto files = login_files_in_use(invocation_, fresh.file, *settings_);
        login_ && !files.empty()) {
        log_reload(message_level::log,
                   fmt::format("authentication uses {}", fmt::join(files, ", ")));
    }
}

}  // namespace pgtorii::core
