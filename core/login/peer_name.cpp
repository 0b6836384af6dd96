#include "core/login/peer_name.hpp"

#include <algorithm>
#include <array>
#include <cstring>
#include <memory>
#include <netdb.h>
#include <netinet/in.h>
#include <pwd.h>
#include <sys/socket.h>
#include <vector>

namespace pgtorii::core {

namespace {

/// Fills in the sockaddr of an address; gives its length.
socklen_t fill(sockaddr_storage& storage, const config::ip_address& address)
{
    const auto bytes = address.bytes();
    if (address.is_ipv4()) {
        auto& made = reinterpret_cast<sockaddr_in&>(storage);
        made.sin_family = AF_INET;
        std::memcpy(&made.sin_addr, bytes.data(), bytes.size());
        return sizeof made;
    }
    auto& made = reinterpret_cast<sockaddr_in6&>(storage);
    made.sin6_family = AF_INET6;
    std::memcpy(&made.sin6_addr, bytes.data(), bytes.size());
    return sizeof made;
}

bool is_address(const addrinfo& found, const sockaddr_storage& wanted)
{
    if (found.ai_family != wanted.ss_family) return false;
    if (found.ai_family == AF_INET) {
        return std::memcmp(&reinterpret_cast<const sockaddr_in*>(found.ai_addr)->sin_addr,
                           &reinterpret_cast<const sockaddr_in&>(wanted).sin_addr,
                           sizeof(in_addr)) == 0;
    }
    return std::memcmp(&reinterpret_cast<const sockaddr_in6*>(found.ai_addr)->sin6_addr,
                       &reinterpret_cast<const sockaddr_in6&>(wanted).sin6_addr,
                       sizeof(in6_addr)) == 0;
}

}  // namespace

std::string host_name_of(const config::ip_address& address)
{
    sockaddr_storage wanted{};
    const auto length = fill(wanted, address);
    std::array<char, NI_MAXHOST> name{};
    const int outcome = ::getnameinfo(reinterpret_cast<const sockaddr*>(&wanted), length,
                                      name.data(), name.size(), nullptr, 0, NI_NAMEREQD);
    return outcome == 0 ? name.data() : std::string{};
}

std::string peer_name_of(const config::ip_address& address)
{
    auto name = host_name_of(address);
    if (name.empty()) return {};
    sockaddr_storage wanted{};
    fill(wanted, address);
    addrinfo hints{};
    hints.ai_family = wanted.ss_family;
    hints.ai_socktype = SOCK_STREAM;
    addrinfo* list = nullptr;
    if (::getaddrinfo(name.c_str(), nullptr, &hints, &list) != 0) return {};
    const std::unique_ptr<addrinfo, void (*)(addrinfo*)> owned{list, ::freeaddrinfo};
    for (const auto* each = list; each; each = each->ai_next) {
        if (is_address(*each, wanted)) return name;
    }
    return {};
}

std::string account_name_of(uid_t id)
{
    std::vector<char> texts(16 << 10);
    passwd entry{};
    passwd* found = nullptr;
    const bool is_found =
        ::getpwuid_r(id, &entry, texts.data(), texts.size(), &found) == 0 && found;
    return is_found ? found->pw_name : "";
}

}  // namespace pgtorii::core
