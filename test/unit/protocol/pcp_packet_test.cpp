#include "protocol/pcp_packet.hpp"

#include <catch2/catch.hpp>

#include <random>

namespace pgtorii::protocol {
namespace {

using namespace std::string_literals;
using texts = std::vector<std::string_view>;

constexpr std::size_t body_max = pcp_request_body_bytes_max;

TEST_CASE("PCP packets are made as Pgpool-II makes them")
{
    std::string made;
    add_pcp_packet(made, 'M', {});
    CHECK(made == "M\0\0\0\4"s);
    made.clear();
    add_pcp_packet(made, 'l', {"CommandComplete", "2"});
    CHECK(made == "l\0\0\0\x16"s + "CommandComplete\0"s + "2\0"s);
    add_raw_pcp_packet(made, 'T', "f");
    CHECK(made.substr(23) == "T\0\0\0\5f"s);
    made.clear();
    add_raw_pcp_packet(made, 'm', std::string(300, 'x'));
    CHECK(made.substr(0, 6) == "m\0\0\1\x30x"s);
}

TEST_CASE("PCP packets are parsed in sequence, each only when it is complete")
{
    std::string stream;
    add_pcp_packet(stream, 'R', {"pgpool", "d5ee9f08fa1679790beef769df9128e4"});
    add_pcp_packet(stream, 'L', {});
    constexpr std::size_t first_size = 45;
    for (std::size_t size = 0; size < first_size; ++size) {
        CAPTURE(size);
        const auto found = next_pcp_packet(std::string_view{stream}.substr(0, size), body_max);
        REQUIRE(found.has_value());
        CHECK_FALSE(found->has_value());
    }
    const auto first = next_pcp_packet(stream, body_max);
    REQUIRE((first && first->has_value()));
    CHECK((*first)->type == 'R');
    CHECK((*first)->size == first_size);
    CHECK(pcp_strings((*first)->body) == texts{"pgpool", "d5ee9f08fa1679790beef769df9128e4"});
    const auto second = next_pcp_packet(std::string_view{stream}.substr(first_size), body_max);
    REQUIRE((second && second->has_value()));
    CHECK((*second)->type == 'L');
    CHECK((*second)->body.empty());
}

TEST_CASE("The length of a PCP packet is checked before its body is awaited")
{
    CHECK(next_pcp_packet("P\0\0\0\3"s, body_max).error() == errc::length_too_small);
    CHECK(next_pcp_packet("P\0\0\0\0"s, body_max).error() == errc::length_too_small);
    CHECK(next_pcp_packet("P\xff\xff\xff\xff"s, body_max).error() == errc::length_too_big);
    CHECK(next_pcp_packet("P\0\0\1\4"s, body_max).error() == errc::length_too_big);  // 260
    const auto longest = next_pcp_packet("P\0\0\1\3"s, body_max);
    REQUIRE(longest.has_value());
    CHECK_FALSE(longest->has_value());
}

TEST_CASE("The texts of a PCP body end with zero bytes or with the packet")
{
    CHECK(pcp_strings("").empty());
    CHECK(pcp_strings("\0"s) == texts{""});
    CHECK(pcp_strings("a\0\0b\0"s) == texts{"a", "", "b"});
    CHECK(pcp_strings("1 \0n"s) == texts{"1 ", "n"});
    CHECK(pcp_strings("s") == texts{"s"});
}

TEST_CASE("The PCP digest is that of Pgpool-II's clients")
{
    const auto stored = pcp_stored_hash("secret");
    CHECK(stored == "5ebe2294ecd0e0f08eab7690d2a6ee69");
    CHECK(pcp_digest(stored, "pgpool", "\x6e\xc8\x34\xd6") == "d5ee9f08fa1679790beef769df9128e4");
    CHECK(pcp_digest(stored, "pgpool", "\x6e\xc8\x34").empty());
}

TEST_CASE("The PCP parser never reads past the end of random input")
{
    std::mt19937 random(13);  // a fixed seed
    for (int round = 0; round < 20'000; ++round) {
        std::string bytes(random() % 40, '\0');
        for (auto& each : bytes) each = static_cast<char>(random() % 4 == 0 ? random() : 0);
        const auto found = next_pcp_packet(bytes, body_max);
        if (!found || !*found) continue;
        CHECK((*found)->size <= bytes.size());
        std::size_t covered = 0;
        for (const auto each : pcp_strings((*found)->body)) covered += each.size() + 1;
        CHECK((covered == (*found)->body.size() || covered == (*found)->body.size() + 1));
    }
}

}  // namespace
}  // namespace pgtorii::protocol
