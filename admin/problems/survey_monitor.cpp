#include "admin/problems/survey_monitor.hpp"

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
        if (!details.record.has_history || details.record.plan.is_active() ||
            std::ranges::none_of(servers, &ha::server_evidence::is_standby))
            continue;
        for (const auto& each : servers) {
            if (each.answers && !each.config.is_discovered && each.config.look_period.count() > 0)
                co_await update(each);
        }
    }
}

runtime::awaitable<> survey_monitor::update(const ha::server_evidence& server)
{
    constexpr std::chrono::seconds query_timeout{5};
    constexpr std::chrono::minutes retry_delay{1};
    auto version = fmt::format("{} {} {}", server.facts.start_time, server.facts.reload_time,
                               server.facts.is_superuser.value_or(false));
    auto& last = attempts_[server.id()];
    if (last.version == version && clock::now() < last.repeat_at) co_return;
    ha::sql_connection connection{process_.admin_tasks().home(), server.config,
                                  process_.tls().servers, query_timeout};
    auto survey = co_await survey_server(connection);
    last = {std::move(version),
            survey.is_known ? clock::time_point::max() : clock::now() + retry_delay};
    surveys_[server.id()] = std::move(survey);
}

}  // namespace pgtorii::admin::problems
