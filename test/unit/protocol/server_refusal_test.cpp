#include "protocol/server_refusal.hpp"

#include <catch2/catch.hpp>

using namespace pgtorii::protocol;

TEST_CASE("Login errors for startup, shutdown and lack of resources are attributed to the server")
{
    for (const auto* const code : {"57P01", "57P02", "57P03"}) {
        CAPTURE(code);
        CHECK(refusal_of(code) == refusal::closed);
        CHECK(is_server_unavailable(code));
    }
    for (const auto* const code : {"53300", "53200", "53100", "53000"}) {
        CAPTURE(code);
        CHECK(refusal_of(code) == refusal::full);
        CHECK(is_server_unavailable(code));
    }
}

TEST_CASE("All other login errors are attributed to the client")
{
    // A wrong password, an unknown role or database, a database that rejects connections or was
    // dropped, no CONNECT privilege, an unknown parameter, and invalid SQLSTATEs.
    for (const auto* const code : {"28P01", "28000", "3D000", "55000", "57P04", "42501", "42704",
                                   "57014", "XX000", "", "5", "57P0", "057P03"}) {
        CAPTURE(code);
        CHECK(refusal_of(code) == refusal::of_client);
        CHECK_FALSE(is_server_unavailable(code));
    }
}
