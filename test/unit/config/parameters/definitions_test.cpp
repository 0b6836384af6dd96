#include "config/parameters/definitions.hpp"

#include "config/load/load.hpp"
#include "config/load/upgrade.hpp"
#include "config/parameters/sample.hpp"
#include "config/parameters/show.hpp"
#include "test/unit/config/remarks.hpp"

#include <catch2/catch.hpp>

using namespace pgtorii::config;

namespace {

std::string remarks_on_definitions(const std::string& text)
{
    return pgtorii::test::remarks(load_text("f", text));
}

}  // namespace

TEST_CASE("A database definition is a list of key=value pairs")
{
    const auto parsed = parse_database_definition(
        "name = shop host=a,/b port=6 dbname='it''s' user=\"a \"\"b\"\"\" pool_size=0 "
        "pool_mode=statement load_balance_hosts=disable server_lifetime=9 set.a.b=''");
    REQUIRE(parsed.has_value());
    CHECK(parsed->name == "shop");
    CHECK(parsed->hosts == std::vector<server_host>{{"a", 6}, {"/b", 6}});
    CHECK(parsed->dbname == "it's");
    CHECK(parsed->user == "a \"b\"");
    CHECK(parsed->pool_size == 0);
    CHECK_FALSE(parsed->reserve_pool_size);
    CHECK(parsed->pool_mode == pool_mode::statement);
    CHECK_FALSE(parsed->is_round_robin);
    CHECK(parsed->server_lifetime == std::chrono::seconds{9});
    CHECK(parsed->settings == std::vector<std::pair<std::string, std::string>>{{"a.b", ""}});
}

TEST_CASE("An invalid definition is rejected")
{
    for (const std::string rest :
         {"x", "name=b", "nosuch=1", "password=x", "host=,", "port=0", "port=65536", "pool_size=-1",
          "pool_size=1x", "pool_mode=x", "load_balance_hosts=x", "dbname='x", "auth_query=x",
          "set.=x", "set.user=x", "set.Database=x", "set.replication=1", "set.options=x"}) {
        INFO(rest);
        CHECK(parse_database_definition("name=a " + rest).has_error());
    }
    CHECK(parse_database_definition("host=a").has_error());
    CHECK(parse_user_definition("pool_size=1").has_error());
    CHECK(parse_user_definition("name=a host=b").has_error());
    CHECK(parse_user_definition("name=a query_timeout=3")->query_timeout ==
          std::chrono::seconds{3});
}

TEST_CASE("Definitions are checked against each other, the backends and the console")
{
    const std::string backend = "backend_hostname0 = 'localhost'\nbackend_port0 = 5432\n";
    const auto beside_backend = [&](const std::string& definition) {
        return remarks_on_definitions(backend + "database_definition0 = '" + definition + "'\n");
    };
    for (const std::string host : {"LocalHost", "db,127.0.0.1", "::1", "/tmp"})
        CHECK(beside_backend("name=a host=" + host).contains("f:3: error: host"));
    CHECK(beside_backend("name=a host=localhost port=5433").empty());
    CHECK(beside_backend("name=* host=db").contains("f:3: error: the definition of \"*\""));
    CHECK(remarks_on_definitions("database_definition0 = 'name=* host=db'\n").empty());
    for (const std::string parameter : {"database_definition", "user_definition"}) {
        CHECK(remarks_on_definitions(parameter + "0 = 'name=a'\n" + parameter + "7 = 'name=a'\n")
                  .contains("f:2: error: \"a\" is already defined by " + parameter + "0"));
    }
    CHECK(remarks_on_definitions("console_database = 'a'\ndatabase_definition0 = 'name=a'\n")
              .contains("f:2: error: database name \"a\" is reserved"));
}

TEST_CASE("so_reuseport is refused where pgtorii promotes")
{
    CHECK(remarks_on_definitions("so_reuseport = on\n").empty());
    for (const std::string line :
         {"auto_promote = on", "failover_command = 'x'", "use_watchdog = on"})
        CHECK(remarks_on_definitions("so_reuseport = on\n" + line)
                  .contains("f:1: error: so_reuseport"));
}

TEST_CASE("Definitions survive the lexer and upgrade-config, and appear in SHOW and the sample")
{
    const std::string text = "database_definition2 = 'name=a set.x=\"b #c\" set.y=''d e'' port=1'\n"
                             "user_definition0 = 'name=u pool_size=1'\n";
    const auto loaded = load_text("f", text);
    REQUIRE(loaded.diagnostics.empty());
    CHECK(loaded.values.database_definitions.at(2).definition->settings ==
          std::vector<std::pair<std::string, std::string>>{{"x", "b #c"}, {"y", "d e"}});
    CHECK(upgrade_config("f", text).text.contains(text));
    std::map<std::string, std::string> shown;
    for (const auto& each : show_all(loaded.values, privilege::administrator))
        shown[each.item] = each.value;
    CHECK(shown["database_definition2"] == "name=a set.x=\"b #c\" set.y='d e' port=1");
    CHECK(shown["user_definition0"] == "name=u pool_size=1");
    CHECK_FALSE(shown.contains("database_definition0"));
    CHECK(sample_config().contains("#database_definition0 = ''"));
}
