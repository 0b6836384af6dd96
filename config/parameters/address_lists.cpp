#include "config/parameters/address_lists.hpp"

#include <algorithm>
#include <arpa/inet.h>
#include <cctype>
#include <charconv>

namespace pgtorii::config {
namespace {

std::optional<unsigned> decimal_between(std::string_view text, unsigned least, unsigned most)
{
    unsigned value = 0;
    std::from_chars(text.data(), text.data() + text.size(), value);
    if (std::to_string(value) != text || value < least || value > most) return std::nullopt;
    return value;
}

bool is_ipv6_literal(std::string_view text)
{
    in6_addr ignored{};
    return ::inet_pton(AF_INET6, std::string{text}.c_str(), &ignored) == 1;
}

bool is_dns_name(std::string_view text)
{
    return !text.empty() && std::ranges::all_of(text, [](unsigned char each) {
        return std::isalnum(each) != 0 || each == '.' || each == '-' || each == '_';
    });
}

}  // namespace

std::optional<peer_host> parse_peer_host(std::string_view text, int default_port)
{
    if (is_ipv6_literal(text)) return peer_host{std::string{text}, default_port};
    int port = default_port;
    if (const auto colon = text.rfind(':'); colon != text.npos && !text.ends_with(']')) {
        const auto given = decimal_between(text.substr(colon + 1), 1, 65'535);
        if (!given) return std::nullopt;
        port = static_cast<int>(*given);
        text = text.substr(0, colon);
    }
    const bool has_brackets = text.starts_with('[') && text.ends_with(']');
    if (has_brackets) text = text.substr(1, text.size() - 2);
    if (has_brackets ? !is_ipv6_literal(text) : !is_dns_name(text)) return std::nullopt;
    return peer_host{std::string{text}, port};
}

std::optional<cidr_block> parse_cidr_block(std::string_view text)
{
    const auto slash = text.find('/');
    const std::string address{text.substr(0, slash)};
    const bool is_ipv6 = address.contains(':');
    in6_addr bytes{};
    if (::inet_pton(is_ipv6 ? AF_INET6 : AF_INET, address.c_str(), &bytes) != 1)
        return std::nullopt;
    const unsigned least = IN6_IS_ADDR_V4MAPPED(&bytes) ? 96 : 0;
    const unsigned most = is_ipv6 ? 128 : 32;
    if (slash == text.npos) return cidr_block{address, most, is_ipv6};
    const auto prefix = decimal_between(text.substr(slash + 1), least, most);
    if (!prefix) return std::nullopt;
    return cidr_block{address, *prefix, is_ipv6};
}

}  // namespace pgtorii::config
