#include "ha/client/conninfo.hpp"

#include <catch2/catch.hpp>

#include <random>

using pgtorii::ha::conninfo_options;
using pgtorii::ha::read_conninfo;

TEST_CASE("Connection strings are read as libpq reads them")
{
    CHECK(read_conninfo("") == conninfo_options{});
    CHECK(read_conninfo(" host = db1\tpassword='a b\\'c' user=a\\ b port=''") ==
          conninfo_options{{"host", "db1"}, {"password", "a b'c"}, {"user", "a b"}, {"port", ""}});
    CHECK(read_conninfo("postgresql://") == conninfo_options{});
    CHECK(read_conninfo("postgres://jo:p%40ss:w@db1,[::1]:5433/shop?sslmode=require&user=ann") ==
          conninfo_options{{"user", "ann"},
                           {"password", "p@ss:w"},
                           {"host", "db1,::1"},
                           {"port", ",5433"},
                           {"dbname", "shop"},
                           {"sslmode", "require"}});
    CHECK(read_conninfo("postgresql:///shop?host=%2Ftmp") ==
          conninfo_options{{"dbname", "shop"}, {"host", "/tmp"}});
    for (const auto* const wrong :
         {"db1", "host db1=x", "=x", "host='db1", "postgresql://[::1", "postgresql://a%0",
          "postgresql://a%00", "postgresql://a?b", "postgresql://[::1]x"}) {
        INFO(wrong);
        CHECK_FALSE(read_conninfo(wrong));
    }
}

TEST_CASE("A connection string that names the server already keeps its spelling")
{
    using pgtorii::ha::conninfo_to;
    for (const auto* const same : {"user=jo port = 7 host=db", "postgresql://jo@db:7"})
        CHECK(conninfo_to(same, "db", 7) == same);
    for (const auto* const other : {"host=db", "host=db port=8", "host=db,db2 port=7",
                                    "host=db port=7 hostaddr=192.0.2.1", "host=db port=7 host=db2"})
        CHECK(conninfo_to(other, "db", 7) == "host='db' port=7");
}

TEST_CASE("Any host name survives a round trip through a connection string")
{
    std::mt19937 random(30);
    constexpr std::string_view signs = "a=' \\@:/?&%[],";
    for (int round = 0; round < 2'000; ++round) {
        std::string host;
        for (auto count = 1 + random() % 12; count > 0; --count)
            host += signs[random() % signs.size()];
        INFO(host);
        for (const auto* const before : {"host=old user=jo", "postgresql://jo@old"}) {
            CHECK(read_conninfo(pgtorii::ha::conninfo_to(before, host, 7)) ==
                  conninfo_options{{"host", host}, {"port", "7"}, {"user", "jo"}});
        }
        (void)read_conninfo(host);
        (void)read_conninfo("postgresql://" + host);
    }
}
