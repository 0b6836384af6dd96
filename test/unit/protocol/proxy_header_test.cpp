#include "protocol/proxy_header.hpp"

#include "protocol/byte_reader.hpp"
#include "protocol/startup.hpp"

#include <catch2/catch.hpp>

#include <string>

namespace pgtorii::protocol {
namespace {

using namespace std::string_literals;

std::string binary_proxy_header(char command, char family, const std::string& body)
{
    return "\r\n\r\n\0\r\nQUIT\n"s + command + family + static_cast<char>(body.size() / 256) +
           static_cast<char>(body.size() % 256) + body;
}

/// Returns the parsed "host port", or why there is none. Checks that neither a truncation nor the
/// next packet changes the result.
std::string proxy_outcome(const std::string& bytes)
{
    using kind = proxy_header::kind;
    const auto whole = parse_proxy_header(as_byte_span(bytes));
    CHECK(parse_proxy_header(as_byte_span(bytes + "next\r\n")) == whole);
    for (std::size_t count = 0; count < bytes.size(); ++count) {
        const auto part = parse_proxy_header(as_byte_span(bytes).first(count));
        CHECK((part.what == kind::need_more || part == whole));
    }
    if (whole.what == kind::missing) return "missing";
    if (whole.what == kind::invalid) return std::string{whole.error};
    CHECK(whole.size == bytes.size());
    return whole.what == kind::local ? "local" : whole.host + " " + std::to_string(whole.port);
}

}  // namespace

TEST_CASE("A PROXY header of version 1 gives the client's address or an error")
{
    CHECK(proxy_outcome("PROXY TCP4 192.0.2.1 192.0.2.2 65535 0\r\n") == "192.0.2.1 65535");
    CHECK(proxy_outcome("PROXY TCP6 2001:DB8:0::1 ::1 7 8\r\n") == "2001:db8::1 7");
    CHECK(proxy_outcome("PROXY TCP6 ::ffff:192.0.2.1 ::1 7 8\r\n") == "192.0.2.1 7");
    CHECK(proxy_outcome(std::string{local_proxy_header}) == "local");
    CHECK(proxy_outcome("PROXY UNKNOWN " + std::string(91, 'f') + "\r\n") == "local");
    CHECK(proxy_outcome("PROXY UNKNOWN " + std::string(92, 'f') + "\r\n") == "line is too long");
    CHECK(proxy_outcome("PROXY UNKNOWN\n") == "line does not end with CR LF");
    CHECK(proxy_outcome("PROXY\r\n") == "wrong signature");
    CHECK(proxy_outcome("PROXY \r\n") == "unsupported protocol");
    for (const auto& host : {"[local]"s, "::1"s, ""s, "192.0.2.01"s, "192.0.2.1\0x"s})
        CHECK(proxy_outcome("PROXY TCP4 " + host + " 192.0.2.2 7 8\r\n") == "malformed address");
    for (const std::string ports : {"65536 1", "-1 1", "07 1", "7", "7 8 ", "7 8 9", "7x 8"})
        CHECK(proxy_outcome("PROXY TCP6 ::1 ::1 " + ports + "\r\n") == "malformed port");
    CHECK(proxy_outcome(startup_packet("user", "database", {})) == "missing");
}

TEST_CASE("A PROXY header of version 2 gives the client's address or an error")
{
    const auto version_2_outcome = [](char command, char family, const std::string& body) {
        return proxy_outcome(binary_proxy_header(command, family, body));
    };
    const auto ipv4 = "\xc0\0\2\1\xc0\0\2\2\xff\xfe\0\1"s;
    const auto rest = std::string(16, '\1') + "\1\0\0\1"s;
    CHECK(version_2_outcome(0x21, 0x11, ipv4) == "192.0.2.1 65534");
    CHECK(version_2_outcome(0x21, 0x11, ipv4 + "\4\1\0"s + std::string(256, 'x')) ==
          "192.0.2.1 65534");
    CHECK(version_2_outcome(0x21, 0x21, std::string(15, '\0') + '\1' + rest) == "::1 256");
    CHECK(version_2_outcome(0x21, 0x21, std::string(10, '\0') + "\xff\xff\xc0\0\2\1"s + rest) ==
          "192.0.2.1 256");
    CHECK(version_2_outcome(0x20, 0x11, ipv4) == "local");
    CHECK(version_2_outcome(0x21, 0x00, "") == "local");
    CHECK(version_2_outcome(0x21, 0x31, std::string(216, '/')) == "local");
    CHECK(version_2_outcome(0x21, 0x21, ipv4) == "too short for its addresses");
    CHECK(version_2_outcome(0x21, 0x12, ipv4) == "unsupported protocol");
    CHECK(version_2_outcome(0x22, 0x11, ipv4) == "unsupported version or command");
    CHECK(version_2_outcome(0x31, 0x11, ipv4) == "unsupported version or command");
    CHECK(proxy_outcome("\r\n\r\n" + std::string(12, 'x')) == "wrong signature");
}

}  // namespace pgtorii::protocol
