#include "admin/parameters/parameter_keeper.hpp"

#include "config/text/text.hpp"
#include "core/runtime/log/log.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <ranges>
#include <utility>

namespace pgtorii::admin::parameters {
namespace {

using runtime::awaitable;

/// Unlike recorded_query, it is cheap, and needs no search_path.
constexpr const char* record_version_query =
    "SELECT pg_catalog.string_agg(entry, ' ') FROM pg_catalog.pg_db_role_setting,"
    " pg_catalog.unnest(setconfig) entry WHERE setrole OPERATOR(pg_catalog.=) '10'"
    " AND pg_catalog.starts_with(entry, 'pgtorii_parameter.')";

bool is_kept(const ha::server_evidence& server)
{
    return server.config.is_configured && server.is_standby() && !server.is_detached;
}

}  // namespace

void parameter_keeper::start()
{
    if (process_.cluster()) process_.admin_tasks().spawn([this] { return run(); });
}

awaitable<> parameter_keeper::run()
{
    constexpr std::chrono::seconds period{5};
    runtime::timer pause{process_.admin_tasks().home()};
    for (;;) {
        pause.expires_after(period);
        const auto [stopped] = co_await pause.async_wait(runtime::tuple_token);
        if (stopped) co_return;
        if (!process_.settings()->synchronize_parameters) continue;
        const auto details = process_.cluster()->details();
        try {
            if (is_responsible(details)) co_await check(details);
        } catch (const parameter_error& error) {
            report_failure(details.record.primary, error.what());
        }
    }
}

/// A restart of the primary ends the lock of `pgtorii restart-servers`, which relies on the pause.
bool parameter_keeper::is_responsible(const core::cluster_details& details) const
{
    const auto watchdog = process_.watchdog();
    const auto* const primary = details.seen.find(details.record.primary);
    return (!watchdog.is_on || watchdog.leader == watchdog.self) && !details.record.is_paused &&
           !details.record.plan.is_active() && primary && primary->is_writable();
}

awaitable<> parameter_keeper::check(core::cluster_details details)
{
    auto primary = session_for(*details.seen.find(details.record.primary));
    auto version = co_await process_.cluster()->ask_server(primary.id(), record_version_query);
    if (!version) version = co_await primary.ask(record_version_query);
    if (version->empty()) co_return;
    for (const auto& each : details.seen.servers) {
        if (each.id() == primary.id() || is_kept(each))
            *version += fmt::format("\n{} {} {} {}", each.id(), each.is_standby(),
                                    each.facts.start_time, each.facts.reload_time);
    }
    if (*version == settled_) co_return;
    const bool has_lock = co_await primary.try_lock();
    if (!has_lock) co_return;
    co_await sync_.read_primary(primary);
    bool is_settled = co_await update(primary);
    for (const auto& each : details.seen.servers) {
        if (!is_kept(each)) continue;
        auto standby = session_for(each);
        is_settled &= co_await update(standby);
    }
    settled_ = is_settled ? *version : "";
}

/// Returns true if the server needs no further attempt.
awaitable<bool> parameter_keeper::update(server_session& server)
{
    try {
        const auto result = co_await sync_.update(server);
        logged_failures_.erase(server.id());
        if (!result.changes.empty())
            runtime::log::write(config::message_level::log, {},
                                {.message = fmt::format(
                                     "node {} has been given the recorded value of {}", server.id(),
                                     fmt::join(std::views::keys(result.changes), ", "))});
        co_return !result.awaits_replay;
    } catch (const parameter_error& error) {
        report_failure(server.id(), error.what());
        co_return false;
    }
}

server_session parameter_keeper::session_for(const ha::server_evidence& server) const
{
    return {process_.admin_tasks().home(), server.config, process_.tls().servers};
}

void parameter_keeper::report_failure(int node, const std::string& cause)
{
    if (std::exchange(logged_failures_[node], cause) == cause) return;
    runtime::log::write(
        config::message_level::warning, {},
        {.message = fmt::format("could not synchronize the parameters of node {}", node),
         .detail = config::printable(cause)});
}

}  // namespace pgtorii::admin::parameters
