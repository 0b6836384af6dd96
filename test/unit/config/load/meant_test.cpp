// Lines of pgpool.conf as people type and paste them.

#include "config/load/load.hpp"
#include "test/unit/config/remarks.hpp"

#include <catch2/catch.hpp>

#include <string>
#include <utility>
#include <vector>

using namespace pgtorii::config;
using pgtorii::test::remarks;

TEST_CASE("An error on a line proposes a line that is accepted")
{
    const struct {
        const char* text;
        const char* proposed;
    } cases[] = {
        {"port = 9998;", "port = 9998"},
        {"port = 9998,", "port = 9998"},
        {"log_statement = on;", "log_statement = on"},
        {"log_statement = \"off\"", "log_statement = off"},
        {"backend_weight0 = 0,5", "backend_weight0 = 0.5"},
        {"memqcache_max_num_cache = 1,000", "memqcache_max_num_cache = 1000"},
        {"memqcache_max_num_cache = 12,345,678", "memqcache_max_num_cache = 12345678"},
        {"backend_hostname0 = db1;", "backend_hostname0 = 'db1'"},
        {"backend_hostname0 = 'db1';", "backend_hostname0 = 'db1'"},
        {"backend_port0 = \"5432\"", "backend_port0 = 5432"},
        {"connection_life_time = 2 min", "connection_life_time = '2 min'"},
        {"listen_addresses = \xe2\x80\x98localhost\xe2\x80\x99", "listen_addresses = 'localhost'"},
        {"listen_addresses = \xe2\x80\x9clocalhost\xe2\x80\x9d", "listen_addresses = 'localhost'"},
        {"listen_addresses = \x91localhost\x92", "listen_addresses = 'localhost'"},
        {"listen_addresses = \x93localhost\x94 # all", "listen_addresses = 'localhost'"},
        {"listen_addresses = `localhost`", "listen_addresses = 'localhost'"},
        {"listen_addresses = 'localhost\xe2\x80\x99", "listen_addresses = 'localhost'"},
        {"port = 9998 // clients", "port = 9998"},
        {"memqcache_total_size = 64mb", "memqcache_total_size = 64MB"},
        {"client_idle_limit = 30sec", "client_idle_limit = 30s"},
        {"client_idle_limit = 5 minutes", "client_idle_limit = 5min"},
        {"log_line_prefix = \"%t \"", "log_line_prefix = '%t '"},
        {"listen_addresses = \"localhost\", \"db1\"", "listen_addresses = 'localhost, db1'"},
        {"port: 9998", "port = 9998"},
        {"backend_hostname0: db1 # first", "backend_hostname0 = 'db1'"},
        {"port\xc2\xa0= 9998", "port = 9998"},
        {"\xa0port = 9998", "port = 9998"},
        {"port = '9998\xc2\xa0'", "port = 9998"},
        {"port = '9998 # clients", "port = 9998"},
        {"log_line_prefix = '%t ", "log_line_prefix = '%t'"},
        {"listen_addresses = \"\"", "listen_addresses = ''"},
        {"sr_check_user = \xe2\x80\x99\xe2\x80\x99 # none", "sr_check_user = ''"},
        {"sr_check_user\xc2\xa0= ''", "sr_check_user = ''"},
        {"white_function_list = \"\"", "white_function_list = ''"},
        {"port := 9998", "port = 9998"},
        {"port == 9998", "port = 9998"},
        {"port => 9998", "port = 9998"},
        {"port;9998", "port = 9998"},
        {"port,9998", "port = 9998"},
        {"\"port = 9998\"", "port = 9998"},
        {"\"log_line_prefix = \"\"%t,\"\"\"", "log_line_prefix = '%t,'"},
        {"export port=9998", "port = 9998"},
        {"SET port = 9998;", "port = 9998"},
    };
    for (const auto& each : cases) {
        INFO(each.text);
        const auto outcome = load_text("f", each.text);
        INFO(remarks(outcome));
        REQUIRE(outcome.diagnostics.size() == 1);
        const auto& remark = outcome.diagnostics[0];
        CHECK(remark.level == severity::error);
        REQUIRE(remark.instead);
        CHECK(*remark.instead == std::vector<std::string>{each.proposed});
        CHECK(to_text(remark).find(each.proposed) != std::string::npos);
        CHECK_FALSE(load_text("f", each.proposed).has_errors());
    }
}

TEST_CASE("Comments and empty lines that a spreadsheet has mangled get a correction")
{
    CHECK(load_text("f", "\"# one, two\"").diagnostics.at(0).instead ==
          std::vector<std::string>{"# one, two"});
    CHECK(load_text("f", ";;;").diagnostics.at(0).instead == std::vector<std::string>{});
}

TEST_CASE("A template with unreplaced placeholders is reported")
{
    for (const auto* text : {"port = {{ port }}", "{% for node in nodes %}", "port = <%= @port %>",
                             "backend_hostname0 = ${HOST}"}) {
        const auto outcome = load_text("f", text);
        REQUIRE(outcome.diagnostics.size() == 1);
        CHECK(outcome.diagnostics[0].hint ==
              "The file is a template. Replace its placeholders first.");
    }
}

TEST_CASE("The comment syntax of other languages is reported")
{
    for (const auto* text : {"// x", "-- x", "; x", "/* x */"})
        CHECK(remarks(load_text("f", text)).ends_with("hint: A comment begins with #.\n"));
}

TEST_CASE("No correction is proposed for an ambiguous line")
{
    for (const auto* text :
         {"port = abc;", "backend_weight0 = 1,000", "log_statement = none;",
          "client_idle_limit = 5m", "syslog_ident = 'a' 'b'", "log_destination = 'file'",
          "log_destination = file;", "port = 9998 clients", "sr_check_user = 'a #b",
          "backend_flag0 = always_master", "host all all md5"}) {
        INFO(text);
        const auto outcome = load_text("f", text);
        REQUIRE(outcome.diagnostics.size() == 1);
        CHECK_FALSE(outcome.diagnostics[0].instead);
        CHECK(outcome.has_errors());
    }
    CHECK(load_text("f", "port = 9998 /* clients */").diagnostics.at(0).hint ==
          "If the text is a comment, put # before it.");
    CHECK(remarks(load_text("f", "max_pool = 1.000")) ==
          "f:1: error: \"1.000\" may mean 1 or 1000; hint: Write an integer without a decimal "
          "point or separators.\n");
}

TEST_CASE("A value that spans several lines gets one diagnostic with the corrected line")
{
    const auto* const text = "read_only_function_list = 'a,\n  b, \\\n  c'\nport = 5555\n";
    const auto outcome = load_text("f", text);
    CHECK(remarks(outcome) ==
          "f:1: error: the value of \"read_only_function_list\" continues on the next line; hint: "
          "Write it on one line: read_only_function_list = 'a, b, c'.\n");
    CHECK(outcome.values.port == 5555);
    SECTION("a value that only lacks its closing quote ends on its line")
    {
        for (const auto* rest : {"port = '5555'", "foo = 'a'", "# it's", "", "\nit's"})
            CHECK(remarks(load_text("f", std::string("listen_addresses = '*\n") + rest))
                      .starts_with("f:1: error: the value of \"listen_addresses\" has no closing "
                                   "quote; hint: Write listen_addresses = '*'.\n"));
    }
}

TEST_CASE("A file of another kind than pgpool.conf is identified in one diagnostic")
{
    const std::string hash = "e8a48653851e28c69d0506508fb27fc5";
    for (const auto& [text, name] : {
             std::pair{std::string("# TYPE\n\nlocal all all cert map=m\nhost all all all md5\n"),
                       "pool_hba.conf"},
             std::pair{"bob:md5" + hash + "\nann:geheim\n", "pool_passwd or pcp.conf"},
             std::pair{"# USERID:MD5PASSWD\nbob:" + hash + "\n", "pool_passwd or pcp.conf"},
         })
        CHECK(remarks(load_text("f", text)) ==
              "f: error: the file is a " + std::string(name) +
                  "; hint: Specify the path of pgpool.conf instead.\n");
}

TEST_CASE("A backend's missing port is not reported if another line has an error")
{
    CHECK(remarks(load_text("f", "backend_hostname0 = 'a'")).find("no port") != std::string::npos);
    CHECK(remarks(load_text("f", "backend_hostname0 = 'a'\nbackend_port0 = x")).find("no port") ==
          std::string::npos);
}

TEST_CASE("A value that is not valid UTF-8 is reported")
{
    const auto outcome = load_text("f", "# B\xfcro\nsr_check_user = 'j\xf6rg'");
    CHECK(outcome.values.sr_check_user == "j\xf6rg");
    CHECK(remarks(outcome).starts_with("f:2: warning: the value of \"sr_check_user\" is not valid "
                                       "UTF-8; hint: Save the file as UTF-8"));
    CHECK(load_text("f", "sr_check_user = 'j\xc3\xb6rg'").diagnostics.empty());
}

TEST_CASE("Unambiguous syntax that Pgpool-II tolerates is accepted with a warning")
{
    const auto settings_despite_warning = [](const char* text) {
        const auto outcome = load_text("f", text);
        INFO(text);
        INFO(remarks(outcome));
        CHECK(outcome.diagnostics.size() == 1);
        CHECK_FALSE(outcome.has_errors());
        return outcome.values;
    };
    CHECK(settings_despite_warning("log_statement = all").log_statement);
    CHECK(settings_despite_warning("log_statement = \"ON\"").log_statement);
    CHECK(settings_despite_warning("log_statement = \"on\" # all of them\n").log_statement);
    CHECK(
        settings_despite_warning("authentication_timeout = 30 s").authentication_timeout.count() ==
        30);
    CHECK(settings_despite_warning("health_check_period = 30 s").health_check_period.count() == 30);
    CHECK(settings_despite_warning("other_pgpool_port0 =\nport = 5555").port == 5555);
    CHECK(settings_despite_warning("authentication_timeout = 30 s\nport = 5555").port == 5555);
}

TEST_CASE("Secrets never appear in a diagnostic")
{
    for (const auto* text :
         {"sr_check_password = \"geheim\"", "sr_check_password = \xe2\x80\x98geheim\xe2\x80\x99",
          "wd_authkey = geheim geheim", "health_check_password0 = geheim!",
          "> sr_check_password = geheim", "set sr_check_password geheim", "bob:geheim",
          "follow_master_command = 'PGPASSWORD=geheim psql'",
          "follow_primary_command = PGPASSWORD=geheim psql",
          "failover_command = \"PGPASSWORD=geheim psql\"",
          "failover_command = \"psql postgresql://u:geheim@h\"",
          "failover_command psql postgresql://u:geheim@h", "auth_password = 'a\ngeheim'",
          "ssl_passphrase_command = echo geheim", "auth_password = 'geheim"}) {
        const auto messages = remarks(load_text("f", text));
        INFO(messages);
        CHECK_FALSE(messages.empty());
        CHECK(messages.find("geheim") == std::string::npos);
    }
}

TEST_CASE("A parameter that is set twice is reported at the line that applies")
{
    const auto outcome = load_text("f", "port = 5555\nmax_pool = 3\nport = 5556");
    CHECK(outcome.values.port == 5556);
    CHECK(remarks(outcome) == "f:3: warning: \"port\" is also set in line 1: this line overrides "
                              "it; hint: Delete one of them.\n");
    std::string twice;
    for (int i = 0; i < 2; ++i)
        for (int node = 0; node < 128; ++node)
            twice += "backend_weight" + std::to_string(node) + " = 1\n";
    CHECK_FALSE(load_text("f", twice).has_errors());
}

TEST_CASE("An invisible character in a quoted value is reported")
{
    const auto outcome = load_text("f", "listen_addresses = 'localhost\xc2\xa0'");
    CHECK_FALSE(outcome.has_errors());
    CHECK(remarks(outcome).find("a no-break space (U+00A0)") != std::string::npos);
}

TEST_CASE("Diagnostics are sorted by line")
{
    const auto outcome = load_text("f", "use_watchdog = on\nssl = maybe\n9x\nprot = 1\nport = 80");
    std::vector<std::size_t> lines;
    for (const auto& each : outcome.diagnostics) lines.push_back(each.line);
    CHECK(lines == std::vector<std::size_t>{1, 2, 3, 4, 5});
}
