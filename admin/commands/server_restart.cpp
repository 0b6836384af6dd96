#include "admin/commands/server_restart.hpp"

#include "admin/parameters/restart_request.hpp"
#include "core/base/sql_text.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <exception>
#include <ranges>
#include <utility>

namespace pgtorii::admin::control {

using namespace std::chrono_literals;
using parameters::parameter_error;
using parameters::value_map;
using runtime::awaitable;

server_restart::server_restart(const running_site& site, int node)
    : site_(site),
      server_(site.connect(node))
{
}

awaitable<value_map> server_restart::try_values(value_map values)
{
    co_await undo_after_failure(store_and_log_in(std::move(values)));
    co_return tried_;
}

awaitable<> server_restart::store_and_log_in(value_map values)
{
    const auto before = co_await server_.read_state();
    const auto changes = parameters::changes_between(before.stored, values);
    for (const auto& name : std::views::keys(changes)) {
        const auto old = before.stored.find(name);
        undo_[name] = old == before.stored.end() ? std::nullopt : std::optional{old->second};
    }
    co_await write_undo_file();
    co_await server_.store(changes);
    auto after = co_await server_.read_state();
    for (const auto& name : std::views::keys(values)) {
        tried_[name] = after.stored[name];
        if (!tried_[name].empty()) continue;
        const auto effective = co_await server_.ask(
            "SELECT setting FROM pg_file_settings WHERE lower(name) = " + quote_literal(name) +
            " ORDER BY seqno");
        if (!effective.empty())
            throw parameter_error{fmt::format("ALTER SYSTEM cannot make {} empty", name),
                                  "First remove it from postgresql.conf on each server."};
    }
    co_await server_.reload();
    auto newcomer = site_.connect(server_.id());
    try {
        co_await newcomer.ask("SELECT");
    } catch (const parameter_error& error) {
        throw parameter_error{
            fmt::format("no session can start with the new values: {}", error.what())};
    }
}

awaitable<> server_restart::cover_pending(value_map recorded)
{
    const auto state = co_await server_.read_state();
    for (const auto& [name, value] : state.pending_restart) {
        if (!recorded.contains(name) || !state.stored.contains(name)) continue;
        undo_.try_emplace(name, value);
        tried_[name] = state.stored.at(name);
    }
    co_await write_undo_file();
}

awaitable<> server_restart::write_undo_file()
{
    if (site_.has_supervisors())
        co_await server_.write_file(parameters::undo_file_name, parameters::undo_query(undo_));
}

awaitable<> server_restart::keep()
{
    undo_.clear();
    return write_undo_file();
}

awaitable<> server_restart::restart()
{
    return undo_after_failure(restart_out_of_service());
}

awaitable<> server_restart::restart_out_of_service()
{
    const int node = server_.id();
    const auto label = site_.label(node);
    site_.require_no_problems();
    const auto servers = site_.servers();
    const auto before = co_await server_.read_state();
    const auto node_path = fmt::format("/api/servers/{}/", node);
    co_await server_.ask("CHECKPOINT", 1h);  // shortens the shutdown
    site_.tell(before.is_standby
                   ? fmt::format("Detaching and restarting {}.", label)
                   : fmt::format("Pausing automatic failover, and restarting {}.", label));
    if (before.is_standby)
        site_.post(node_path + "detach", {{"gracefully", true}});
    else
        site_.post("/api/failover/pause");
    const auto obstacle = co_await request_restart();
    auto after = before;
    if (obstacle.empty()) after = co_await await_start(before.start_time);
    // A failover must not follow the restart, so each server is probed before it may begin.
    site_.post("/api/barrier");
    if (!before.is_standby) site_.await_primary(node);
    site_.post(before.is_standby ? node_path + "attach" : "/api/failover/resume");
    if (!obstacle.empty())
        throw parameter_error{fmt::format("{} was not restarted: {}", label, obstacle),
                              "Check pgtorii-rejoin.service, and the disk space, on its host."};
    site_.await_recovery(node, servers);
    if (const auto undone = parameters::changes_between(after.stored, tried_); !undone.empty())
        throw parameter_error{
            fmt::format("{} did not start with the new value of {}", label,
                        fmt::join(std::views::keys(undone), ", ")),
            "It runs with its previous values again, and its server log has the cause. If "
            "\"pgtorii set-parameter\" lists the new value, set another one now."};
}

/// Returns why no supervisor has taken the request; empty if one has.
awaitable<std::string> server_restart::request_restart()
{
    constexpr auto timeout = 20s;
    const auto is_pending = fmt::format("SELECT (pg_stat_file('{}', true)).size IS NOT NULL",
                                        parameters::restart_file_name);
    bool is_written = false;
    try {
        co_await server_.write_file(
            parameters::restart_file_name,
            "SELECT split_part(pg_read_file('postmaster.pid'), chr(10), 1)");
        is_written = true;
        for (const auto until = clock::now() + timeout; clock::now() < until;) {
            const auto answer = co_await server_.ask(is_pending);
            if (answer == "f") co_return std::string{};
            co_await server_.sleep(100ms);
        }
        co_await server_.write_file(parameters::restart_file_name, "SELECT 1 WHERE false");
        co_return "its supervisor does not respond";
    } catch (const parameter_error& error) {
        co_return is_written ? "" : error.what();  // the shutdown ends the session
    }
}

awaitable<parameters::server_state> server_restart::await_start(std::string earlier_start)
{
    std::string cause = "it has not stopped";
    for (const auto until = clock::now() + 10min; clock::now() < until;) {
        co_await server_.sleep(200ms);
        server_.disconnect();
        try {
            const auto state = co_await server_.read_state();
            if (state.start_time != earlier_start) co_return state;
        } catch (const parameter_error& error) {
            cause = error.what();
        }
    }
    throw parameter_error{
        fmt::format("{} has not restarted: {}", site_.label(server_.id()), cause),
        "Start it on its host. Then run pgtorii attach for a standby, or pgtorii resume."};
}

awaitable<> server_restart::undo_after_failure(awaitable<> step)
{
    std::exception_ptr failure;
    try {
        co_await std::move(step);
        co_return;
    } catch (const std::exception&) {
        failure = std::current_exception();
    }
    co_await undo();
    std::rethrow_exception(failure);
}

awaitable<> server_restart::undo()
{
    if (undo_.empty()) co_return;
    try {
        co_await server_.store(undo_);
        co_await server_.reload();
        co_await keep();
    } catch (const parameter_error& error) {
        site_.tell(fmt::format("WARNING:  could not restore the previous value of {}: {}",
                               fmt::join(std::views::keys(undo_), ", "), error.what()));
    }
}

}  // namespace pgtorii::admin::control
