#include "core/handover/address_clients.hpp"

#include <catch2/catch.hpp>

TEST_CASE("A captured connection request is forwarded only if its length is valid")
{
    const bool is_ipv4 = GENERATE(false, true);
    const auto address = *pgtorii::config::ip_address::parse(is_ipv4 ? "10.0.0.1" : "fd00::1");
    const std::size_t header = is_ipv4 ? 20 : 40;
    const auto forwarded_packet_size = [&](std::size_t captured, std::size_t segment) {
        std::vector<std::uint8_t> packet(captured);
        if (captured > 5)
            packet[is_ipv4 ? 3 : 5] = static_cast<std::uint8_t>(segment + (is_ipv4 ? header : 0));
        return pgtorii::core::prepare_captured_syn(packet, address).size();
    };
    for (std::size_t size = 0; size < header + 24; ++size)
        CHECK(forwarded_packet_size(size, 24) == 0);
    CHECK(forwarded_packet_size(header + 24, 24) == header + 24);
    CHECK(forwarded_packet_size(header + 26, 20) == header + 20);
    CHECK(forwarded_packet_size(header + 26, 18) == 0);
    CHECK(forwarded_packet_size(header + 21, 21) == 0);
}
