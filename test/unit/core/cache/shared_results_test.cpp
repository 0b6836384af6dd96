#include "core/cache/memcached_replies.hpp"
#include "core/cache/sealed_result.hpp"

#include <catch2/catch.hpp>

#include <string>

using namespace pgtorii::core;

TEST_CASE("A reply of memcached is parsed wherever it is split")
{
    const std::string first = "VALUE a 0 5\r\nx\r\nEN\r\nVALUE b 0 0\r\n\r\nEND\r\n";
    const std::string whole = first + "END\r\n";
    for (std::size_t cut = 0; cut <= whole.size(); ++cut) {
        std::string input;
        memcached_response answer;
        bool is_over = false;
        for (const auto& part : {whole.substr(0, cut), whole.substr(cut)}) {
            input += part;
            is_over = is_over || answer.take(input);
        }
        REQUIRE(is_over);
        CHECK(answer.found() == memcached_response::values{{"a", "x\r\nEN"}, {"b", ""}});
        memcached_response next;
        CHECK(next.take(input));
        CHECK(next.found().empty());
        CHECK(input.empty());
    }
    for (const char* bad :
         {"ERROR\r\n", "VALUE a 0\r\n", "VALUE a 0 x\r\n", "VALUE a 0 -1\r\n", "STORED\r\n",
          "VALUE a 0 99999999999\r\n", "VALUE a 0 5 7\r\n", "SERVER_ERROR out of memory\r\n"}) {
        INFO(bad);
        std::string input = bad;
        memcached_response answer;
        CHECK_FALSE(answer.take(input));
        CHECK(answer.is_broken());
    }
    std::string endless(5000, 'x');
    memcached_response answer;
    CHECK_FALSE(answer.take(endless));
    CHECK(answer.is_broken());
}

TEST_CASE("A shared result is valid only with the right secret, item name, key and versions")
{
    cached_result result;
    result.description = "columns";
    result.rows = std::string{"r\0ws", 4};
    const std::vector<std::string> versions{"1", "2"};
    const auto sealed = seal("item", "key", versions, result, "secret");
    const auto opened = open_sealed("item", "key", versions, sealed, "secret");
    REQUIRE(opened);
    CHECK(opened->description == result.description);
    CHECK(opened->rows == result.rows);
    CHECK_FALSE(open_sealed("other", "key", versions, sealed, "secret"));
    CHECK_FALSE(open_sealed("item", "kex", versions, sealed, "secret"));
    CHECK_FALSE(open_sealed("item", "key", {"1", "3"}, sealed, "secret"));
    CHECK_FALSE(open_sealed("item", "key", versions, sealed, "secrex"));
    for (std::size_t i = 0; i < sealed.size(); ++i) {
        auto changed = sealed;
        changed[i] = static_cast<char>(changed[i] ^ 1);
        CHECK_FALSE(open_sealed("item", "key", versions, changed, "secret"));
        CHECK_FALSE(open_sealed("item", "key", versions, sealed.substr(0, i), "secret"));
    }
}
