#include "admin/cli/arguments.hpp"
#include "admin/commands/control_options.hpp"
#include "admin/commands/control_output.hpp"
#include "core/options/command_line.hpp"

#include <boost/json/parse.hpp>
#include <catch2/catch.hpp>

namespace pgtorii::admin::control::commands_test {

options control_options_from(std::vector<const char*> words)
{
    words.insert(words.begin(), "pgtorii");
    return parse_options(admin::parse_command_line(words, {}).verb_arguments);
}

json::value two_servers()
{
    return json::parse(R"({"primary": 0, "servers": [
        {"id": 0, "name": "db1", "host": "a", "port": 1, "role": "primary", "status": "waiting"},
        {"id": 1, "name": "db2", "host": "::1", "port": 2, "role": "standby", "status": "down",
         "reason": "lost", "delay_bytes": 99}]})");
}

TEST_CASE("A control command takes only its own options and operands")
{
    const auto parsed_options =
        control_options_from({"-f", "status", "switchover", "db2", "--dry-run"});
    CHECK(parsed_options.command == "switchover");
    CHECK(parsed_options.config_file == "status");
    CHECK(parsed_options.server == "db2");
    CHECK(parsed_options.is_dry_run);
    CHECK(control_options_from({"attach", "--help"}).wants_help);
    CHECK_THROWS_WITH(control_options_from({"attach"}), "no server specified");
    CHECK_THROWS_WITH(control_options_from({"detach", "db2", "--dry-run"}),
                      "unrecognized option \"--dry-run\"");
    CHECK_THROWS_WITH(control_options_from({"status", "-xy"}), "unrecognized option \"-x\"");
    CHECK_THROWS_WITH(control_options_from({"pause", "db2"}), Catch::Contains("too many"));
    CHECK_THROWS_WITH(control_options_from({"status", "-f", ""}), Catch::Contains("needs a value"));
}

TEST_CASE("A server is found by name, ID, host or address")
{
    const auto servers = two_servers();
    for (const auto* const name : {"db2", "1", "::1", "[::1]:2"})
        CHECK(label_of(find_server(servers, name)) == "node 1 (db2)");
    CHECK_THROWS_WITH(find_server(servers, "2"), Catch::Contains("node 0 (db1), node 1 (db2)"));
}

TEST_CASE("The status shows neither a role nor a lag for a server that is down")
{
    CHECK(status_text(two_servers()) == "Servers\n"
                                        "ID  Name  Address  Role     Status\n"
                                        "0   db1   a:1      primary  up\n"
                                        "1   db2   [::1]:2  -        down (lost)\n"
                                        "\nNo problems.\n");
}

TEST_CASE("The status shows the virtual IP, and passes no control character to the terminal")
{
    const auto shown = status_text(json::parse(R"({
        "watchdog": {"is_on": true, "address": "10.0.0.9", "has_address": true},
        "problems": [{"severity": "error", "message": "a\u001b[2J", "hint": "Mend it."}, 5]})"));
    CHECK_THAT(shown, Catch::Contains("Leader: none\nVirtual IP: 10.0.0.9 (on this node)\n"));
    CHECK_THAT(shown, Catch::Contains("ERROR:  a\\x1b[2J\n  HINT:  Mend it.\n"));
}

TEST_CASE("A switchover reports what became of the old primary")
{
    const auto shown = [](int old, const json::value& agent) {
        return switchover_text(
            json::object{{"done", true}, {"old_primary", old}, {"rejoined_by", agent}},
            two_servers());
    };
    CHECK_THAT(shown(0, "restart_command"), Catch::Contains("(db1), is now a standby"));
    CHECK_THAT(shown(1, "Patroni"),
               Catch::Contains("is down until Patroni") && !Catch::Contains("rejoin"));
    CHECK_THAT(shown(1, nullptr), Catch::Contains("stop PostgreSQL on ::1"));
}

}  // namespace pgtorii::admin::control::commands_test
