#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>

// The header with which a load balancer reports a client's address.
// Source: HAProxy, "The PROXY protocol, versions 1 & 2".

namespace pgtorii::protocol {

struct proxy_header {
    enum class kind : std::uint8_t {
        need_more,
        missing,  ///< The connection begins with something else.
        invalid,  ///< See error.
        local,    ///< The header has no client address, so the sender's applies.
        proxied,  ///< See host and port.
    };

    kind what = kind::need_more;
    /// The length of a valid header. It can exceed the input, because TLVs need not be buffered.
    std::size_t size = 0;
    std::string host{};  ///< In canonical form. An IPv4-mapped address is given as IPv4.
    int port = 0;
    std::string_view error{};  ///< Points to a string literal.

    bool operator==(const proxy_header&) const = default;
};

/// parse_proxy_header() never needs more input than this.
inline constexpr std::size_t proxy_line_bytes_max = 107;
/// The header of a connection that the sender makes for itself.
inline constexpr std::string_view local_proxy_header = "PROXY UNKNOWN\r\n";
/// The error for a login without a required header. The watchdog's life check recognizes it.
inline constexpr std::string_view proxy_header_required = "PROXY protocol header is required";

/// Returns the version that the first four bytes announce, or 0.
int proxy_protocol_version(std::span<const std::byte> input);

/// Parses the first bytes of a connection.
[[nodiscard]] proxy_header parse_proxy_header(std::span<const std::byte> input);

}  // namespace pgtorii::protocol
