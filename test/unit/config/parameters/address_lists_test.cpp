#include "config/parameters/address_lists.hpp"

#include <catch2/catch.hpp>

namespace pgtorii::config {

TEST_CASE("A peer is a host with an optional port")
{
    CHECK(parse_peer_host("pods.svc.", 9) == peer_host{"pods.svc.", 9});
    CHECK(parse_peer_host("192.0.2.1:7", 9) == peer_host{"192.0.2.1", 7});
    CHECK(parse_peer_host("::1:7", 9) == peer_host{"::1:7", 9});
    CHECK(parse_peer_host("[::1]", 9) == peer_host{"::1", 9});
    CHECK(parse_peer_host("[::1]:7", 9) == peer_host{"::1", 7});
    for (const auto* each :
         {"", ":7", "a:", "a:0", "a:65536", "a b", "/tmp", "[a]", "[::1", "a:1:2"})
        CHECK_FALSE(parse_peer_host(each, 9));
}

TEST_CASE("A load balancer's network is an address with an optional prefix")
{
    CHECK(parse_cidr_block("192.0.2.1").value().prefix == 32);
    CHECK(parse_cidr_block("::1").value().prefix == 128);
    CHECK(parse_cidr_block("0.0.0.0/0").value().prefix == 0);
    CHECK(parse_cidr_block("::ffff:10.0.0.0/104").value().is_ipv6);
    for (const auto* each :
         {"", "*", "lb", "10.0.0.0/", "10.0.0.0/33", "10/8", "::ffff:10.0.0.0/8"})
        CHECK_FALSE(parse_cidr_block(each));
}

}  // namespace pgtorii::config
