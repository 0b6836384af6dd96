#include "config/auth/network_list.hpp"

#include "config/parameters/address_lists.hpp"

#include <algorithm>

namespace pgtorii::config {

network_list::network_list(const string_list& items)
{
    for (const auto& each : items) {
        const auto block = parse_cidr_block(each).value();
        const auto address = ip_address::parse(block.address).value();
        networks_.push_back(ip_network::of_prefix(address, block.prefix, block.is_ipv6).value());
    }
}

bool network_list::contains(std::string_view host) const
{
    if (networks_.empty()) return false;
    const auto address = ip_address::parse(host);
    return address && std::ranges::any_of(networks_, [&address](const auto& each) {
               return each.contains(*address);
           });
}

}  // namespace pgtorii::config
