#include "core/prepared/command_portal.hpp"

#include "protocol/byte_reader.hpp"
#include "protocol/message.hpp"

#include <catch2/catch.hpp>

#include <array>

namespace pgtorii::core {

TEST_CASE("A command's portal sends numeric in PostgreSQL's binary format")
{
    // The digit count, weight, sign and scale, and then the digits.
    using words = std::vector<std::uint16_t>;
    const auto [text, wanted] =
        GENERATE(table<std::string, words>({{"0.000", {0, 0, 0, 3}},
                                            {"0.012", {1, 0xffff, 0, 3, 120}},
                                            {"100.0", {1, 0, 0, 1, 100}},
                                            {"10000", {1, 1, 0, 0, 1}},
                                            {"-120000.5", {3, 1, 0x4000, 1, 12, 0, 5000}}}));
    protocol::message_buffer out;
    out.row_description(std::array<std::string_view, 1>{"n"}, std::array{1700U});
    command_portal opened{out.bytes()};
    REQUIRE_FALSE(opened.set_formats(words{1}));
    opened.set_result(out.data_row(std::span{&text, 1}).command_complete("SELECT 1").take());
    opened.fetch(0, out);

    protocol::byte_reader reader{out.bytes().subspan(protocol::frame_header::size)};
    REQUIRE(reader.uint16() == 1);
    words found(reader.uint32() / 2);
    for (auto& each : found) each = reader.uint16();
    CHECK(found == wanted);
}

}  // namespace pgtorii::core
