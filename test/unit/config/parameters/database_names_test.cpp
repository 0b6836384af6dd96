#include "config/parameters/database_names.hpp"

#include "config/load/load.hpp"

#include <catch2/catch.hpp>

using namespace pgtorii::config;

TEST_CASE("Without lists a database name stands for itself")
{
    const settings values;
    CHECK(is_database_allowed(values, "shop"));
    CHECK(server_database_of(values, "shop") == "shop");
    CHECK_FALSE(server_user_of(values, "shop"));
}

TEST_CASE("A database alias is resolved once, and an exact entry overrides the wildcard")
{
    const auto values = load_text("f", "database_alias_list = 'a : b, b:c, *:rest, own:*'\n"
                                       "server_user_list = 'a:web'")
                            .values;
    CHECK(server_database_of(values, "a") == "b");
    CHECK(server_database_of(values, "A") == "rest");
    CHECK(server_database_of(values, "own") == "own");
    CHECK(server_user_of(values, "a") == "web");
    CHECK_FALSE(server_user_of(values, "b"));
}

TEST_CASE("A long database name is denied as the server truncates it")
{
    const auto values =
        load_text("f", "denied_database_list = '" + std::string(70, 'x') + "'").values;
    CHECK_FALSE(is_database_allowed(values, std::string(63, 'x')));
    CHECK(is_database_allowed(values, std::string(62, 'x')));
}
