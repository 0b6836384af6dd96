#pragma once

#include "config/auth/ip_address.hpp"
#include "config/parameters/settings.hpp"

#include <string_view>
#include <vector>

namespace pgtorii::config {

/// The networks of a parameter such as proxy_protocol_networks.
class network_list {
public:
    network_list() = default;
    /// Each item must be valid for parse_cidr_block().
    explicit network_list(const string_list& items);

    /// Returns false for anything but a numeric address in one of the networks.
    bool contains(std::string_view host) const;

private:
    std::vector<ip_network> networks_;
};

}  // namespace pgtorii::config
