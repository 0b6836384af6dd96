#include "core/cluster/host_list.hpp"

#include "core/runtime/log/log.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace pgtorii::core {

host_list::host_list(runtime::executor home, address_test is_managed)
    : home_(home),
      is_managed_(std::move(is_managed))
{
    adopt({}, {}, {}, false);
}

runtime::awaitable<ha::node_view> host_list::resolve(std::vector<config::server_host> hosts)
{
    constexpr std::chrono::seconds resolver_limit{5};
    const auto until = clock::now() + resolver_limit;
    ha::node_view node;
    node.hostname = hosts.front().name;
    node.port = hosts.front().port;
    std::vector<std::shared_ptr<ha::address_source>> sources;
    for (const auto& host : hosts) {
        const auto source =
            sources.emplace_back(ha::address_source::shared(home_, host.name, host.port));
        auto found = co_await source->resolve(until);
        if (!found) {
            warn_once(host, fmt::format("could not be resolved: {}", found.error().message()));
        } else if (std::ranges::any_of(*found, is_managed_)) {
            warn_once(host, "is not used, because it leads to a backend");
        } else {
            warned_.erase(host.name);
            node.addresses.append_range(*found);
            node.hosts.push_back({host.name, std::move(*found)});
        }
    }
    sources_ = std::move(sources);
    co_return node;
}

void host_list::warn_once(const config::server_host& host, const std::string& message)
{
    if (!warned_.insert(host.name).second) return;
    runtime::log::write(
        config::message_level::warning, {},
        {.message = fmt::format("host \"{}\" of a database definition {}", host.name, message)});
}

bool host_list::adopt(std::vector<config::server_host> hosts, ha::node_view node,
                      std::chrono::milliseconds connect_timeout, bool is_replaced)
{
    hosts_ = std::move(hosts);
    node.connect_timeout = connect_timeout;
    node.status = ha::node_status::up;
    node.role = ha::node_role::primary;
    node.weight = node.weight_normalized = 1;
    node.answers = node.may_be_in_recovery = true;
    if (view_) {
        const auto& old = view_->at(0);
        const auto remains = [&node](const auto& address) {
            return std::ranges::contains(node.addresses, address);
        };
        const bool is_outdated = is_replaced || !std::ranges::all_of(old.addresses, remains);
        node.generation = node.generation_max = old.generation + (is_outdated ? 1 : 0);
        if (node == old) return false;
    }
    ha::cluster_view next{.epoch = view_ ? view_->epoch + 1 : 1, .nodes = {}, .primary = 0};
    next.nodes.push_back(std::move(node));
    view_ = std::make_shared<const ha::cluster_view>(std::move(next));
    return true;
}

}  // namespace pgtorii::core
