#pragma once

#include <optional>
#include <string>
#include <string_view>

// Parses the items of peer_hosts and proxy_protocol_networks.

namespace pgtorii::config {

struct peer_host {
    std::string name;
    int port = 0;

    bool operator==(const peer_host&) const = default;
};

/// Takes "host", "host:port", an IPv6 address, "[address]" or "[address]:port".
std::optional<peer_host> parse_peer_host(std::string_view text, int default_port);

struct cidr_block {
    std::string address;
    unsigned prefix = 0;
    bool is_ipv6 = false;
};

/// Takes "address/prefix", or a single address.
std::optional<cidr_block> parse_cidr_block(std::string_view text);

}  // namespace pgtorii::config
