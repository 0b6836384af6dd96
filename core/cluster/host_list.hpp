#pragma once

#include "config/parameters/definitions.hpp"
#include "ha/client/address_source_io.hpp"
#include "ha/view/cluster_view.hpp"

#include <functional>
#include <memory>
#include <set>
#include <string>
#include <vector>

namespace pgtorii::core {

/// Resolves the hosts of a defined database name, and presents them as a cluster of one node that
/// is always up. It never connects to them. Control thread only.
class host_list {
public:
    /// Returns true for an address that must not be used, because it is a backend's.
    using address_test = std::function<bool(const ha::socket_address&)>;

    host_list(runtime::executor home, address_test is_managed);

    const ha::cluster_view_ptr& view() const { return view_; }
    const std::vector<config::server_host>& hosts() const { return hosts_; }

    /// Returns the view's node for these hosts, with their present addresses.
    runtime::awaitable<ha::node_view> resolve(std::vector<config::server_host> hosts);
    /// Puts a result of resolve() into the view. The open connections are outdated if an address
    /// has gone, or if `is_replaced`. Returns false if the view has not changed.
    bool adopt(std::vector<config::server_host> hosts, ha::node_view node,
               std::chrono::milliseconds connect_timeout, bool is_replaced);

private:
    void warn_once(const config::server_host& host, const std::string& message);

    runtime::executor home_;
    address_test is_managed_;
    std::vector<config::server_host> hosts_;
    std::vector<std::shared_ptr<ha::address_source>> sources_;  // they keep the last addresses
    std::set<std::string> warned_;                              // the hosts that are unusable
    ha::cluster_view_ptr view_;
};

}  // namespace pgtorii::core
