#include "admin/problems/survey_monitor.hpp"

#include "ha/orders/sql_action_io.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>

namespace pgtorii::admin::problems {

runtime::awaitable<> survey_monitor::run()
{
    runtime::timer pause{process_.admin_tasks().home()};
    for (;;) {
        pause.expires_after(std::chrono::seconds{1});
        const auto wait_result = co_await pause.async_wait(runtime::tuple_token);
        if (std::get<0>(wait_result)) co_return;
        const auto details = process_.cluster()->details();
        const auto& servers = details.seen.servers;
        if (details.record.plan.is_active()) continue;
        const bool is_replicated = details.record.has_history &&
                                   std::ranges::any_of(servers, &ha::server_evidence::is_standby);
        for (const auto& each : servers) {
            if (!each.config.is_configured || !each.answers) continue;
            const bool is_compared =
                is_replicated && !each.config.is_discovered && each.config.look_period.count() > 0;
            co_await update(each, is_compared,
                            conf_.cluster.failover.seals_standbys() && each.facts.may_alter_system);
        }
    }
}

runtime::awaitable<> survey_monitor::update(const ha::server_evidence& server, bool is_compared,
                                            bool examines_files)
{
    constexpr std::chrono::seconds query_timeout{5};
    constexpr std::chrono::minutes retry_delay{1};
    // The server parses its files for the query, so that is not part of each replication check.
    constexpr std::chrono::seconds files_period_min{10};
    constexpr std::chrono::minutes write_test_period{1};
    auto version = fmt::format("{} {} {}", server.facts.start_time, server.facts.reload_time,
                               server.facts.is_superuser.value_or(false));
    auto& last = attempts_[server.id()];
    auto& survey = surveys_[server.id()];
    if (!examines_files) survey.files = {};
    const bool is_outdated =
        is_compared && (last.version != version || clock::now() >= last.repeat_at);
    const auto files_period = std::max(files_period_min, conf_.values.sr_check_period);
    if (!is_outdated && (!examines_files || clock::now() < last.files_read_at + files_period))
        co_return;
    ha::sql_connection connection{process_.admin_tasks().home(), server.config,
                                  process_.tls().servers, query_timeout};
    if (is_outdated) {
        auto next = co_await survey_server(connection);
        next.files = std::move(survey.files);
        survey = std::move(next);
        last.version = std::move(version);
        last.repeat_at = survey.is_known ? clock::time_point::max() : clock::now() + retry_delay;
    }
    if (!examines_files) co_return;
    last.files_read_at = clock::now();
    survey.files.reload_error = co_await ask(server.id(), connection, ha::reload_error_query);
    if (!is_outdated && !survey.files.is_unwritable && clock::now() < last.write_test_at) co_return;
    last.write_test_at = clock::now() + write_test_period;
    survey.files.is_unwritable =
        co_await ask(server.id(), connection, unwritable_auto_conf_query) == "t";
}

/// Runs a periodic query. `own` logs in only if the connection of the replication check cannot.
runtime::awaitable<std::string> survey_monitor::ask(int node, ha::sql_connection& own,
                                                    std::string sql)
{
    if (auto answer = co_await process_.cluster()->ask_server(node, sql)) co_return *answer;
    co_return co_await own.ask(std::move(sql));
}

}  // namespace pgtorii::admin::problems
