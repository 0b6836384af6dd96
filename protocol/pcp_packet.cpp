#include "protocol/pcp_packet.hpp"

#include "core/base/always_assert.hpp"
#include "protocol/authentication.hpp"
#include "protocol/byte_reader.hpp"
#include "protocol/message.hpp"

#include <cstdint>
#include <limits>

namespace pgtorii::protocol {
namespace {

constexpr std::size_t length_bytes = 4;
constexpr std::size_t salt_bytes = 4;
constexpr std::size_t md5_prefix_bytes = 3;

void add_pcp_header(std::string& to, char type, std::size_t body_bytes)
{
    always_assert(body_bytes <= std::numeric_limits<std::int32_t>::max() - length_bytes);
    const auto length = static_cast<std::uint32_t>(body_bytes + length_bytes);
    to += type;
    for (const int shift : {24, 16, 8, 0}) to += static_cast<char>(length >> shift & 0xff);
}

}  // namespace

result<std::optional<pcp_packet>> next_pcp_packet(std::string_view bytes, std::size_t body_max)
{
    const auto header = peek_header(as_byte_span(bytes));
    if (!header) return std::optional<pcp_packet>{};
    if (header->length < length_bytes) return errc::length_too_small;
    if (header->body_size() > body_max) return errc::length_too_big;
    if (bytes.size() < header->total()) return std::optional<pcp_packet>{};
    return std::optional{pcp_packet{.type = header->type,
                                    .body = bytes.substr(frame_header::size, header->body_size()),
                                    .size = header->total()}};
}

void add_pcp_packet(std::string& to, char type, std::initializer_list<std::string_view> texts)
{
    std::size_t body_bytes = 0;
    for (const auto each : texts) body_bytes += each.size() + 1;
    add_pcp_header(to, type, body_bytes);
    for (const auto each : texts) to.append(each).push_back('\0');
}

void add_raw_pcp_packet(std::string& to, char type, std::string_view body)
{
    add_pcp_header(to, type, body.size());
    to += body;
}

std::vector<std::string_view> pcp_strings(std::string_view body)
{
    std::vector<std::string_view> found;
    while (!body.empty()) {
        const auto text = body.substr(0, body.find('\0'));
        found.push_back(text);
        body.remove_prefix(text.size() < body.size() ? text.size() + 1 : text.size());
    }
    return found;
}

std::string pcp_digest(std::string_view stored, std::string_view user, std::string_view salt)
{
    if (salt.size() != salt_bytes) return {};
    // This is PostgreSQL's MD5 response, with the stored hash as the password and without the "md5"
    // prefix.
    const auto response = md5_response(user, stored, as_byte_span(salt).first<salt_bytes>());
    return response ? response->substr(md5_prefix_bytes) : std::string{};
}

std::string pcp_stored_hash(std::string_view password)
{
    auto verifier = md5_verifier({}, password);
    if (!verifier) return {};
    auto hash = verifier->substr(md5_prefix_bytes);
    wipe(*verifier);
    return hash;
}

}  // namespace pgtorii::protocol
