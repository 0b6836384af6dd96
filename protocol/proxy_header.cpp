#include "protocol/proxy_header.hpp"

#include "protocol/byte_reader.hpp"

#include <algorithm>
#include <arpa/inet.h>
#include <array>
#include <charconv>
#include <optional>

namespace pgtorii::protocol {
namespace {

constexpr std::size_t proxy_mark_bytes = 4;
constexpr std::string_view proxy_v1_signature = "PROXY ";
constexpr std::string_view proxy_v2_signature{"\r\n\r\n\0\r\nQUIT\n", 12};

proxy_header invalid_proxy_header(std::string_view error)
{
    return {.what = proxy_header::kind::invalid, .error = error};
}

/// `address` has 4 or 16 bytes.
proxy_header proxied_client(std::size_t size, std::string_view address, int port)
{
    constexpr std::string_view mapped_prefix{"\0\0\0\0\0\0\0\0\0\0\xff\xff", 12};
    if (address.starts_with(mapped_prefix)) address.remove_prefix(mapped_prefix.size());
    std::array<char, 16> bytes{};
    std::ranges::copy(address, bytes.begin());
    std::array<char, INET6_ADDRSTRLEN> text{};
    ::inet_ntop(address.size() == 4 ? AF_INET : AF_INET6, bytes.data(), text.data(), text.size());
    return {.what = proxy_header::kind::proxied, .size = size, .host = text.data(), .port = port};
}

std::optional<std::string> read_proxy_address(std::string_view text, bool is_ipv4)
{
    std::string bytes(is_ipv4 ? 4 : 16, '\0');
    if (text.contains('\0') ||
        ::inet_pton(is_ipv4 ? AF_INET : AF_INET6, std::string{text}.c_str(), bytes.data()) != 1)
        return std::nullopt;
    return bytes;
}

std::optional<int> read_proxy_port(std::string_view text)
{
    std::uint16_t port = 0;
    std::from_chars(text.data(), text.data() + text.size(), port);
    if (std::to_string(port) != text) return std::nullopt;
    return port;
}

proxy_header parse_proxy_v1(std::string_view input)
{
    const auto end = input.substr(0, proxy_line_bytes_max).find('\n');
    if (end == input.npos && input.size() < proxy_line_bytes_max) return {};
    if (end == input.npos) return invalid_proxy_header("line is too long");
    auto line = input.substr(0, end);
    if (!line.starts_with(proxy_v1_signature)) return invalid_proxy_header("wrong signature");
    if (!line.ends_with('\r')) return invalid_proxy_header("line does not end with CR LF");
    line.remove_prefix(proxy_v1_signature.size());
    line.remove_suffix(1);
    const auto next_field = [&line] {
        const auto field = line.substr(0, line.find(' '));
        line.remove_prefix(std::min(line.size(), field.size() + 1));
        return field;
    };
    const auto family = next_field();
    if (family == "UNKNOWN") return {.what = proxy_header::kind::local, .size = end + 1};
    if (family != "TCP4" && family != "TCP6") return invalid_proxy_header("unsupported protocol");
    const auto source = read_proxy_address(next_field(), family == "TCP4");
    if (!source || !read_proxy_address(next_field(), family == "TCP4"))
        return invalid_proxy_header("malformed address");
    const auto port = read_proxy_port(next_field());
    if (!port || !read_proxy_port(line)) return invalid_proxy_header("malformed port");
    return proxied_client(end + 1, *source, *port);
}

proxy_header parse_proxy_v2(std::string_view input)
{
    constexpr std::size_t fixed_bytes = 16;
    constexpr int local_command = 0x20;
    constexpr int proxy_command = 0x21;
    constexpr int unspecified = 0x00;
    constexpr int tcp4 = 0x11;
    constexpr int tcp6 = 0x21;
    constexpr int unix_stream = 0x31;
    const auto byte_at = [input](std::size_t i) { return static_cast<unsigned char>(input[i]); };
    const auto word_at = [&](std::size_t i) { return byte_at(i) * 256 + byte_at(i + 1); };

    if (input.size() < fixed_bytes) return {};
    if (!input.starts_with(proxy_v2_signature)) return invalid_proxy_header("wrong signature");
    const int command = byte_at(12);
    const int family = byte_at(13);
    const auto size = fixed_bytes + static_cast<std::size_t>(word_at(14));
    if (command != local_command && command != proxy_command)
        return invalid_proxy_header("unsupported version or command");
    if (command == local_command || family == unspecified || family == unix_stream)
        return {.what = proxy_header::kind::local, .size = size};
    if (family != tcp4 && family != tcp6) return invalid_proxy_header("unsupported protocol");
    const std::size_t address_bytes = family == tcp4 ? 4 : 16;
    const auto ports_at = fixed_bytes + 2 * address_bytes;
    if (size < ports_at + 4) return invalid_proxy_header("too short for its addresses");
    if (input.size() < ports_at + 4) return {};
    return proxied_client(size, input.substr(fixed_bytes, address_bytes), word_at(ports_at));
}

}  // namespace

int proxy_protocol_version(std::span<const std::byte> input)
{
    const auto text = as_text(input);
    if (text.starts_with(proxy_v1_signature.substr(0, proxy_mark_bytes))) return 1;
    return text.starts_with(proxy_v2_signature.substr(0, proxy_mark_bytes)) ? 2 : 0;
}

proxy_header parse_proxy_header(std::span<const std::byte> input)
{
    if (input.size() < proxy_mark_bytes) return {};
    switch (proxy_protocol_version(input)) {
    case 1: return parse_proxy_v1(as_text(input));
    case 2: return parse_proxy_v2(as_text(input));
    default: return {.what = proxy_header::kind::missing};
    }
}

}  // namespace pgtorii::protocol
