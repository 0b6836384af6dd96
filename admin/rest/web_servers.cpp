// REST: server status, failover events, and the commands that manage servers.

#include "admin/rest/web_json.hpp"
#include "admin/rest/web_routes.hpp"
#include "admin/show/node_names.hpp"
#include "admin/show/node_words.hpp"
#include "admin/show/pool_tables.hpp"
#include "ha/record/replication.hpp"
#include "ha/view/cluster_config.hpp"

#include <boost/json/array.hpp>
#include <fmt/format.h>

namespace pgtorii::admin {

namespace {

namespace json = boost::json;
using runtime::awaitable;

json::value id_or_null(int node)
{
    return json_optional(node >= 0, node);
}

json::object counts_of(const core::node_counts& counts)
{
    using enum routing::statement_class;
    return {{"select", counts.of(select)}, {"insert", counts.of(insert)},
            {"update", counts.of(update)}, {"delete", counts.of(delete_)},
            {"ddl", counts.of(ddl)},       {"other", counts.of(other)}};
}

json::object errors_of(const core::node_counts& counts)
{
    using enum core::error_severity;
    return {{"error", counts.of(error)}, {"fatal", counts.of(fatal)}, {"panic", counts.of(panic)}};
}

/// Adds a standby's replication lag, in bytes or in seconds depending on the configuration.
void add_delay(json::object& server, const ha::node_view& node, const config::settings& settings,
               bool is_known)
{
    server["delay_bytes"] = nullptr;
    server["delay_seconds"] = nullptr;
    if (node.is_several || !is_known) return;
    if (ha::measures_delay_by_time(settings)) {
        const std::chrono::duration<double> length = node.replication_delay_time;
        server["delay_seconds"] = length.count();
    } else {
        server["delay_bytes"] = node.replication_delay;
    }
}

/// Returns why the node is down. For an unreachable server, an earlier reason is outdated.
std::string_view down_reason_of(const ha::node_view& node, const ha::server_evidence& evidence)
{
    using enum ha::down_reason;
    const auto why = node.why_down;
    const bool is_outdated =
        evidence.is_absent && (why == stale_timeline || why == second_primary ||
                               why == foreign_system || why == remembered);
    return word_of(is_outdated ? unreachable : why);
}

/// Returns "unknown" for a second writable server, and for one that is down and was not a standby.
/// SHOW POOL_NODES, like Pgpool-II, calls every server except the primary a standby.
std::string_view known_role_of(const ha::node_view& node, const admin_source& source)
{
    const auto role = role_of(node, source);
    const bool is_doubtful = node.is_valid() ? node.pg_role == ha::node_role::primary
                                             : node.pg_role != ha::node_role::standby;
    return role == "standby" && is_doubtful ? "unknown" : role;
}

void add_replication_state(json::object& server, const ha::node_view& node,
                           const ha::server_evidence& evidence,
                           const core::cluster_details& details)
{
    const auto* const sender = ha::sender_of(details.record, details.seen, evidence);
    server["upstream"] = id_or_null(sender ? sender->id() : -1);
    server["streaming"] = json_optional(
        evidence.is_standby() && !evidence.facts.is_receiver_unknown, evidence.facts.is_receiving);
    server["synchronous"] =
        node.replication_sync_state == "sync" || node.replication_sync_state == "quorum";
}

json::object server_of(const ha::node_view& node, const admin_source& source,
                       const core::cluster_details& details, const core::link_counts& connections,
                       std::uint64_t busy_count)
{
    const auto& counts = source.counters[static_cast<std::size_t>(node.id)];
    const auto open = connections.open.find(node.id);
    const auto& evidence = *details.seen.find(node.id);
    const auto why = down_reason_of(node, evidence);
    json::object server{
        {"id", node.id},
        {"name", json_text(node_name_of(*source.view, node.id))},
        {"host", json_text(node.hostname)},
        {"port", node.port},
        {"status", json_text(word_of(node.status))},
        {"reason", json_optional(!why.empty(), json_text(why))},
        {"role", json_text(known_role_of(node, source))},
        {"weight", node.weight_normalized},
        {"replication_state", json_text(node.replication_state)},
        {"sync_state", json_text(node.replication_sync_state)},
        {"timeline", node.timeline},
        {"connections", open == connections.open.end() ? 0 : open->second},
        {"busy_connections", busy_count},
        {"connections_max", connections.open_max},
        {"statements", counts_of(counts)},
        {"errors", errors_of(counts)},
        {"last_status_change", json_time(node.last_status_change)},
    };
    const auto* const primary = details.seen.find(details.seen.primary);
    const bool is_lag_known = primary && primary->answers && evidence.answers &&
                              (node.is_valid() || evidence.is_standby());
    add_delay(server, node, source.settings, primary == &evidence || is_lag_known);
    add_replication_state(server, node, evidence, details);
    return server;
}

json::object failover_of(const ha::failover_record& each)
{
    json::array steps;
    for (const auto& phase : each.phases) {
        const std::chrono::duration<double> length = phase.length;
        steps.push_back(json::object{{"name", json_text(phase.name)}, {"seconds", length.count()}});
    }
    return {{"kind", json_text(each.kind)},
            {"server", id_or_null(each.node)},
            {"new_primary", id_or_null(each.new_primary)},
            {"started", json_time(each.started)},
            {"outcome", json_text(each.outcome)},
            {"cause", json_text(each.cause)},
            {"lost_bytes", each.lost_bytes},
            {"detail", json_text(each.detail)},
            {"hint", json_text(each.hint)},
            {"steps", std::move(steps)}};
}

bool body_flag(const web_call& call, std::string_view name)
{
    const auto* const found = call.body.if_contains(json::string_view{name.data(), name.size()});
    return found && found->is_bool() && found->get_bool();
}

}  // namespace

awaitable<web_response> get_servers(web_call& call)
{
    const auto& proxy = call.service.proxy;
    const auto& view = proxy.cluster()->view();
    const auto counters = proxy.cluster()->counters();
    const auto connections = proxy.cluster()->count_links();
    const admin_source source{.view = view, .settings = *proxy.settings(), .counters = counters};
    const auto details = proxy.cluster()->details();
    json::array servers;
    for (const auto& node : view->nodes) {
        if (!details.seen.find(node.id)) continue;  // an unused node ID
        servers.push_back(server_of(node, source, details, connections,
                                    proxy.cluster()->figures().busy_count(node.id)));
    }
    co_return json_response(
        json::object{{"primary", id_or_null(view->primary)},
                     {"failover_paused", ha::is_failover_paused(proxy.cluster()->failovers())},
                     {"servers", std::move(servers)}});
}

awaitable<web_response> get_events(web_call& call)
{
    json::array events;
    for (const auto& each : call.service.proxy.cluster()->failovers())
        events.push_back(failover_of(each));
    co_return json_response(json::object{{"events", std::move(events)}});
}

awaitable<web_response> attach_server(web_call& call)
{
    co_return response_of(co_await call.service.proxy.cluster()->attach(call.id));
}

awaitable<web_response> detach_server(web_call& call)
{
    const bool gracefully = body_flag(call, "gracefully");
    co_return response_of(co_await call.service.proxy.cluster()->detach(call.id, gracefully));
}

awaitable<web_response> recover_server(web_call& call)
{
    co_return response_of(co_await call.service.proxy.cluster()->recover(call.id));
}

awaitable<web_response> serve_alone(web_call& call)
{
    co_return response_of(call.service.proxy.cluster()->serve_alone());
}

awaitable<web_response> pause_failover(web_call& call)
{
    co_return response_of(co_await call.service.proxy.cluster()->set_failover_paused(true));
}

awaitable<web_response> await_barrier(web_call& call)
{
    co_return response_of(co_await call.service.proxy.cluster()->barrier());
}

awaitable<web_response> resume_failover(web_call& call)
{
    co_return response_of(co_await call.service.proxy.cluster()->set_failover_paused(false));
}

}  // namespace pgtorii::admin
