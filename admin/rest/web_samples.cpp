// Samples load and lag for /api/samples. It reads shared counters, and visits no session.

#include "admin/rest/web_json.hpp"
#include "admin/rest/web_routes.hpp"
#include "ha/view/cluster_config.hpp"

#include <numeric>

namespace pgtorii::admin {

namespace {

load_sample take_load_sample(const core::operations& proxy)
{
    const auto& cluster = *proxy.cluster();
    load_sample sample{.time = clock::now(),
                       .waiting_clients = proxy.databases()->count_waits().waiting_sessions};
    for (const auto& each : cluster.figures().databases()) {
        sample.queries += each.queries;
        sample.wait_time += each.wait_time;
    }
    const auto counters = cluster.counters();
    const auto& view = *cluster.view();
    const auto evidence = cluster.details().seen;
    // If the primary or the standby does not respond, the last measured lag is outdated.
    const auto answers = [&evidence](int id) {
        return evidence.find(id) && evidence.find(id)->answers;
    };
    for (const auto& node : view.nodes) {
        if (!evidence.find(node.id)) continue;  // an unused node ID
        const auto& statements = counters[static_cast<std::size_t>(node.id)].statements;
        sample.servers[node.id] = {.statements = std::reduce(statements.begin(), statements.end()),
                                   .has_lag = answers(view.primary) && answers(node.id) &&
                                              evidence.find(node.id)->is_standby() &&
                                              !node.is_several,
                                   .lag_bytes = node.replication_delay,
                                   .lag_time = node.replication_delay_time};
    }
    return sample;
}

}  // namespace

runtime::awaitable<> collect_samples(web_service& service)
{
    runtime::timer pause{service.proxy.admin_tasks().home()};
    for (;;) {
        service.samples.add(take_load_sample(service.proxy));
        pause.expires_after(sample_ring::period);
        const auto [failure] = co_await pause.async_wait(runtime::tuple_token);
        if (failure) co_return;
    }
}

runtime::awaitable<web_response> get_samples(web_call& call)
{
    const bool is_lag_in_seconds = ha::measures_delay_by_time(*call.service.proxy.settings());
    co_return json_response(call.service.samples.to_json(clock::now(), is_lag_in_seconds));
}

}  // namespace pgtorii::admin
