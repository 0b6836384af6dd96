#include "admin/check/check_discovery.hpp"

#include "admin/problems/discovery_problems.hpp"
#include "core/base/counted.hpp"
#include "core/runtime/control/task_group.hpp"
#include "ha/client/password_source_io.hpp"
#include "ha/discovery/reconciler.hpp"
#include "ha/discovery/sources_io.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

namespace pgtorii::admin::check {
namespace {

runtime::awaitable<ha::discovery_answer> query_discovery_source(runtime::executor executor,
                                                                const configuration& conf,
                                                                const runtime::tls_contexts& tls)
{
    const auto& values = conf.values;
    const int port = values.backend_discovery_port;
    if (values.backend_discovery == config::discovery_source::dns) {
        ha::dns_source names{executor};
        co_return co_await names.ask(values.backend_discovery_hostname, port);
    }
    if (values.backend_discovery == config::discovery_source::query) {
        ha::query_source rows{executor};
        auto answer = co_await rows.ask(conf.node(conf.cluster.flagged_primary()), tls.servers,
                                        values.backend_discovery_query, port);
        rows.close();
        co_return answer;
    }
    const auto answers =
        co_await ha::ask_each_patroni(executor, values.patroni_urls.items, tls.patroni);
    auto answer = ha::choose_answer(answers, {});
    if (auto conflict = ha::describe_different_clusters(answers); !conflict.empty())
        answer = {.failure = std::move(conflict)};
    ha::match_members(answer.members, conf.cluster.nodes, [](int, const auto&) { return false; });
    co_return ha::list_members(answer, conf.cluster.nodes);
}

runtime::awaitable<> store_answer(runtime::awaitable<ha::discovery_answer> request,
                                  ha::discovery_answer& answer, ha::password_source& passwords)
{
    answer = co_await std::move(request);
    passwords.stop();
}

bool is_duplicate_node(const ha::server_evidence& server, const ha::cluster_evidence& evidence)
{
    return std::ranges::any_of(evidence.servers, [&server](const ha::server_evidence& other) {
        return other.answers && (!other.config.is_discovered || other.id() < server.id()) &&
               other.facts.start_time == server.facts.start_time &&
               other.facts.system_identifier == server.facts.system_identifier;
    });
}

}  // namespace

std::vector<config::diagnostic> discover_servers(configuration& conf,
                                                 const runtime::tls_contexts& tls)
{
    if (!conf.cluster.discovers()) return {};
    boost::asio::io_context loop{1};
    ha::password_source passwords{loop.get_executor(), conf.values};
    runtime::task_group tasks{loop.get_executor()};
    ha::discovery_answer answer;
    tasks.spawn([&] {
        return store_answer(query_discovery_source(tasks.home(), conf, tls), answer, passwords);
    });
    loop.run();
    ha::reconciler found;
    found.configure(conf.values);
    const auto failure = found.on_answer(answer, {});
    conf.cluster = ha::cluster_config_of(conf.values, found.nodes());
    if (const auto problem = problems::find_failed_discovery(conf, failure))
        return {as_finding(conf, *problem, conf.file)};
    std::vector<std::string> names;
    for (const auto& each : answer.servers) {
        const auto address = fmt::format("{}:{}", each.host, each.port);
        names.push_back(each.name.empty() ? address : fmt::format("{} ({})", each.name, address));
    }
    return {finding(config::severity::notice, conf.file,
                    fmt::format("backend_discovery lists {}: {}", counted(names.size(), "server"),
                                fmt::join(names, ", ")),
                    {})};
}

std::vector<config::diagnostic> verify_discovered(configuration& conf, cluster_facts& facts)
{
    std::vector<config::diagnostic> found;
    const auto evidence = evidence_of(conf, facts);
    const auto* const primary = evidence.find(conf.cluster.flagged_primary());
    for (const auto& each : evidence.servers) {
        if (!each.config.is_discovered || !each.answers) continue;
        if (!is_duplicate_node(each, evidence)) {
            const auto problem =
                primary ? problems::find_unverified_standby(each, primary) : std::nullopt;
            if (!problem) continue;
            found.push_back(as_finding(conf, *problem, conf.file));
        }
        if (each.id() == facts.queried_node) continue;
        conf.cluster.nodes[static_cast<std::size_t>(each.id())].is_configured = false;
        std::erase_if(facts.servers,
                      [&](const server_facts& one) { return one.node == each.id(); });
    }
    return found;
}

}  // namespace pgtorii::admin::check
