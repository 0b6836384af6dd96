#include "ha/vip/address_announcement.hpp"
#include "ha/vip/interface_address.hpp"

#include <catch2/catch.hpp>
#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <string>
#include <string_view>

using namespace pgtorii;
using namespace pgtorii::ha;
using namespace std::chrono_literals;

namespace {

std::string hex(const octets& bytes)
{
    std::string text;
    for (const auto each : bytes) text += fmt::format("{:02x}", each);
    return text;
}

octets bytes_of_hex(std::string_view text)
{
    octets bytes;
    for (std::size_t i = 0; i + 1 < text.size(); i += 2) {
        const std::string digits{text.substr(i, 2)};
        bytes.push_back(static_cast<std::uint8_t>(std::stoi(digits, nullptr, 16)));
    }
    return bytes;
}

config::ip_address ip(std::string_view text)
{
    return config::ip_address::parse(text).value();
}

const interface_binding veth0{.device = "veth0", .prefix_bits = 24, .label = "veth0:0"};

/// A netlink address dump from Linux 6.18 on a little-endian host: 127.0.0.1, 10.1.1.1 for 4 s,
/// ::1, fe80::94f8:1eff:fe76:c46b (not yet usable), and fd00::1 for 4 s.
constexpr std::string_view netlink_dump_hex =
    "4c000000140002000700000003610000020880fe01000000080001007f000001080002007f000001"
    "070003006c6f0000080008008000000014000600ffffffffffffffffe47e2c00e47e2c00"
    "5000000014000200070000000361000002180000030000000800"
    "01000a010101080002000a0101010c00030076657468303a300008000800000000001400060004000000"
    "04000000ea7e2c00ea7e2c00"
    "500000001400020007000000036100000a8080fe010000001400010000000000000000000000000000000001"
    "14000600ffffffffffffffffe47e2c00e47e2c00080008008000000005000b0001000000"
    "500000001400020007000000036100000a40c0fd0200000014000100fe8000000000000094f81efffe76c46b"
    "14000600ffffffffffffffffe27e2c00e27e2c0008000800c000000005000b0003000000"
    "480000001400020007000000036100000a4002000300000014000100fd000000000000000000000000000001"
    "140006000400000004000000ea7e2c00ea7e2c000800080002000000";

}  // namespace

// A real kernel has accepted the netlink requests that are expected here.
TEST_CASE("An address is set with a lifetime")
{
    CHECK(hex(request_to_set(ip("10.1.1.1"), veth0, 3, 4s, 7)) ==
          "480000001400050507000000000000000218000003000000"
          "080002000a010101"
          "080001000a010101"
          "0c00030076657468303a3000"
          "1400060004000000040000000000000000000000");
    CHECK(hex(request_to_set(ip("fd00::1"), {.device = "veth0", .prefix_bits = 64}, 3, 4s, 7)) ==
          "540000001400050507000000000000000a40020003000000"
          "14000200fd000000000000000000000000000001"
          "14000100fd000000000000000000000000000001"
          "1400060000000000040000000000000000000000");  // a preferred lifetime of 0
}

TEST_CASE("A broadcast address is the highest one of the network")
{
    const auto request_for = [](int prefix_bits) {
        const interface_binding binding{
            .device = "veth0", .prefix_bits = prefix_bits, .has_broadcast = true};
        return hex(request_to_set(ip("10.1.1.1"), binding, 3, 4s, 7));
    };
    CHECK_THAT(request_for(24), Catch::Contains("080004000a0101ff"));
    CHECK_THAT(request_for(20), Catch::Contains("080004000a010fff"));
    CHECK_THAT(request_for(31), !Catch::Contains("08000400"));
}

TEST_CASE("An address is removed by its network and device")
{
    CHECK(hex(request_to_remove(ip("10.1.1.1"), veth0, 3, 7)) ==
          "280000001500050007000000000000000218000003000000"
          "080002000a010101"
          "080001000a010101");
}

TEST_CASE("The kernel's list of addresses is read")
{
    const auto answer = read_answer(bytes_of_hex(netlink_dump_hex), 7);
    CHECK_FALSE(answer.is_over);
    CHECK_FALSE(answer.failure);
    REQUIRE(answer.addresses.size() == 5);
    const auto& ipv4 = answer.addresses[1];
    CHECK(ipv4.address == ip("10.1.1.1"));
    CHECK(ipv4.device_index == 3);
    CHECK(ipv4.prefix_bits == 24);
    CHECK(ipv4.label == "veth0:0");
    CHECK(ipv4.lifetime == 4s);
    CHECK_FALSE(ipv4.is_unusable);
    CHECK_FALSE(answer.addresses[0].lifetime);
    CHECK(answer.addresses[3].is_unusable);
    CHECK(answer.addresses[4].address == ip("fd00::1"));
    CHECK(answer.addresses[4].lifetime == 4s);

    CHECK(read_answer(bytes_of_hex("140000000300020007000000036100000000000000"), 7).is_over);
    CHECK(read_answer(bytes_of_hex(netlink_dump_hex), 8).addresses.empty());
}

TEST_CASE("A netlink error is returned as a system error code")
{
    const auto taken = read_answer(
        bytes_of_hex("240000000200000107000000036100000000000048000000140005050700000000000000"),
        7);
    CHECK(taken.is_over);
    CHECK_FALSE(taken.failure);
    const auto refused = read_answer(
        bytes_of_hex("3c0000000200000007000000036100009dffffff280000001500050007000000000000000218"
                     "000003000000080002000a010101080001000a010101"),
        7);
    CHECK(refused.is_over);
    CHECK(refused.failure.value() == EADDRNOTAVAIL);
}

TEST_CASE("A truncated or corrupted netlink reply is handled safely")
{
    const auto whole = bytes_of_hex(netlink_dump_hex);
    for (std::size_t size = 1; size < whole.size(); ++size) {
        const auto answer = read_answer(std::span{whole}.first(size), 7);
        const bool is_at_a_border = size == 76 || size == 156 || size == 236 || size == 316;
        CHECK(answer.is_over != is_at_a_border);
    }
    for (std::size_t at = 0; at < whole.size(); ++at) {
        for (const std::uint8_t value : {0x00, 0x01, 0x7f, 0xff}) {
            auto changed = whole;
            changed[at] = value;
            CHECK(read_answer(changed, 7).addresses.size() <= 5);
        }
    }
}

TEST_CASE("An IPv4 address is announced with gratuitous ARP")
{
    const mac_address owner{2, 0, 0, 0, 0, 9};
    const auto frames = announcement_of(ip("10.1.1.1"), owner);
    REQUIRE(frames.size() == 2);
    CHECK(hex(frames[0]) == "ffffffffffff020000000009"
                            "08060001080006040001"
                            "0200000000090a0101010000000000000a010101");
    CHECK(hex(frames[1]) == "ffffffffffff020000000009"
                            "08060001080006040002"
                            "0200000000090a0101010200000000090a010101");
}

TEST_CASE("An IPv6 address is announced with a neighbor advertisement")
{
    const auto frames = announcement_of(ip("fd00::1"), {2, 0, 0, 0, 0, 9});
    REQUIRE(frames.size() == 1);
    const auto text = hex(frames[0]);
    CHECK(text.substr(0, 28) == "33330000000102000000000986dd");
    CHECK(text.substr(28, 16) == "6000000000203aff");
    CHECK(text.substr(44, 64) ==
          "fd000000000000000000000000000001ff020000000000000000000000000001");
    CHECK(text.substr(108, 4) == "8800");
    CHECK(text.substr(116) == "20000000fd0000000000000000000000000000010201020000000009");

    // The sum over what the checksum covers, and the checksum itself, is all ones.
    const auto& frame = frames[0];
    std::uint32_t sum = 32 + 58;
    for (std::size_t i = 22; i < frame.size(); i += 2)
        sum += static_cast<std::uint32_t>(frame[i] << 8) + frame[i + 1];
    CHECK((sum & 0xffff) + (sum >> 16) == 0xffff);
}
