#include "core/login/client_application.hpp"

#include "core/base/ascii.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <string>

namespace pgtorii::core {

protocol::startup_parameters with_client_address(protocol::startup_parameters parameters,
                                                 std::string_view host, int port)
{
    constexpr std::string_view key = "application_name";
    constexpr std::size_t name_bytes_max = 63;  // NAMEDATALEN - 1
    auto position = std::ranges::find_if(
        parameters, [key](const auto& each) { return lower_case(each.first) >= key; });
    if (position == parameters.end() || lower_case(position->first) != key)
        position = parameters.emplace(position, key, "");
    const bool is_ipv6 = host.contains(':');
    const auto address = port == 0 ? fmt::format(" - {}", host)
                         : is_ipv6 ? fmt::format(" - [{}]:{}", host, port)
                                   : fmt::format(" - {}:{}", host, port);
    auto name = position->second.empty() ? std::string{"app"} : position->second;
    name.resize(std::min(name.size(), name_bytes_max - std::min(address.size(), name_bytes_max)));
    std::ranges::replace_if(name, [](char each) { return each < ' ' || each > '~'; }, '?');
    *position = {std::string{key}, name + address};
    return parameters;
}

}  // namespace pgtorii::core
