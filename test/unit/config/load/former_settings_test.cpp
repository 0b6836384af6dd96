#include "config/load/former_settings.hpp"

#include "config/load/load.hpp"
#include "test/unit/config/remarks.hpp"

#include <catch2/catch.hpp>

#include <string>

using namespace pgtorii::config;
using pgtorii::test::remarks;

namespace {

settings load_with_warning(std::string_view text)
{
    const auto outcome = load_text("f", text);
    INFO(text);
    INFO(remarks(outcome));
    CHECK_FALSE(outcome.has_errors());
    CHECK_FALSE(outcome.diagnostics.empty());
    return outcome.values;
}

}  // namespace

TEST_CASE("A former parameter name applies, with a warning that gives the current line")
{
    CHECK(remarks(load_text("f", "white_function_list = 'a,b'")) ==
          "f:1: warning: \"white_function_list\" was renamed to \"read_only_function_list\"; hint: "
          "Write read_only_function_list = 'a,b'.\n");
    CHECK(load_with_warning("white_function_list = 'a,b'").read_only_function_list->text() ==
          "a,b");
    CHECK(load_with_warning("follow_master_command = 'x'").follow_primary_command == "x");
    CHECK(load_with_warning("ifconfig_path = '/x'").if_cmd_path == "/x");
    CHECK(load_with_warning(
              "backend_flag0 = 'DISALLOW_TO_FAILOVER|ALWAYS_MASTER'\nbackend_port0 = 5432")
              .backends[0]
              .backend_flag == backend_flags{false, true});
    CHECK(load_with_warning("relcache_query_target = MASTER").relcache_query_target ==
          catalog_node::primary);
    SECTION("the current name overrides it in either order")
    {
        CHECK(load_with_warning("read_only_function_list = 'new'\nwhite_function_list = 'old'")
                  .read_only_function_list->text() == "new");
        CHECK(load_with_warning("white_function_list = 'old'\nread_only_function_list = 'new'")
                  .read_only_function_list->text() == "new");
    }
    SECTION(
        "the old default function list is ignored, since it would treat writing functions as reads")
    {
        const auto values =
            load_with_warning("black_function_list = 'currval,lastval,nextval,setval'");
        CHECK(values.write_function_list->text().empty());
        CHECK(load_with_warning("black_function_list = 'nextval,pg_catalog.nextval,setval'")
                  .write_function_list->text()
                  .empty());
        CHECK(
            load_with_warning("black_function_list = 'nextval,pay'").write_function_list->text() ==
            "nextval,pay");
    }
}

TEST_CASE("The mode parameters of Pgpool-II 4.1 and earlier set backend_clustering_mode")
{
    const auto mode = [](std::string_view text) {
        return load_with_warning(text).backend_clustering_mode;
    };
    CHECK(mode("master_slave_mode = on\nmaster_slave_sub_mode = 'stream'") ==
          clustering_mode::streaming_replication);
    CHECK(mode("master_slave_mode = on\nmaster_slave_sub_mode = 'logical'") ==
          clustering_mode::logical_replication);
    CHECK(mode("master_slave_mode = on\nmaster_slave_sub_mode = 'slony'") ==
          clustering_mode::logical_replication);
    CHECK(mode("master_slave_mode = off\nreplication_mode = off") == clustering_mode::raw);
    CHECK(mode("backend_clustering_mode = 'stream'") == clustering_mode::streaming_replication);
    CHECK(mode("backend_clustering_mode = slony") == clustering_mode::logical_replication);
    CHECK(mode("backend_clustering_mode = raw\nmaster_slave_mode = on") == clustering_mode::raw);
    CHECK(remarks(load_text("f", "master_slave_mode = on")) ==
          "f:1: warning: \"master_slave_mode\" was replaced by \"backend_clustering_mode\", "
          "and load_balance_mode was off by default; hint: Write backend_clustering_mode = "
          "streaming_replication and load_balance_mode = off.\n");
    CHECK(load_text("f", "master_slave_mode = perhaps").has_errors());
}

TEST_CASE("A file with the old switches has the old default of load_balance_mode")
{
    CHECK_FALSE(load_with_warning("master_slave_mode = on").load_balance_mode);
    CHECK(load_with_warning("master_slave_mode = on\nload_balance_mode = on").load_balance_mode);
    CHECK(load_text("f", "backend_clustering_mode = raw").values.load_balance_mode);
}

TEST_CASE("An old name does not hide a wrong value")
{
    for (const auto* text : {"backend_flag0 = 'DISALLOW_TO_FAILOVER, ALWAYS_MASTER'",
                             "white_function_list = '(['", "use_watchdog = on\nwd_port = 0x"})
        CHECK(load_text("f", text).has_errors());
    CHECK(load_with_warning("use_watchdog = off\nwd_port = 0x").watchdog_nodes.empty());
}

TEST_CASE("A backend without a number is the first one")
{
    const auto values = load_with_warning("backend_hostname = 'a'\nbackend_port0 = 5432");
    CHECK(values.backends[0].backend_hostname == "a");
    CHECK(load_with_warning("backend_hostname = 'a'\nbackend_hostname0 = 'b'\nbackend_port0 = 5432")
              .backends[0]
              .backend_hostname == "b");
}

TEST_CASE("Modes that wrote to several servers are errors, regardless of other settings")
{
    for (const auto* text :
         {"replication_mode = on", "replication_mode = on\nfailover_when_quorum_exists = off",
          "replication_mode = on\nmaster_slave_mode = off",
          "replication_mode = on\nbackend_clustering_mode = streaming_replication"}) {
        const auto outcome = load_text("f", text);
        CHECK(outcome.has_errors());
        CHECK(remarks(outcome).find("f:1: error: replication_mode = on is not supported: it "
                                    "enabled native replication") != std::string::npos);
    }
    CHECK(load_text("f", "parallel_mode = on").has_errors());
    CHECK(load_with_warning("parallel_mode = off").port == 9999);
}

TEST_CASE("The former watchdog host parameters become numbered nodes")
{
    const auto values =
        load_with_warning("use_watchdog = on\nport = 9998\nwd_hostname = 'a'\nwd_port = 9000\n"
                          "wd_heartbeat_port = 9694\nother_pgpool_hostname0 = 'b'\n"
                          "other_pgpool_port0 = 9997\nother_wd_port0 = 9001\n"
                          "heartbeat_destination0 = 'b'\nheartbeat_destination_port0 = 9695\n");
    REQUIRE(values.watchdog_nodes.size() == 2);
    CHECK(values.watchdog_nodes[0].hostname == "a");
    CHECK(values.watchdog_nodes[0].pgpool_port == 9998);
    CHECK(values.watchdog_nodes[0].wd_port == 9000);
    CHECK(values.watchdog_nodes[1].hostname == "b");
    CHECK(values.watchdog_nodes[1].pgpool_port == 9997);
    CHECK(values.watchdog_nodes[1].wd_port == 9001);
    REQUIRE(values.heartbeats.size() == 2);
    CHECK(values.heartbeats[0].heartbeat_hostname.text == "a");
    CHECK(values.heartbeats[1].heartbeat_hostname.text == "b");
    CHECK(values.heartbeats[1].heartbeat_port == 9695);
}

TEST_CASE("The former ports of the local watchdog node keep their defaults")
{
    const auto values =
        load_with_warning("use_watchdog = on\nport = 9998\nwd_hostname = 'a'\n"
                          "other_pgpool_hostname0 = 'b'\nother_pgpool_port0 = 9997\n"
                          "other_wd_port0 = 9001\nheartbeat_destination0 = 'b'\n"
                          "heartbeat_destination_port0 = 9695\n");
    REQUIRE(values.watchdog_nodes.size() == 2);
    CHECK(values.watchdog_nodes[0].configured);
    CHECK(values.watchdog_nodes[0].wd_port == 9000);
    CHECK(values.watchdog_nodes[0].pgpool_port == 9998);
    REQUIRE(values.heartbeats.size() == 2);
    CHECK(values.heartbeats[0].heartbeat_hostname.text == "a");
    CHECK(values.heartbeats[0].heartbeat_port == 9694);
}

TEST_CASE("Former watchdog parameters cause only warnings while the watchdog is off")
{
    const auto outcome = load_text("f", "use_watchdog = off\nwd_hostname = ''\nwd_port = 9000\n"
                                        "wd_heartbeat_port = 9694\nother_pgpool_port0 =\n"
                                        "other_wd_port999999999999999999999 = 9000\n");
    INFO(remarks(outcome));
    CHECK_FALSE(outcome.has_errors());
    CHECK(outcome.diagnostics.size() == 5);
    CHECK(remarks(outcome).find("\"wd_port\" was renamed to \"wd_port0\"") != std::string::npos);
}

TEST_CASE("A removed parameter gets a hint to delete its line")
{
    for (const auto* text : {"print_timestamp = on", "debug_level = 1", "enable_query_cache = on",
                             "pcp_timeout = 10", "system_db_password = 'x'", "print_user = off"}) {
        const auto messages = remarks(load_text("f", text));
        CHECK(messages.find("was removed") != std::string::npos);
        CHECK(messages.find("Delete the line") != std::string::npos);
    }
    const auto values =
        load_with_warning("backend_socket_dir = '/s'\nbackend_hostname0 = ''\n"
                          "backend_port0 = 5432\nbackend_hostname1 = 'b'\nbackend_port1 = 5433");
    CHECK(values.backends[0].backend_hostname == "/s");
    CHECK(values.backends[1].backend_hostname == "b");
}
