#include "admin/init/init_names.hpp"

#include "core/base/ascii.hpp"
#include "ha/client/address_source_io.hpp"
#include "ha/record/standby_names.hpp"
#include "ha/vip/interface_address_io.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <netdb.h>

namespace pgtorii::admin::init {

namespace {

constexpr int any_port = 5432;

}  // namespace

bool resolves_only_to(const std::string& name, const std::string& numeric)
{
    const auto wanted = ha::literal_address(numeric, any_port);
    if (!wanted || name == numeric) return false;
    const auto addresses = ha::ask_resolver(name, any_port);
    // Debian resolves a host's own name to 127.0.1.1.
    if (addresses && !addresses->empty() && ha::numeric_host(addresses->front()) == "127.0.1.1") {
        const auto own = ha::list_addresses();
        return own && std::ranges::any_of(*own, [&](const auto& each) {
                   return each.address.to_text() == numeric;
               });
    }
    // A name with several addresses of one family may stand for several servers.
    return addresses && std::ranges::count(*addresses, *wanted) > 0 &&
           std::ranges::none_of(*addresses, [&](const ha::socket_address& each) {
               return each.length == wanted->length && each != *wanted;
           });
}

std::vector<std::string> host_names_of(const std::string& numeric, std::string_view example)
{
    const auto wanted = ha::literal_address(numeric, any_port);
    if (!wanted) return {};
    sockaddr_storage raw{};
    std::memcpy(&raw, wanted->storage.data(), wanted->length);
    std::array<char, NI_MAXHOST> found{};
    if (::getnameinfo(reinterpret_cast<const sockaddr*>(&raw), wanted->length, found.data(),
                      NI_MAXHOST, nullptr, 0, NI_NAMEREQD) != 0)
        return {};
    const std::string full = found.data();
    std::vector<std::string> names{full};
    if (const auto dot = full.find('.'); dot != full.npos)
        names.insert(!example.contains('.') ? names.begin() : names.end(), full.substr(0, dot));
    std::erase_if(names, [&](const std::string& name) { return !resolves_only_to(name, numeric); });
    return names;
}

bool is_listed_as_synchronous(const survey& cluster, const found_server& server)
{
    return !server.application_name.empty() &&
           lower_case(cluster.synchronous_names).find(lower_case(server.application_name)) !=
               std::string::npos;
}

survey with_host_based_names(survey cluster)
{
    for (auto& each : cluster.servers) {
        const auto& name = each.application_name;
        const bool is_default = name.empty() || name == "walreceiver" || name.contains('/');
        if (!is_default || is_listed_as_synchronous(cluster, each)) continue;
        const auto& host = each.where.host;
        const auto label = host.substr(0, host.find('.'));
        const bool is_usable =
            !ha::literal_address(host, each.where.port) && host != "localhost" &&
            std::ranges::count(cluster.servers, label, &found_server::application_name) == 0;
        each.application_name = is_usable ? label : "";
    }
    return cluster;
}

std::vector<std::string> node_names_of(const survey& cluster)
{
    const auto use_count = [&](const std::string& name) {
        return std::ranges::count_if(cluster.servers, [&](const found_server& each) {
            return ha::normalized_name(each.application_name) == ha::normalized_name(name);
        });
    };
    std::vector<std::string> names;
    for (const auto& each : cluster.servers) {
        auto name = each.application_name;
        if (name.empty() || use_count(name) > 1) {
            name = fmt::format("server{}", names.size());
            for (int n = 2; use_count(name) > 0; ++n)
                name = fmt::format("server{}_{}", names.size(), n);
        }
        names.push_back(name);
    }
    return names;
}

}  // namespace pgtorii::admin::init
