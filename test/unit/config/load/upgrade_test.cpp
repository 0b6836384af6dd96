#include "config/load/upgrade.hpp"

#include "config/parameters/parameter.hpp"
#include "test/unit/temporary_directory.hpp"

#include <catch2/catch.hpp>

#include <string>

using namespace pgtorii::config;
using pgtorii::test::write_file;

namespace {

/// Returns the upgraded pgpool.conf, and checks that it loads without an error.
std::string upgraded_config_text(std::string_view text)
{
    const auto made = upgrade_config("pgpool.conf", text);
    INFO(text);
    INFO(made.text);
    CHECK_FALSE(made.has_errors());
    const auto again = load_text("pgpool.conf", made.text);
    CHECK_FALSE(again.has_errors());
    for (const auto& each : again.diagnostics) CHECK_FALSE(each.instead);
    return made.text;
}

}  // namespace

TEST_CASE("Upgrading a current file changes nothing")
{
    for (const auto* text : {"", "# a comment\n\n  port = 5555   # another\n", "port = '5555'\n"})
        CHECK(upgraded_config_text(text) == text);
    CHECK(upgraded_config_text("\xef\xbb\xbfport = 5555\r\nmax_pool = 3") ==
          "port = 5555\nmax_pool = 3\n");
}

TEST_CASE("Each line that changes has the old one in a comment")
{
    CHECK(upgraded_config_text(
              "port = 5555\nwhite_function_list = 'a' # reads\nsocket_dir = '/x'\n") ==
          "port = 5555\n"
          "read_only_function_list = 'a'  # was: white_function_list = 'a' # reads\n"
          "unix_socket_directories = '/x'  # was: socket_dir = '/x'\n");
    CHECK(upgraded_config_text("pcp_timeout = 10\n") ==
          "#pcp_timeout = 10  # \"pcp_timeout\" was removed from Pgpool-II, and has no effect\n");
    CHECK(upgraded_config_text(
              "master_slave_mode = on\nmaster_slave_sub_mode = 'logical'\nload_balance_mode = "
              "on\n") ==
          "backend_clustering_mode = logical_replication  # was: master_slave_mode = on\n"
          "#master_slave_sub_mode = 'logical'  # \"master_slave_sub_mode\" was replaced by "
          "\"backend_clustering_mode\"\n"
          "load_balance_mode = on\n");
    CHECK(upgraded_config_text("wd_port = 9000\n") ==
          "wd_port0 = 9000  # was: wd_port = 9000\n"
          "pgpool_port0 = 9999  # \"wd_port\" was renamed to "
          "\"wd_port0\", and also sets \"pgpool_port0\"\n");
}

TEST_CASE("A line may need more than one change")
{
    CHECK(upgraded_config_text("white_function_list = \xe2\x80\x98nextval\xe2\x80\x99;\n")
              .starts_with("read_only_function_list = 'nextval'  # was: white_function_list = "));
    CHECK(upgraded_config_text("port = 5555;\n") == "port = 5555  # was: port = 5555;\n");
    CHECK(upgraded_config_text("port = 5555 white_function_list = 'a'\n") ==
          "port = 5555 white_function_list = 'a'\n");  // two on a line: the old name still works
}

TEST_CASE("A file of an older version may have the wrong quotes, too")
{
    for (const std::string mark : {"\"", "\xe2\x80\x99"}) {
        CHECK(upgraded_config_text("backend_flag0 = " + mark + "ALWAYS_MASTER" + mark + "\n")
                  .starts_with("backend_flag0 = 'ALWAYS_PRIMARY'  # was: backend_flag0 = "));
        CHECK(upgraded_config_text("relcache_query_target = " + mark + "master" + mark + "\n")
                  .starts_with("relcache_query_target = primary  # was: "));
        CHECK(upgraded_config_text("follow_master_command = " + mark + mark + "\n")
                  .starts_with("follow_primary_command = ''  # was: "));
    }
}

TEST_CASE("An upgraded file yields the same settings as the old one")
{
    for (const auto* text : {"logdir = ''\n", "delegate_IP = ''\n", "master_slave_mode = on\n",
                             "backend_hostname = 'a'\nbackend_port = 5432\n"}) {
        INFO(text);
        const auto before = load_text("pgpool.conf", text).values;
        const auto after = load_text("pgpool.conf", upgraded_config_text(text)).values;
        for_each_parameter([&](const section&, const parameter& row) {
            if (row.slots == slots::none) CHECK(row.get(before, 0) == row.get(after, 0));
        });
        CHECK(before.backends.size() == after.backends.size());
    }
    CHECK(load_text("f", upgraded_config_text("logdir = ''\n")).values.work_dir ==
          settings{}.work_dir);
}

TEST_CASE("ssl = on without a certificate is upgraded to TLS to servers only")
{
    const std::string rest = "  # without a certificate, ssl = on meant TLS to servers only\n";
    CHECK(upgraded_config_text("ssl = on\n") ==
          "ssl = off  # was: ssl = on\nbackend_ssl_mode = prefer" + rest);
    CHECK(upgraded_config_text("ssl = on\nssl_cert = 'a'\nssl_key = 'b'\n") ==
          "ssl = on\nssl_cert = 'a'\nssl_key = 'b'\n");
    SECTION("also where an included file turns it on")
    {
        const pgtorii::test::temporary_directory directory;
        write_file(directory / "tls.conf", "ssl = on\n");
        for (const std::string text :
             {"include = 'tls.conf'\n", "ssl = off\ninclude = 'tls.conf'\n"})
            CHECK(upgrade_config((directory / "pgpool.conf").string(), text).text ==
                  text + "ssl = off" + rest + "backend_ssl_mode = prefer" + rest);
    }
}

TEST_CASE("An upgrade reports unsupported or invalid settings, and writes nothing")
{
    for (const auto* text : {"port = 5555\nreplication_mode = on\n", "parallel_mode = on\n",
                             "port = abc\n", "backend_clustering_mode = native_replication\n"}) {
        const auto made = upgrade_config("f", text);
        CHECK(made.has_errors());
        CHECK(made.text.empty());
    }
    const auto made = upgrade_config("f", std::string_view("\xff\xfep\0", 4));
    REQUIRE(made.diagnostics.size() == 1);
    CHECK(made.text.empty());
}
