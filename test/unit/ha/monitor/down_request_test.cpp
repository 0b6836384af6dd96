#include "ha/monitor/down_request.hpp"

#include <catch2/catch.hpp>

using pgtorii::ha::is_marked_down;

TEST_CASE("A line with a node ID, a tab and \"down\" marks that node down")
{
    CHECK(is_marked_down("1\tdown\n", 1));
    CHECK(is_marked_down("0\talready_down\n1\tdown", 1));
    CHECK(is_marked_down("1 down\r\n", 1));
    CHECK(is_marked_down("1\tup\n1\tdown\n", 1));
}

TEST_CASE("Lines for other nodes and malformed lines do not mark a node down")
{
    const char* const text =
        GENERATE("", "\n\n", "0\tdown\n", "10\tdown\n", "1\talready_down\n", "1\tdowned\n", "1\n",
                 "down\n", "1\n\tdown\n", "one\tdown\n", "99999999999\tdown\n", "1\tDOWN\n");
    CAPTURE(text);
    CHECK_FALSE(is_marked_down(text, 1));
}
