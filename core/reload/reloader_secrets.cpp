// The reloads that secret_check_period starts. They read only certificates and passwords.

#include "core/reload/reloader.hpp"

#include "config/load/reload_checks.hpp"
#include "config/pgbouncer/main_file.hpp"
#include "config/text/text.hpp"
#include "core/base/scope_exit.hpp"
#include "core/reload/login_files.hpp"
#include "core/runtime/control/background_job.hpp"
#include "core/runtime/control/subprocess.hpp"
#include "core/runtime/log/log.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <utility>

namespace pgtorii::core {

using runtime::awaitable;

namespace {

/// Changed files must stay the same for this long before they are loaded.
constexpr std::chrono::seconds secret_settle_time{1};

constexpr std::chrono::seconds refresh_command_limit{30};

/// Read-only REST clients see the result, so it quotes nothing from the file.
std::string describe_first_error(const std::vector<config::diagnostic>& diagnostics)
{
    for (const auto& each : diagnostics) {
        if (each.level == config::severity::error)
            return fmt::format("\"{}\" is incomplete or has an error", each.file);
    }
    return {};
}

void log_reloaded_files(const file_digests& before, const file_digests& now)
{
    std::vector<std::string> changed;
    for (const auto& [path, digest] : now) {
        if (digest != before.at(path)) changed.push_back(path);
    }
    runtime::log::write(
        config::message_level::log, {},
        {.message = fmt::format("reloaded changed files: {}", fmt::join(changed, ", "))});
}

}  // namespace

secret_failures reloader::failures() const
{
    return {.certificates = certificates_.rejection(),
            .passwords = passwords_.rejection(),
            .command = command_failure_};
}

awaitable<> reloader::watch_secrets()
{
    runtime::timer pause{home_};
    bool was_due = false;
    for (auto checked = clock::now();;) {
        while (settings_->secret_check_period.count() == 0)
            (void)co_await ended_.async_wait(runtime::tuple_token);
        pause.expires_after(secret_settle_time);
        const auto [stopped] = co_await pause.async_wait(runtime::tuple_token);
        if (stopped) co_return;
        const bool is_changing = certificates_.is_changing() || passwords_.is_changing();
        // The command may write new secrets at each run, so the files of its previous run must
        // settle first.
        const bool is_due =
            clock::now() >= checked + settings_->secret_check_period && !(was_due && is_changing);
        was_due = is_due;
        if (is_due) {
            checked = clock::now();
            co_await lock();
            const scope_exit release{[this] { unlock(); }};
            co_await run_refresh_command(settings_->secret_refresh_command);
        }
        if (!is_due && !is_changing) continue;
        co_await check_files(certificates_, &reloader::reload_certificates);
        co_await check_files(passwords_, &reloader::reload_passwords);
    }
}

awaitable<> reloader::run_refresh_command(std::string text)
{
    if (text.empty()) co_return command_failure_.clear();
    runtime::shell_command command;
    // Capture the command's error output, which would otherwise be logged at each check.
    command.text = "exec 2>&1 >/dev/null; " + text;
    command.time_limit = refresh_command_limit;
    command.output_bytes_max = 512;
    const auto outcome = co_await runtime::run_shell(home_, std::move(command));
    command_failure_.clear();
    if (outcome.succeeded()) co_return;
    command_failure_ = outcome.text_of_failure();
    if (const auto line = outcome.output.substr(0, outcome.output.find('\n')); !line.empty())
        command_failure_ += ": " + config::printable(config::without_passwords(line));
}

awaitable<> reloader::check_files(secret_watch& watch, partial_reload reload)
{
    const auto before = watch.applied();
    if (before.empty()) co_return;
    // A file system that hangs must hold up neither this thread nor a reload.
    runtime::background_job<file_digests> reading{home_, [before] { return digest_again(before); }};
    co_await reading.wait(clock::time_point::max());
    const auto found = reading.take();
    if (!found) co_return;

    co_await lock();
    const scope_exit release{[this] { unlock(); }};
    if (watch.applied() != before || !watch.observe(*found, clock::now())) co_return;
    auto reason = find_incomplete_file(before, *found, *settings_, invocation_);
    if (reason.empty()) reason = co_await (this->*reload)(*found);
    if (!reason.empty()) co_return watch.reject(std::move(reason), clock::now());
    watch = secret_watch{*found};
    log_reloaded_files(before, *found);
}

awaitable<std::string> reloader::reload_certificates(const file_digests& /*expected*/)
{
    const auto refused = co_await install(settings_, login_);
    co_return refused ? refused->message : std::string{};
}

awaitable<std::string> reloader::reload_passwords(const file_digests& expected)
{
    auto file = config::reread_main_file_secrets(applied_);
    if (file.texts != applied_.texts) config::check_reload(file, applied_, *settings_);
    if (file.loaded.has_errors()) co_return describe_first_error(file.loaded.diagnostics);
    const auto settings = std::make_shared<const config::settings>(
        config::reload(*settings_, completed_settings(file, invocation_, settings_.get())).values);
    login_rules_outcome login;
    if (login_) login = reload_pool_passwd(*settings, login_files_of(invocation_, file), login_);
    if (digest_again(expected) != expected) co_return "the files changed while they were read";
    if (login_ && !login.rules) co_return describe_first_error(login.diagnostics);
    if (login.has_lost_key || (needs_key(*settings, {}) && !needs_key(*settings_, {})))
        co_return fmt::format("could not decrypt a password with \"{}\"",
                              invocation_.key_file.string());

    if (const auto refused = co_await install_(settings, login.rules, std::nullopt))
        co_return refused->message;
    applied_ = std::move(file);
    for (const auto& each : login.diagnostics)
        runtime::log::write(config::message_level::warning, {}, {.message = to_text(each)});
    co_return std::string{};
}

}  // namespace pgtorii::core
