#include "admin/commands/control_commands.hpp"

#include "admin/cli/arguments.hpp"
#include "admin/cli/blocking.hpp"
#include "admin/commands/control_options.hpp"
#include "admin/commands/control_output.hpp"
#include "admin/commands/parameter_command.hpp"
#include "admin/commands/rolling_restart.hpp"
#include "admin/control/control_client.hpp"
#include "config/text/text.hpp"

#include <boost/json/serialize.hpp>
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <chrono>
#include <csignal>
#include <ostream>
#include <thread>

namespace pgtorii::admin::control {

namespace {

/// The output and exit code of a subcommand.
struct report {
    json::value body;  ///< The output for --json. It has the key "error" if the command has failed.
    std::string text{};  ///< The output without --json.
    exit_code code = exit_success;
};

/// Thrown if the running pgtorii rejects a request.
struct refused {
    json::value body;
};

json::value body_or_throw(control_response response)
{
    if (response.status != 200) throw refused{std::move(response.body)};
    return std::move(response.body);
}

/// Polls /api/servers until sessions can use the server `id`, for at most 3 seconds. Returns the
/// last response.
json::value wait_until_serving(control_client& process, const json::value& id)
{
    using namespace std::chrono_literals;
    const auto until = std::chrono::steady_clock::now() + 3s;
    for (;; std::this_thread::sleep_for(50ms)) {
        auto servers = body_or_throw(process.get("/api/servers"));
        if (is_serving(server_with_id(servers, id)) || std::chrono::steady_clock::now() >= until)
            return servers;
    }
}

report show_status(control_client& process, const options&)
{
    const auto watchdog = body_or_throw(process.get("/api/watchdog"));
    const bool is_witness = std::ranges::any_of(items(watchdog, "members"), [](const auto& each) {
        return field(each, "is_local") == true && field(each, "is_witness") == true;
    });
    json::value status = json::object{{"servers", json::array()}};
    if (!is_witness) status = body_or_throw(process.get("/api/servers"));
    status.as_object()["watchdog"] = watchdog;
    const auto current = body_or_throw(process.get("/api/problems"));
    for (const auto* key : {"problems", "notices"}) status.as_object()[key] = items(current, key);
    // Startup and elections are listed as problems only after a delay, so check for them here.
    const bool has_joined =
        field(watchdog, "is_on") != true ||
        (text(watchdog, "why_no_leader").empty() &&
         std::ranges::all_of(items(watchdog, "members"), [](const auto& each) {
             return field(each, "is_local") != true || text(each, "trouble").empty();
         }));
    const auto overview = is_witness ? json::value{} : body_or_throw(process.get("/api/overview"));
    const bool is_ready = has_joined && (is_witness || field(overview, "ready") == true);
    status.as_object()["load_balancing"] = field(overview, "load_balancing");
    status.as_object()["ready"] = is_ready;
    return {status, status_text(status),
            is_ready && items(status, "problems").empty() ? exit_success : exit_failure};
}

report show_history(control_client& process, const options&)
{
    const auto events = body_or_throw(process.get("/api/events"));
    return {events, history_text(events, body_or_throw(process.get("/api/servers")))};
}

report switch_primary(control_client& process, const options& opts)
{
    auto servers = body_or_throw(process.get("/api/servers"));
    json::object request{{"gracefully", opts.is_graceful},
                         {"terminate", opts.terminates},
                         {"dry_run", opts.is_dry_run}};
    if (opts.server) request["node"] = field(find_server(servers, *opts.server), "id");
    const auto response = process.post("/api/switchover", request);
    const json::value result = response.body;
    if (field(result, "done") == true) {
        servers = wait_until_serving(
            process,
            field(result, field(result, "rejoined_by").is_null() ? "candidate" : "old_primary"));
    }
    return {result, switchover_text(result, servers),
            response.status == 200 ? exit_success : exit_failure};
}

report attach(control_client& process, const options& opts)
{
    const auto before = body_or_throw(process.get("/api/servers"));
    const auto& server = find_server(before, *opts.server);
    const auto done =
        body_or_throw(process.post(fmt::format("/api/servers/{}/attach", text(server, "id"))));
    const auto after = wait_until_serving(process, field(server, "id"));
    if (!is_serving(server_with_id(after, field(server, "id")))) {
        throw refused{json::object{
            {"error", fmt::format("{} is still down", label_of(server))},
            {"detail", "It will be attached as soon as it responds and follows the primary."},
            {"hint", "\"pgtorii status\" shows the cause."}}};
    }
    return {done, fmt::format("Attached {}.\n", label_of(server))};
}

report detach(control_client& process, const options& opts)
{
    const auto servers = body_or_throw(process.get("/api/servers"));
    const auto& server = find_server(servers, *opts.server);
    if (field(server, "id") == field(servers, "primary") && !opts.is_forced) {
        throw refused{json::object{
            {"error", fmt::format("{} is the primary", label_of(server))},
            {"hint", "Run \"pgtorii switchover\" first, or use --force to start a failover."}}};
    }
    const auto path = fmt::format("/api/servers/{}/detach", text(server, "id"));
    return {body_or_throw(process.post(path, {{"gracefully", opts.is_graceful}})),
            fmt::format("Detached {}.\n", label_of(server))};
}

report pause(control_client& process, const options&)
{
    return {body_or_throw(process.post("/api/failover/pause")),
            "Automatic failover is paused until you run \"pgtorii resume\".\n"};
}

report resume(control_client& process, const options&)
{
    return {body_or_throw(process.post("/api/failover/resume")),
            "Automatic failover is resumed.\n"};
}

report hand_over(control_client& process, const options&)
{
    auto done = body_or_throw(process.post("/api/watchdog/handover"));
    done.as_object()["leader"] = field(body_or_throw(process.get("/api/watchdog")), "leader");
    const auto leader = text(done, "leader");
    return {done, leader.empty() ? "The watchdog is electing a leader.\n"
                                 : fmt::format("The watchdog leader is node {}.\n", leader)};
}

runtime::awaitable<report> set_parameter(const running_site& site, const options& opts)
{
    parameter_command command{site};
    const auto values = parse_assignments(opts.assignments, !opts.forgets);
    if (!values.empty())
        co_await (opts.forgets ? command.forget(values) : command.set(values, !opts.skips_restart));
    const auto listed = co_await command.list();
    co_return report{json::object{{"parameters", listed}}, parameters_text(listed)};
}

runtime::awaitable<report> restart_servers(const running_site& site, const options& opts)
{
    rolling_restart restart{site};
    const auto stages = co_await restart.run(opts.is_dry_run);
    co_return report{json::object{{"done", !opts.is_dry_run},
                                  {"stages", json::array(stages.begin(), stages.end())}},
                     opts.is_dry_run
                         ? fmt::format("{}\n", fmt::join(stages, "\n"))
                         : fmt::format("All servers have been restarted. The primary is {}.\n",
                                       site.label(site.primary()))};
}

using site_procedure = runtime::awaitable<report> (*)(const running_site&, const options&);

/// Keeps `site` alive during the procedure.
runtime::awaitable<report> with_site(site_procedure procedure, options opts, running_site site)
{
    co_return co_await procedure(site, opts);
}

/// Runs a command of several steps, which reports its progress on the terminal.
report run_procedure(site_procedure procedure, const options& opts,
                     const std::filesystem::path& file, std::ostream& terminal)
{
    // The end of an ssh session must not leave a server detached, or failover paused.
    for (const int each : {SIGHUP, SIGPIPE}) static_cast<void>(std::signal(each, SIG_IGN));
    return run_blocking<report>([&](runtime::executor home) {
        return with_site(procedure, opts, running_site{std::move(home), file, terminal});
    });
}

struct command_row {
    std::string_view name;  ///< The subcommand, as listed in usage_forms().
    report (*run)(control_client&, const options&);
    site_procedure procedure = nullptr;  ///< Used if `run` is null.
};

constexpr command_row commands[] = {
    {"status", &show_status},
    {"history", &show_history},
    {"switchover", &switch_primary},
    {"attach", &attach},
    {"detach", &detach},
    {"pause", &pause},
    {"resume", &resume},
    {"handover", &hand_over},
    {"set-parameter", nullptr, &set_parameter},
    {"restart-servers", nullptr, &restart_servers},
};

report execute(const options& opts, const std::filesystem::path& default_file,
               std::ostream& terminal)
{
    try {
        const auto file = opts.config_file.empty() ? default_file : absolute(opts.config_file);
        control_client process{file};
        const auto& row = *std::ranges::find(commands, opts.command, &command_row::name);
        return row.run ? row.run(process, opts)
                       : run_procedure(row.procedure, opts, file, terminal);
    } catch (const parameters::parameter_error& error) {
        return {.body =
                    json::object{{"error", config::printable(error.what())}, {"hint", error.hint}},
                .code = exit_failure};
    } catch (const refused& refusal) {
        return {.body = refusal.body, .code = exit_failure};
    } catch (const bad_usage& error) {
        return {.body = json::object{{"error", error.what()}}, .code = exit_usage};
    } catch (const control_failure& failure) {
        return {.body = json::object{{"error", config::printable(failure.what())},
                                     {"hint", failure.hint}},
                .code = failure.is_absent ? exit_not_running : exit_unreachable};
    }
}

}  // namespace

int run(const core::command_line& call, std::ostream& out, std::ostream& terminal)
{
    options opts;
    try {
        opts = parse_options(call.verb_arguments);
    } catch (const bad_usage& error) {
        terminal << fmt::format(
            "ERROR:  {}\nHINT:  Try \"pgtorii {} --help\" for more information.\n", error.what(),
            call.verb_arguments.front());
        return exit_usage;
    }
    if (opts.wants_help) {
        out << help_text(opts.command);
        return exit_success;
    }
    const auto result = execute(opts, call.config_file, terminal);
    out << (opts.wants_json ? json::serialize(result.body) + "\n" : result.text) << std::flush;
    if (!opts.wants_json && !field(result.body, "error").is_null())
        terminal << error_text(result.body);
    return result.code;
}

}  // namespace pgtorii::admin::control
