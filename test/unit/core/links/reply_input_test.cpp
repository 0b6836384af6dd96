#include "core/links/reply_input.hpp"

#include "protocol/byte_reader.hpp"

#include <catch2/catch.hpp>

#include <random>
#include <string>

using pgtorii::core::reply_input;
using pgtorii::protocol::as_text;

TEST_CASE("A connection's input keeps its unread bytes in order")
{
    for (unsigned seed = 0; seed < 200; ++seed) {
        CAPTURE(seed);
        std::mt19937 random{seed};
        reply_input input;
        std::string model;
        for (int step = 0; step < 30; ++step) {
            const auto read = std::to_string(random()).substr(0, random() % 8);
            if (const auto choice = random() % 3; choice == 0) {
                input.append(std::as_bytes(std::span{read}));
                model += read;
            } else if (choice == 1) {
                input.keep(std::as_bytes(std::span{read}));
                model = read;
            } else {
                const auto handled = random() % (model.size() + 1);
                input.keep(input.unread().subspan(handled));
                model.erase(0, handled);
            }
            REQUIRE(as_text(input.unread()) == model);
            REQUIRE(input.is_empty() == model.empty());
        }
    }
}

TEST_CASE("A long message lasts until its last byte has been taken")
{
    const bool is_forwarded = GENERATE(false, true);
    reply_input input;
    input.begin_long_message(10, is_forwarded);
    CHECK(input.take_long_part(9) == 9);
    CHECK(input.is_forwarding() == is_forwarded);
    CHECK_FALSE(input.is_empty());
    CHECK(input.take_long_part(9) == 1);
    CHECK_FALSE(input.is_forwarding());
    CHECK(input.is_empty());
}
