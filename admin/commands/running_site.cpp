#include "admin/commands/running_site.hpp"

#include "admin/cli/arguments.hpp"
#include "admin/cli/check_config.hpp"
#include "admin/control/control_client.hpp"
#include "core/reload/login_files.hpp"
#include "ha/view/failover_history.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <ostream>
#include <thread>
#include <utility>

namespace pgtorii::admin::control {
namespace {

using parameters::parameter_error;

json::value accepted(control_response response)
{
    if (response.status == 200) return std::move(response.body);
    const json::value body = std::move(response.body);
    const auto detail = text(body, "detail");
    throw parameter_error{text(body, "error") + (detail.empty() ? "" : ": ") + detail};
}

std::ptrdiff_t synchronous_count(const json::value& servers)
{
    return std::ranges::count_if(items(servers, "servers"), [](const json::value& each) {
        return field(each, "synchronous") == true;
    });
}

bool is_back(const json::value& servers, int node)
{
    const auto& server = server_with_id(servers, node);
    return is_serving(server) &&
           (field(servers, "primary") == node ||
            (field(server, "streaming") == true && text(server, "replication_state") != "catchup"));
}

template <class Condition>
bool holds_within(clock::duration limit, Condition condition)
{
    for (const auto until = clock::now() + limit; clock::now() < until;) {
        if (condition()) return true;
        std::this_thread::sleep_for(std::chrono::milliseconds{200});
    }
    return false;
}

}  // namespace

running_site::running_site(runtime::executor home, std::filesystem::path config_file,
                           std::ostream& terminal)
    : home_(std::move(home)),
      config_file_(std::move(config_file)),
      terminal_(terminal)
{
    const char* const arguments[] = {"pgtorii", "check", "-f", config_file_.c_str()};
    const auto call = parse_command_line(arguments, core::read_surroundings());
    const auto files = check_files(call);
    if (files.configuration.loaded.has_errors())
        throw parameter_error{"the configuration files contain errors",
                              "Run pgtorii --check-config."};
    settings_ = files.configuration.loaded.values;
    core::fill_in_check_passwords(settings_, core::login_files_of(call, files.configuration));
    cluster_ = ha::cluster_config_of(settings_);
    tls_ = files.tls.servers;
    if (!cluster_.failover.is_managed)
        throw parameter_error{"this command requires streaming replication mode, with "
                              "cluster_manager = builtin and without ALWAYS_PRIMARY"};
}

int running_site::primary() const
{
    const auto all = servers();
    const auto& id = field(all, "primary");
    if (!id.is_number() || !is_serving(server_with_id(all, id)))
        throw parameter_error{"there is no primary", "\"pgtorii status\" shows the cause."};
    return id.to_number<int>();
}

std::vector<int> running_site::standbys() const
{
    const auto all = servers();
    std::vector<int> ids;
    for (const auto& each : items(all, "servers")) {
        if (is_serving(each) && field(each, "id") != field(all, "primary"))
            ids.push_back(field(each, "id").to_number<int>());
    }
    return ids;
}

std::string running_site::label(int node) const
{
    return label_of(server_with_id(servers(), node));
}

parameters::server_session running_site::connect(int node) const
{
    const auto all = servers();
    const auto& running = server_with_id(all, node);
    const auto found = std::ranges::find(cluster_.nodes, node, &ha::node_config::id);
    if (found == cluster_.nodes.end() || text(running, "host") != found->hostname ||
        field(running, "port") != found->port)
        throw parameter_error{
            fmt::format("node {} of the running pgtorii differs from that in its file", node),
            "Run pgtorii reload."};
    return {home_, *found, tls_};
}

runtime::awaitable<parameters::server_session> running_site::lock_primary() const
{
    constexpr int attempt_count_max = 100;  // the running pgtorii holds the lock briefly
    auto session = connect(primary());
    for (int i = 0; i < attempt_count_max; ++i) {
        const bool has_lock = co_await session.try_lock();
        if (has_lock) co_return session;
        co_await session.sleep(std::chrono::milliseconds{100});
    }
    throw parameter_error{"another command is changing parameters, or restarting the servers"};
}

// Each request has its own connection, because the process closes an idle one.
json::value running_site::get(std::string_view path) const
{
    return accepted(control_client{config_file_}.get(path));
}

json::value running_site::post(std::string_view path, const json::object& body) const
{
    return accepted(control_client{config_file_}.post(path, body));
}

void running_site::tell(std::string_view line) const
{
    terminal_ << line << '\n' << std::flush;
}

std::string running_site::first_problem() const
{
    const auto current = get("/api/problems");
    if (const auto& found = items(current, "problems"); !found.empty())
        return text(found.front(), "message");
    const auto all = servers();
    if (field(all, "failover_paused") == true) return "automatic failover is paused";
    for (const auto& each : items(all, "servers")) {
        if (!is_serving(each)) return label_of(each) + " is down";
    }
    return {};
}

void running_site::require_no_problems() const
{
    if (const auto found = first_problem(); !found.empty())
        throw parameter_error{"no server is restarted while there is a problem: " + found,
                              "Correct what \"pgtorii status\" shows, and run the command again."};
}

void running_site::await_primary(int node) const
{
    const auto is_waiting = [](const json::value& event) {
        return (text(event, "kind") == "failover" || text(event, "kind") == "primary lost") &&
               (text(event, "outcome") == ha::failover_record::in_progress ||
                text(event, "outcome") == ha::failover_record::blocked);
    };
    const bool is_serving_again = holds_within(std::chrono::minutes{1}, [&] {
        const auto events = get("/api/events");
        return is_back(servers(), node) &&
               std::ranges::none_of(items(events, "events"), is_waiting);
    });
    if (!is_serving_again)
        throw parameter_error{label(node) + " has not come back",
                              "When \"pgtorii status\" shows it as up, run pgtorii resume."};
}

void running_site::await_recovery(int node, const json::value& before) const
{
    if (!holds_within(std::chrono::minutes{10}, [&] { return is_back(servers(), node); }))
        throw parameter_error{label(node) + " has not come back",
                              "\"pgtorii status\" shows the cause."};
    if (holds_within(std::chrono::minutes{1}, [&] {
            return synchronous_count(servers()) >= synchronous_count(before) &&
                   first_problem().empty();
        }))
        return;
    require_no_problems();
    throw parameter_error{"fewer standbys are synchronous than before the restart"};
}

}  // namespace pgtorii::admin::control
