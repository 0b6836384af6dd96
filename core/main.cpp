// The program: command line, configuration, and the one place where admin is wired into core.

#include "admin/check/check_subcommand.hpp"
#include "admin/cli/arguments.hpp"
#include "admin/cli/check_config.hpp"
#include "admin/cli/import_pgbouncer.hpp"
#include "admin/cli/passwd_verb.hpp"
#include "admin/cli/reload_verb.hpp"
#include "admin/cli/upgrade_config.hpp"
#include "admin/cli/usage.hpp"
#include "admin/cli/verbs.hpp"
#include "admin/commands/control_commands.hpp"
#include "admin/init/init_subcommand.hpp"
#include "admin/manual.hpp"
#include "admin/parameters/parameter_keeper.hpp"
#include "admin/pcp/pcp_server.hpp"
#include "admin/program_by_name.hpp"
#include "admin/rejoin/rejoin_subcommand.hpp"
#include "admin/rest/web_server.hpp"
#include "admin/route/route_verb.hpp"
#include "admin/show/console.hpp"
#include "admin/show/show_commands.hpp"
#include "config/load/cross_checks.hpp"
#include "config/load/load.hpp"
#include "config/parameters/sample.hpp"
#include "config/pgbouncer/main_file.hpp"
#include "config/pgbouncer/pgbouncer_import.hpp"
#include "core/base/absent_file.hpp"
#include "core/options/command_line.hpp"
#include "core/options/process_user.hpp"
#include "core/process/daemon.hpp"
#include "core/process/process.hpp"
#include "core/process/service_manager.hpp"
#include "core/process/signals.hpp"
#include "core/reload/login_files.hpp"
#include "core/runtime/control/background_job.hpp"
#include "core/runtime/control/pid_file.hpp"
#include "core/runtime/log/log.hpp"
#include "core/runtime/tls/tls_loading.hpp"
#include "ha/view/status_file_io.hpp"
#include "ha/watchdog/watchdog_io.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <functional>
#include <iostream>
#include <iterator>
#include <memory>
#include <optional>
#include <span>

namespace {

namespace config = pgtorii::config;
namespace core = pgtorii::core;
namespace runtime = pgtorii::runtime;
using config::message_level;

constexpr int exit_fatal = 3;  // Pgpool-II's, for everything that is wrong at start

const core::process* left_behind = nullptr;  // threads of its are still at work

void say(message_level level, std::string_view message, std::string_view hint = {})
{
    runtime::log::write(level, {}, {.message = message, .hint = hint});
}

void say(const config::diagnostic& what, message_level level_of_notices = message_level::notice)
{
    const auto level = what.level == config::severity::error     ? message_level::fatal
                       : what.level == config::severity::warning ? message_level::warning
                                                                 : level_of_notices;
    say(level, to_text(what));
}

/// Reads the main file and logs its diagnostics. A stop reports only errors, and only a start
/// reports parameters that have no effect.
config::config_file load(const core::command_line& call)
{
    auto file = config::read_main_file(call.config_file);
    auto& remarks = file.loaded.diagnostics;
    auto warnings = config::warn_if_no_backend(file.loaded.values, call.config_file);
    if (!file.loaded.has_errors()) std::ranges::move(warnings, std::back_inserter(remarks));
    const bool is_start = call.what == core::verb::start;
    for (const auto& each : remarks) {
        if (call.what == core::verb::stop && each.level != config::severity::error) continue;
        if (is_start || each.ineffective.empty())
            say(each, is_start ? message_level::log : message_level::notice);
    }
    return file;
}

/// Null: there are errors, and they have been told.
core::login_rules_ptr load_login(const core::command_line& call, const config::config_file& file,
                                 const config::settings& values)
{
    auto outcome = core::load_login_rules(values, core::login_files_of(call, file));
    for (const auto& each : outcome.diagnostics) say(each);
    if (!outcome.rules) return nullptr;
    for (const auto& each : core::find_unused_login_files(call, values)) say(each);
    if (const auto files = core::login_files_in_use(call, file, values); !files.empty())
        say(message_level::log, fmt::format("authentication uses {}", fmt::join(files, ", ")));
    return outcome.rules;
}

/// Writes the PID file of this process, if it has one.
std::optional<runtime::pid_file> take_place(const core::command_line& call,
                                            const config::settings& values)
{
    if (values.pid_file_name.empty()) return std::nullopt;
    auto made =
        runtime::pid_file::create(runtime::pid_file_path(values.pid_file_name, call.config_file));
    if (made.replaced()) {
        say(message_level::notice,
            "pid file found but it seems bogus. Trying to start pgpool anyway...");
    }
    return made;
}

/// Tells all who wait for it that the process serves.
void tell_start(const config::settings& values, std::optional<core::detachment>& detached)
{
    say(message_level::log, fmt::format("pgpool-II successfully started. version {} (pgtorii {})",
                                        core::pgpool_version, core::pgtorii_version));
    core::notify_service_manager("READY=1");
    if (detached) detached->ready(values.logging_collector);
}

int serve(const core::command_line& call)
{
    if (pgtorii::is_absent_file(call.config_file)) {
        say(message_level::fatal,
            fmt::format("could not open configuration file \"{}\": No such file or directory",
                        call.config_file.string()),
            "Create it with \"pgtorii init\", or specify another file with -f.");
        return exit_fatal;
    }
    std::optional<core::detachment> detached;
    if (!call.stays_in_foreground) detached = core::detachment::begin();
    core::block_command_signals();
    auto file = load(call);
    if (file.loaded.has_errors()) return exit_fatal;
    if (file.pgbouncer) core::become_process_user(file.pgbouncer->process_user);
    auto secrets = core::digest_secret_files(file, file.loaded.values, call);
    const auto values =
        std::make_shared<const config::settings>(core::completed_settings(file, call));
    runtime::log::configure(*values);
    core::startup_files files{call, std::move(file), std::move(secrets)};
    namespace ha = pgtorii::ha;
    if (call.is_witness && !values->use_watchdog) {
        throw ha::watchdog_config_error{"cannot run as a witness: use_watchdog is off",
                                        "Use the pgpool.conf of the other watchdog nodes."};
    }
    core::configuration first{
        values, call.is_witness ? nullptr : load_login(call, files.file, *values), {}};
    if (!call.is_witness && !first.login) return exit_fatal;
    if (values->use_watchdog)
        first.watchdog = ha::read_watchdog_config(*values, call.config_file.string());
    const auto pid_file = take_place(call, *values);
    core::cluster_status status;
    ha::shared_watchdog_report watchdogs;
    const pgtorii::admin::show_commands commands{status.counters, status.pins,      status.checks,
                                                 status.recovery, status.failovers, watchdogs};
    std::optional<core::proxy::options> serving;
    if (!call.is_witness) {
        if (call.discards_status)
            ha::discard_status_file(ha::work_file(*values, ha::status_file::name));
        serving.emplace(core::proxy::options{status, commands, call.discards_status});
    }
    auto process =
        std::make_unique<core::process>(std::move(first), std::move(files), watchdogs, serving);
    pgtorii::admin::problems::supervisor_reports supervisors;
    pgtorii::admin::pcp_server pcp{*process, call.pcp_file.string(), supervisors};
    pgtorii::admin::web_server web{*process, call, supervisors};
    pgtorii::admin::console console{*process};
    pgtorii::admin::parameters::parameter_keeper parameters{*process};
    process->serve_console_by(std::bind_front(&pgtorii::admin::console::answer, &console));
    process->run([&] {
        if (serving) console.start();
        pcp.start();
        web.start();
        parameters.start();
        tell_start(*values, detached);
    });
    // A thread that hangs there for a client that has gone must not hold up the end of the process.
    if (process->is_held_up()) left_behind = process.release();
    return 0;
}

/// The end of the process. With a thread still at work, what it uses (OpenSSL, the resolver) must
/// not be taken down: it would crash, or wait for ever.
int end_with(int code)
{
    if (!left_behind && runtime::running_background_jobs == 0) return code;
    std::cout.flush();
    std::fflush(nullptr);
    std::_Exit(code);
}

int print_manual(const std::string& name)
{
    const auto page = pgtorii::admin::manual_page(name);
    if (!page)
        throw pgtorii::admin::bad_usage{fmt::format("manual page \"{}\" does not exist", name)};
    std::cout << *page;
    return 0;
}

/// Stops or reloads a process that has no control socket.
int signal_by_pid_file(const core::command_line& call)
{
    const auto file = load(call).loaded;
    if (file.has_errors()) return exit_fatal;
    if (file.values.pid_file_name.empty()) {
        std::cerr << fmt::format("pgtorii is not running with configuration file \"{}\"\n",
                                 call.config_file.string());
        return 1;
    }
    const auto pid_path = runtime::pid_file_path(file.values.pid_file_name, call.config_file);
    if (call.what == core::verb::reload) return pgtorii::admin::reload_running(pid_path, std::cerr);
    return pgtorii::admin::stop_running(pid_path, call.mode, std::cerr,
                                        pgtorii::admin::stop_dot_interval,
                                        core::signal_dialect_of(file.values));
}

int run(const core::command_line& call, const std::string& program)
{
    switch (call.what) {
    case core::verb::start: return serve(call);
    case core::verb::help: std::cerr << pgtorii::admin::usage_text(program); return 0;
    case core::verb::version: std::cerr << pgtorii::admin::version_text(); return 0;
    case core::verb::print_sample_config: std::cout << config::sample_config(); return 0;
    case core::verb::print_manual: return print_manual(call.verb_arguments.front());
    case core::verb::control: return pgtorii::admin::control::run(call, std::cout, std::cerr);
    case core::verb::init:
        return pgtorii::admin::run_init(call.verb_arguments, pgtorii::admin::ask_on_terminal,
                                        std::cout, std::cerr);
    case core::verb::rejoin:
        return pgtorii::admin::run_rejoin(call.verb_arguments, std::cout, std::cerr);
    case core::verb::route:
        return pgtorii::admin::run_route(call.verb_arguments, std::cin, std::cout, std::cerr);
    case core::verb::passwd:
        return pgtorii::admin::run_passwd(call.verb_arguments, core::read_surroundings(),
                                          pgtorii::admin::ask_on_terminal, std::cout, std::cerr);
    case core::verb::upgrade_config:
        return pgtorii::admin::run_upgrade_config(call.verb_arguments, std::cout, std::cerr);
    case core::verb::import_pgbouncer:
        return pgtorii::admin::run_import_pgbouncer(call.verb_arguments, std::cout, std::cerr);
    case core::verb::check: return pgtorii::admin::run_check(call, std::cout);
    case core::verb::check_config: return pgtorii::admin::check_config(call, std::cout);
    case core::verb::reload:
        if (const auto code = pgtorii::admin::reload_by_control_socket(call.config_file, std::cerr))
            return *code;
        return signal_by_pid_file(call);
    case core::verb::stop:
        if (const auto pid = pgtorii::admin::find_process(call.config_file)) {
            const auto file = config::read_main_file(call.config_file).loaded;
            return pgtorii::admin::stop_process(*pid, call.mode, std::cerr,
                                                pgtorii::admin::stop_dot_interval,
                                                core::signal_dialect_of(file.values));
        }
        return signal_by_pid_file(call);
    }
    return exit_fatal;
}

}  // namespace

int main(int count, char** arguments)
{
    core::reset_inherited_signals();
    const std::span<const char* const> given{arguments, static_cast<std::size_t>(count)};
    try {
        if (const auto code = pgtorii::admin::run_program_by_name(given)) return *code;
        return end_with(run(pgtorii::admin::parse_command_line(given, core::read_surroundings()),
                            arguments[0]));
    } catch (const pgtorii::admin::bad_usage& wrong) {
        std::cerr << wrong.what() << '\n' << pgtorii::admin::usage_text(arguments[0]);
        return 1;
    } catch (const runtime::pid_file_failure& wrong) {
        std::cerr << wrong.what() << '\n';
        if (!wrong.hint.empty()) std::cerr << "HINT:  " << wrong.hint << '\n';
        return wrong.exit_code;
    } catch (const core::listen_failure& wrong) {
        say(message_level::fatal, wrong.what(), wrong.hint);
        return exit_fatal;
    } catch (const pgtorii::ha::watchdog_config_error& wrong) {
        say(message_level::fatal, wrong.what(), wrong.hint);
        return exit_fatal;
    } catch (const runtime::tls_failure& wrong) {
        say(message_level::fatal, wrong.what(), wrong.hint);
        return exit_fatal;
    } catch (const std::exception& wrong) {
        say(message_level::fatal, wrong.what());
        return exit_fatal;
    }
}
