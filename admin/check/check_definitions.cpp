#include "admin/check/check_definitions.hpp"

#include "admin/check/check_findings.hpp"
#include "config/parameters/definitions.hpp"
#include "core/runtime/control/task_group.hpp"
#include "ha/client/address_source_io.hpp"
#include "ha/client/probe_io.hpp"

#include <boost/asio/io_context.hpp>
#include <fmt/format.h>

#include <chrono>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>

namespace pgtorii::admin::check {

namespace {

struct defined_host {
    std::string definition;  // the first that has this host
    std::string failure{};
};
using defined_hosts = std::map<std::pair<std::string, int>, defined_host>;

/// Tries the hosts from `next` on. Several of these coroutines share that iterator.
runtime::awaitable<> try_defined_hosts(runtime::executor home, defined_hosts& hosts,
                                       defined_hosts::iterator& next)
{
    constexpr std::chrono::seconds limit{5};
    while (next != hosts.end()) {
        auto& [address, host] = *next++;
        const auto& name = address.first;
        ha::address_source resolver(home, name, address.second);
        const auto found = co_await resolver.resolve(clock::now() + limit);
        if (!found) {
            host.failure = found.error().message();
            continue;
        }
        // PostgreSQL does not log a connection that is closed before its first byte.
        const auto connection = std::make_shared<runtime::control_connection>(home);
        const auto failure =
            co_await ha::connect(*connection, *found, name, nullptr, {}, clock::now() + limit);
        if (failure) host.failure = failure.message();
    }
}

void connect_to_defined_hosts(defined_hosts& hosts)
{
    constexpr int parallel_count = 64;
    boost::asio::io_context loop{1};
    runtime::task_group tasks{loop.get_executor()};
    auto next = hosts.begin();
    for (int i = 0; i < parallel_count; ++i)
        tasks.spawn([&] { return try_defined_hosts(loop.get_executor(), hosts, next); });
    loop.run();
}

}  // namespace

std::vector<config::diagnostic> check_definitions(const configuration& conf,
                                                  const core::login_rules& users)
{
    std::vector<config::diagnostic> found;
    defined_hosts hosts;
    std::set<std::string> reported_users;
    for (const auto& [each] : conf.values.database_definitions) {
        if (!each) continue;
        for (const auto& host : each->hosts)
            hosts.try_emplace({host.name, host.port}, defined_host{.definition = each->name});
        if (each->auth_user.empty()) continue;
        const auto known = users.find_for_servers(each->auth_user, each.get());
        if (known && known->what() != core::credential::kind::verifier) continue;
        if (!reported_users.insert(each->auth_user).second) continue;
        found.push_back(finding(
            config::severity::warning, conf.file,
            fmt::format("auth_user \"{}\" of database \"{}\" has {}", each->auth_user, each->name,
                        known ? "only a SCRAM verifier, which cannot log in" : "no password"),
            "Unless the servers trust this user, add its password to pool_passwd or auth_file."));
    }
    if (!hosts.empty()) connect_to_defined_hosts(hosts);
    for (const auto& [address, host] : hosts) {
        if (host.failure.empty()) continue;
        found.push_back(
            finding(config::severity::error, conf.file,
                    fmt::format("could not connect to host \"{}\", port {} of database \"{}\": {}",
                                address.first, address.second, host.definition, host.failure),
                    "Start the server, or correct the host and port of this name."));
    }
    return found;
}

}  // namespace pgtorii::admin::check
