#pragma once

#include "core/base/result.hpp"
#include "protocol/error.hpp"

#include <cstddef>
#include <initializer_list>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

/// PCP, the protocol of Pgpool-II's administration, for both sides and without I/O. A packet is a
/// type letter, a length of four bytes that counts itself, and a body: mostly null-terminated
/// strings. Source: Pgpool-II, src/pcp_con and src/libs/pcp.
namespace pgtorii::protocol {

/// The longest request body that Pgpool-II accepts.
inline constexpr std::size_t pcp_request_body_bytes_max = 255;

/// A view of a packet, valid as long as the input buffer.
struct pcp_packet {
    char type = 0;
    std::string_view body;
    std::size_t size = 0;  ///< Includes the type and length fields.
};

/// Returns the first packet of `bytes`, or nullopt if it is incomplete. Errors, as soon as the
/// length has arrived: errc::length_too_small (below 4), errc::length_too_big (the body exceeds
/// `body_max`).
[[nodiscard]] result<std::optional<pcp_packet>> next_pcp_packet(std::string_view bytes,
                                                                std::size_t body_max);

/// Appends a packet of null-terminated strings. In an E or N packet, each string begins with its
/// field code, and the last one is empty: {"SERROR", "CXX000", "Mmessage", ""}.
void add_pcp_packet(std::string& to, char type, std::initializer_list<std::string_view> texts);

/// Appends a packet with a raw body, such as a salt, an unterminated letter or a list.
void add_raw_pcp_packet(std::string& to, char type, std::string_view body);

/// Splits a body into its null-terminated strings. A nonempty unterminated tail is included.
std::vector<std::string_view> pcp_strings(std::string_view body);

/// Returns the response to a four-byte salt, as 32 hex digits. `stored` is the hash in pcp.conf.
/// Returns an empty string, which is never valid, if the salt has another size or MD5 is
/// unavailable.
std::string pcp_digest(std::string_view stored, std::string_view user, std::string_view salt);

/// Returns the hash of a password for pcp.conf, as 32 hex digits, or "" if MD5 is unavailable.
std::string pcp_stored_hash(std::string_view password);

}  // namespace pgtorii::protocol
