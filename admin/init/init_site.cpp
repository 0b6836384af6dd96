#include "admin/init/init_site.hpp"

#include "admin/init/init_names.hpp"
#include "config/auth/ip_address.hpp"
#include "config/text/text.hpp"
#include "ha/client/address_source_io.hpp"
#include "ha/view/number_text.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <ifaddrs.h>
#include <memory>
#include <netinet/in.h>

namespace pgtorii::admin::init {
namespace {

using config::ip_address;

std::optional<ip_address> ip_of(const sockaddr* raw)
{
    if (raw && raw->sa_family == AF_INET) {
        return ip_address{std::bit_cast<std::array<std::uint8_t, ip_address::ipv4_bytes>>(
            reinterpret_cast<const sockaddr_in*>(raw)->sin_addr)};
    }
    if (raw && raw->sa_family == AF_INET6)
        return ip_address{std::span{reinterpret_cast<const sockaddr_in6*>(raw)->sin6_addr.s6_addr}};
    return std::nullopt;
}

/// Returns at least one numeric address.
std::vector<std::string> resolve_host(const std::string& host)
{
    if (!is_plain_name(host) || ha::is_local_address(host + ":"))
        throw failure{
            fmt::format("the other hosts cannot connect to {}: with --hosts, specify each "
                        "host and server by its network name or address",
                        config::in_quotes(host))};
    const auto found = ha::ask_resolver(host, 5432);
    if (!found || found->empty())
        throw failure{fmt::format("could not resolve host name {}", config::in_quotes(host))};
    std::vector<std::string> addresses;
    for (const auto& each : *found) addresses.push_back(ha::numeric_host(each));
    return addresses;
}

site_host* find_host(site_layout& site, const std::string& name)
{
    const auto wanted = resolve_host(name);
    for (auto& each : site.hosts) {
        if (std::ranges::find_first_of(wanted, resolve_host(each.name)) != wanted.end())
            return &each;
    }
    return nullptr;
}

struct local_network {
    std::string interface;
    int prefix_bits = 0;
};

/// Returns the interface of this host whose network contains the address.
std::optional<local_network> find_network(const ip_address& address)
{
    ifaddrs* first = nullptr;
    if (::getifaddrs(&first) != 0) return std::nullopt;
    const std::unique_ptr<ifaddrs, void (*)(ifaddrs*)> owner{first, &::freeifaddrs};
    for (const auto* each = first; each != nullptr; each = each->ifa_next) {
        const auto own = ip_of(each->ifa_addr);
        const auto mask = ip_of(each->ifa_netmask);
        const auto network = own && mask ? config::ip_network::of_mask(*own, *mask) : std::nullopt;
        if (!network || !network->contains(address)) continue;
        const std::string label = each->ifa_name;
        local_network found{label.substr(0, label.find(':'))};
        for (const auto byte : mask->bytes()) found.prefix_bits += std::popcount(byte);
        return found;
    }
    return std::nullopt;
}

void place_virtual_ip(site_layout& site, const request& opts)
{
    const auto slash = opts.virtual_ip.find('/');
    const auto name = opts.virtual_ip.substr(0, slash);
    if (const auto* const owner = find_host(site, name))
        throw failure{fmt::format("--virtual-ip must be an unused address, but {} belongs to {}",
                                  name, owner->name)};
    site.virtual_ip = resolve_host(name).front();
    const auto address = *ip_address::parse(site.virtual_ip);
    const auto network = find_network(address);
    if (!network && opts.interfaces.empty())
        throw failure{fmt::format("this host has no interface in the network of {}: correct "
                                  "--virtual-ip, or specify the hosts' interface with --interface",
                                  site.virtual_ip)};
    const int bits_max = address.is_ipv4() ? 32 : 128;
    site.prefix_bits = network ? network->prefix_bits : bits_max;
    if (slash != std::string::npos)
        site.prefix_bits = ha::number_from<int>(opts.virtual_ip.substr(slash + 1), 10).value_or(0);
    if (site.prefix_bits < 1 || site.prefix_bits > bits_max)
        throw failure{"invalid prefix length in --virtual-ip"};
    for (std::size_t i = 0; i < opts.hosts.size(); ++i)
        site.hosts[i].interface = opts.interfaces.empty() ? network->interface : opts.interfaces[i];
    site.client_names = {name, site.virtual_ip};
    for (const auto& each : host_names_of(site.virtual_ip, name)) {
        if (is_plain_name(each)) site.client_names.push_back(each);
    }
}

}  // namespace

bool is_same_host(const std::string& first, const std::string& second)
{
    if (first == second) return true;
    try {
        const auto addresses = resolve_host(first);
        return std::ranges::find_first_of(addresses, resolve_host(second)) != addresses.end();
    } catch (const failure&) {
        return false;
    }
}

site_layout lay_out_site(const request& opts, const survey& cluster)
{
    site_layout site;
    for (const auto& name : opts.hosts) {
        if (const auto* const same = find_host(site, name))
            throw failure{fmt::format("{} and {} in --hosts are the same host", same->name, name)};
        site.hosts.push_back({.name = name, .watchdog_id = site.hosts.size()});
    }
    for (std::size_t node = 0; node < cluster.servers.size(); ++node) {
        const auto& name = cluster.servers[node].where.host;
        auto* const host = find_host(site, name);
        (host ? *host : site.hosts.emplace_back(site_host{name})).servers.push_back(node);
    }
    if (!opts.virtual_ip.empty()) place_virtual_ip(site, opts);
    site.client_names.insert(site.client_names.end(), opts.hosts.begin(), opts.hosts.end());
    return site;
}

}  // namespace pgtorii::admin::init
