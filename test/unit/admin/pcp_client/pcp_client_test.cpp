#include "admin/pcp_client/pcp_client_conversation.hpp"
#include "admin/pcp_client/pcp_client_options.hpp"
#include "admin/pcp_client/pcp_client_password.hpp"
#include "test/unit/temporary_directory.hpp"

#include "test/unit/rounds.hpp"

#include <catch2/catch.hpp>

#include <initializer_list>
#include <random>
#include <sstream>
#include <sys/stat.h>

using namespace pgtorii;
using namespace pgtorii::admin::pcp_client;
using namespace std::string_literals;

namespace {

const program& program_named(std::string_view name)
{
    const auto* const found = find_program(name);
    REQUIRE(found != nullptr);
    return *found;
}

parsed_args pcp_args_from(std::string_view name, std::vector<const char*> arguments)
{
    arguments.insert(arguments.begin(), "called");
    return parse_args(program_named(name), arguments);
}

std::string refusal_of(std::string_view name, const std::vector<const char*>& arguments)
{
    try {
        pcp_args_from(name, arguments);
    } catch (const refused& error) {
        return error.what();
    }
    return "taken";
}

/// The body of a program's request.
std::string body_of(std::string_view name, const std::vector<const char*>& arguments)
{
    const auto made = make_request(program_named(name), pcp_args_from(name, arguments));
    return std::string{made.type} + made.body;
}

std::string packet(char type, std::initializer_list<std::string_view> texts)
{
    std::string made;
    protocol::add_pcp_packet(made, type, texts);
    return made;
}

const auto salt_packet = "m\0\0\0\x08\x6e\xc8\x34\xd6"s;

conversation conversation_of(std::string_view name, const std::vector<const char*>& arguments = {})
{
    return {"pgpool", config::secret{"secret"},
            make_request(program_named(name), pcp_args_from(name, arguments))};
}

/// Returns the program's output, or its error, if the server sends `answer` after the login.
std::string program_output_for(std::string_view name, const std::string& answer,
                               const std::vector<const char*>& arguments = {})
{
    auto exchange = conversation_of(name, arguments);
    exchange.take(salt_packet + packet('r', {"AuthenticationOK"}) + answer);
    if (!exchange.failure().empty()) return exchange.failure();
    std::ostringstream out;
    try {
        program_named(name).print(exchange.rows(), pcp_args_from(name, arguments), out);
    } catch (const refused& error) {
        return error.what();
    }
    return out.str();
}

const auto invalid_response_message = "command failed. invalid response"s;

}  // namespace

TEST_CASE("The PCP programs send the same packets as Pgpool-II's")
{
    CHECK(body_of("pcp_attach_node", {"1"}) == "C1\0"s);
    CHECK(body_of("pcp_detach_node", {"-n", "2"}) == "D2\0"s);
    CHECK(body_of("pcp_detach_node", {"--gracefully", "--node-id=2"}) == "d2\0"s);
    CHECK(body_of("pcp_health_check_stats", {"0"}) == "H0\0"s);
    CHECK(body_of("pcp_invalidate_query_cache", {}) == "G");
    CHECK(body_of("pcp_log_rotate", {"-s", "c"}) == "Vc");
    CHECK(body_of("pcp_node_count", {}) == "L");
    CHECK(body_of("pcp_node_info", {}) == "I-1\0"s);
    CHECK(body_of("pcp_node_info", {"-a", "1"}) == "I1\0"s);
    CHECK(body_of("pcp_pool_status", {}) == "B");
    CHECK(body_of("pcp_proc_count", {}) == "N");
    CHECK(body_of("pcp_proc_info", {"-a"}) == "P0\0"s);
    CHECK(body_of("pcp_proc_info", {"-P", "77"}) == "P77\0"s);
    CHECK(body_of("pcp_promote_node", {"1"}) == "J1 \0n"s);
    CHECK(body_of("pcp_promote_node", {"1", "-s", "-g"}) == "j1 \0s"s);
    CHECK(body_of("pcp_recovery_node", {"1"}) == "O1\0"s);
    CHECK(body_of("pcp_reload_config", {}) == "Zl");
    CHECK(body_of("pcp_reload_config", {"--scope=cluster"}) == "Zc");
    CHECK(body_of("pcp_stop_pgpool", {}) == "Ts");
    CHECK(body_of("pcp_stop_pgpool", {"-m", "fast", "-s", "cluster"}) == "tf");
    CHECK(body_of("pcp_watchdog_info", {}) == "W-1\0"s);
    CHECK(find_program("pcp_nothing") == nullptr);
}

TEST_CASE("A PCP program rejects invalid arguments")
{
    CHECK(refusal_of("pcp_detach_node", {"x"}) ==
          "pcp_detach_node: Invalid node-id \"x\", must be between 0 and 128");
    CHECK(refusal_of("pcp_detach_node", {"1x"}) != "taken");
    CHECK(refusal_of("pcp_detach_node", {""}) != "taken");
    CHECK(refusal_of("pcp_detach_node", {"129"}) != "taken");
    CHECK(refusal_of("pcp_detach_node", {"--", "-1"}) != "taken");
    CHECK(refusal_of("pcp_detach_node", {}) ==
          "pcp_detach_node: missing node-id\nTry \"pcp_detach_node --help\" for more "
          "information.\n");
    CHECK(refusal_of("pcp_proc_info", {"0"}) != "taken");
    CHECK(refusal_of("pcp_node_count", {"-p", "80"}) ==
          "pcp_node_count: Invalid port number \"80\", must be between 1024 and 65535");
    CHECK(refusal_of("pcp_node_count", {"-p", "99999999999999999999"}) != "taken");
    CHECK(refusal_of("pcp_stop_pgpool", {"-m", ""}) != "taken");
    CHECK(refusal_of("pcp_stop_pgpool", {"-m", "smartest"}) != "taken");
    CHECK(refusal_of("pcp_node_count", {"-U", std::string(128, 'x').c_str()}) != "taken");
    CHECK(pcp_args_from("pcp_node_count", {"1", "2"}).ignored == std::vector{"1"s, "2"s});
    CHECK(pcp_args_from("pcp_node_info", {"1", "2"}).ignored == std::vector{"2"s});
}

TEST_CASE("A PCP program logs in and gets its reply, even if the bytes arrive one at a time")
{
    const auto answer = salt_packet + packet('r', {"AuthenticationOK"}) +
                        packet('N', {"SNOTICE", "Mx", ""}) + packet('l', {"CommandComplete", "2"});
    auto exchange = conversation_of("pcp_node_count");
    std::string sent = exchange.take_output();
    for (const char each : answer) {
        CHECK(exchange.take({}) < conversation::state::done);
        exchange.take({&each, 1});
        sent += exchange.take_output();
    }
    CHECK(sent == "M\0\0\0\4"s + packet('R', {"pgpool", "d5ee9f08fa1679790beef769df9128e4"}) +
                      packet('L', {}));
    CHECK(exchange.take({}) == conversation::state::done);
    CHECK(exchange.rows() == response_rows{"2\0"s});
    CHECK(exchange.take_trace() ==
          "DEBUG: recv: tos=\"m\", len=8\nDEBUG: recv: tos=\"r\", len=21\n"
          "DEBUG: send: tos=\"L\", len=4\nDEBUG: recv: tos=\"N\", len=16\nBACKEND NOTICE:  x\n"
          "DEBUG: recv: tos=\"l\", len=22\n");
}

TEST_CASE("A PCP program fails on an error or an invalid reply")
{
    auto exchange = conversation_of("pcp_node_count");
    SECTION("an error packet, in any order of its fields")
    {
        exchange.take(packet('E', {"Dwhy", "XX", "Mno", "SFATAL", "", "Mlater"}));
        CHECK(exchange.failure() == "FATAL:  no\nDETAIL:  why\n");
    }
    SECTION("an error packet without fields")
    {
        exchange.take(packet('E', {}));
        CHECK(exchange.failure() == "ERROR:  Unknown Error\n");
    }
    SECTION("an answer before the login")
    {
        exchange.take(packet('l', {"CommandComplete", "2"}));
        CHECK(exchange.failure() == "ERROR: invalid PCP packet type =\"l\"");
    }
    SECTION("a salt of another size")
    {
        exchange.take(packet('m', {"ab"}));
        CHECK(exchange.failure() == invalid_response_message);
    }
    SECTION("a failed authentication")
    {
        exchange.take(salt_packet + packet('r', {"no\x1b[2J"}));
        CHECK(exchange.failure() == "ERROR: authentication failed. reason=\"no\\x1b[2J\"");
    }
    SECTION("an excessive length")
    {
        exchange.take("m\x7f\xff\xff\xff"s);
        CHECK(exchange.failure() == invalid_response_message);
    }
    SECTION("a length that does not count itself")
    {
        exchange.take("m\0\0\0\3"s);
        CHECK(exchange.failure() == invalid_response_message);
    }
    exchange.take_output();
    CHECK(exchange.take(salt_packet) == conversation::state::failed);
    CHECK(exchange.take_output().empty());
}

TEST_CASE("Nodes are printed as each version of the server describes them")
{
    const auto node_info_output = [](std::initializer_list<std::string_view> fields,
                                     const std::vector<const char*>& arguments = {}) {
        return program_output_for("pcp_node_info",
                                  packet('i', {"ArraySize", "1"}) + packet('i', fields) +
                                      packet('i', {"CommandComplete"}),
                                  arguments);
    };
    ::setenv("TZ", "UTC", 1);
    ::tzset();
    CHECK(node_info_output({"NodeInfo", "db1", "5432", "2", "up", "1073741823.500000", "2",
                            "primary", "7", "", "", "1795383959"}) ==
          "db1 5432 2 0.500000 up up primary primary 7 none none 2026-11-22 21:45:59\n");
    CHECK(node_info_output({"NodeInfo", "db1", "5432", "3", "1", "up", "0.0", "3", "standby", "7",
                            "streaming", "async", "0"}) ==
          "db1 5432 3 0.000000 quarantine up standby standby 7 streaming async 1970-01-01 "
          "00:00:00\n");
    CHECK(node_info_output({"NodeInfo", "db1", "5432", "9", "0", "up", "2147483647", "4", "x", "1",
                            "2000001", "s", "a", "0"}) ==
          "db1 5432 9 1.000000 unknown up unknown x 2.000001 s a 1970-01-01 00:00:00\n");
    CHECK(node_info_output({"NodeInfo", "db1", "5432", "1", "0", "up", "0", "0", "main", "1",
                            "1999999", "", "", "0"},
                           {"-v"})
              .find("Replication Delay      : 1.999999 second\n") != std::string::npos);
    CHECK(node_info_output({"NodeInfo", "db1", "5432"}) == invalid_response_message);
    CHECK(node_info_output({"NodeInfo", "db1", "5432", "up", "0", "up", "0", "0", "main", "0", "0",
                            "", "", "0"}) == invalid_response_message);
    CHECK(node_info_output({"NodeInfo", "db1", "5432", "1", "0", "up", "0", "0", "main", "0", "0",
                            "", "", "9223372036854775807"}) == invalid_response_message);
    CHECK(program_output_for("pcp_node_info", packet('i', {"CommandComplete"})) ==
          "No node information available\n\n");
}

TEST_CASE("Processes are printed with the columns that the server has")
{
    const auto answer = packet('p', {"ProcessInfo", "11", "start", "5", "0", "1", "db", "me", "b",
                                     "c", "", "3", "3", "0", "9", "77", "1", "Idle"}) +
                        packet('p', {"ProcessInfo", "12", "start", "0", "0", "1", "", "", "", "",
                                     "", "", "0", "0", "0", "0", "0", "Wait for connection"}) +
                        packet('p', {"CommandComplete"});
    CHECK(program_output_for("pcp_proc_info", answer) ==
          "db me start 5 3 0 b c 3  9 77 1 11 1 Idle\n");
    CHECK(program_output_for("pcp_proc_info", answer, {"-a"}) ==
          "db me start 5 3 0 b c 3  9 77 1 11 1 Idle\n"
          "  start 0 0 0     0 0 0 12 1 Wait for connection\n");
    CHECK(program_output_for(
              "pcp_proc_info",
              packet('p', {"ProcessInfo", "11",   "start", "5",   "0", "1",       "db", "me",
                           "b",           "c",    "d",     "3",   "3", "0",       "9",  "77",
                           "1",           "Idle", "1",     "::1", "5", "a\n\tb\r"}) +
                  packet('p', {"CommandComplete"})) ==
          "db me start 5 3 0 b c 3 d 9 77 1 11 1 Idle 1 ::1 5 a\n\tb\\x0d\n");
    CHECK(program_output_for("pcp_proc_info", packet('p', {"CommandComplete"})) ==
          "No process information available\n\n");
    CHECK(program_output_for("pcp_proc_info", packet('p', {"ProcessInfo", "11"}) +
                                                  packet('p', {"CommandComplete"})) ==
          invalid_response_message);
}

TEST_CASE("Answers of one packet are printed")
{
    CHECK(program_output_for("pcp_node_count", packet('l', {"CommandComplete", "2"})) == "2\n");
    CHECK(program_output_for("pcp_node_count", packet('l', {"CommandComplete", "2"}), {"-v"}) ==
          "Node Count\n____________\n 2\n");
    CHECK(program_output_for("pcp_node_count", packet('l', {"CommandComplete"})) ==
          invalid_response_message);
    CHECK(program_output_for("pcp_node_count", packet('l', {"CommandComplete", "many"})) ==
          invalid_response_message);
    CHECK(program_output_for("pcp_proc_count", packet('n', {"CommandComplete", "2", "7", "8"})) ==
          "7 8 \n");
    CHECK(program_output_for("pcp_proc_count", packet('n', {"CommandComplete", "2", "7", "8"}),
                             {"-v"}) ==
          "No \t | \t PID\n_____________________\n0 \t | \t 7\n1 \t | \t 8\n\nTotal Processes:2\n");
    CHECK(program_output_for("pcp_reload_config", packet('z', {"CommandComplete"})) ==
          "pcp_reload_config -- Command Successful\n");
    CHECK(program_output_for("pcp_health_check_stats", packet('h', {"CommandComplete", "0"}),
                             {"0"}) == invalid_response_message);
}

TEST_CASE("pcp_pool_status prints the rows that follow the binary row count")
{
    auto answer = "b\0\0\0\x12"s + "ArraySize\0\0\0\0\1"s +
                  packet('b', {"ProcessConfig", "port", "9999", "where"}) +
                  packet('b', {"CommandComplete"});
    CHECK(program_output_for("pcp_pool_status", answer) ==
          "name : port\nvalue: 9999\ndesc : where\n\n");
    CHECK(program_output_for("pcp_pool_status", answer, {"-v"}) ==
          "Name [  0]:\tport\nValue:      \t9999\nDescription:\twhere\n\n");
}

TEST_CASE("pcp_watchdog_info prints valid JSON and rejects any other")
{
    const auto node =
        R"({"ID":0,"State":4,"Membership":0,"WdPort":9000,"PgpoolPort":9999,"Priority":1,"NodeName":)"
        R"("a:9999 Linux a","HostName":"a","StateName":"LEADER","DelegateIP":"Not_Set",)"
        R"("MembershipString":"MEMBER"})"s;
    const auto cluster = [](const std::string& nodes) {
        return packet(
            'w', {"CommandComplete",
                  R"({"RemoteNodeCount":1,"MemberRemoteNodeCount":0,"NodesRequireForQuorum":1,)"
                  R"("QuorumStatus":1,"AliveNodeCount":0,"Escalated":0,"LeaderNodeName":"l",)"
                  R"("LeaderHostName":"h","NodeCount":1,"WatchdogNodes": [)" +
                      nodes + "]}"});
    };
    CHECK(program_output_for("pcp_watchdog_info", cluster(node)) ==
          "2 1 NO l h\n\na:9999 Linux a a 9999 9000 4 LEADER 0 MEMBER\n");
    CHECK(program_output_for("pcp_watchdog_info", cluster(node), {"-v"})
              .find("Delegate IP       : Not_Set\n") != std::string::npos);
    CHECK(program_output_for("pcp_watchdog_info", cluster("1")) == invalid_response_message);
    CHECK(program_output_for("pcp_watchdog_info", cluster("{}")) == invalid_response_message);
    CHECK(program_output_for("pcp_watchdog_info", packet('w', {"CommandComplete", "[]"})) ==
          invalid_response_message);
    CHECK(program_output_for("pcp_watchdog_info",
                             packet('w', {"CommandComplete", std::string(5'000, '[')})) ==
          invalid_response_message);
}

TEST_CASE("A corrupted PCP reply causes no crash and prints no escape sequence")
{
    const auto whole = salt_packet + packet('r', {"AuthenticationOK"}) +
                       packet('i', {"ArraySize", "1"}) +
                       packet('i', {"NodeInfo", "db1", "5432", "2", "0", "up", "0.5", "2",
                                    "primary", "0", "7", "", "", "1795383959"}) +
                       packet('i', {"CommandComplete"});
    std::mt19937 random(7);  // a fixed seed
    for (int round = 0; round < pgtorii::test::rounds(20'000); ++round) {
        auto bytes = whole;
        for (auto count = random() % 4; count > 0; --count)
            bytes[random() % bytes.size()] = static_cast<char>(random());
        auto exchange = conversation_of("pcp_node_info");
        const auto cut = random() % bytes.size();
        exchange.take(std::string_view{bytes}.substr(0, cut));
        if (exchange.take(std::string_view{bytes}.substr(cut)) != conversation::state::done)
            continue;
        std::ostringstream out;
        try {
            program_named("pcp_node_info").print(exchange.rows(), parsed_args{}, out);
        } catch (const refused&) {
        }
        CHECK(out.str().find('\x1b') == std::string::npos);
    }
}

TEST_CASE("The password file is read as Pgpool-II reads it")
{
    const auto found = [](std::string_view file, std::string_view host = "db1") {
        const auto password = find_password(file, host, 9898, "me");
        return password ? std::string{password->view()} : "nothing";
    };
    CHECK(found("*:*:me:secret\n") == "secret");
    CHECK(found("db1:9898:me:secret") == "secret");
    CHECK(found("db2:9898:me:no\n#db1:9898:me:no\ndb1:9899:me:no\ndb1:9898:you:no\n*:*:*:yes\n") ==
          "yes");
    CHECK(found("*:*:*:first\n*:*:*:second\n") == "first");
    CHECK(found("*:*:*:a\\:b\\\\c:rest\n") == "a:b\\c");
    CHECK(found("\\:\\:1:*:*:six\n", "::1") == "six");
    CHECK(found("*:*:*:windows\r\n") == "windows");
    CHECK(found("*:*:*:\n").empty());
    CHECK(found("*:*:*\n*\n\n:\n\\") == "nothing");
}

TEST_CASE("A password file with group or world access is ignored")
{
    const test::temporary_directory directory;
    const auto path = (directory / "pcppass").string();
    std::ostringstream terminal;
    const auto read = [&](const std::string& file) {
        return read_password(file, "db1", 9898, "me", terminal).has_value();
    };
    CHECK_FALSE(read(path));
    CHECK(terminal.str().empty());
    test::write_file(path, "*:*:*:secret\n");
    ::chmod(path.c_str(), 0600);
    CHECK(read(path));
    CHECK(terminal.str().empty());
    ::chmod(path.c_str(), 0604);
    CHECK_FALSE(read(path));
    CHECK(terminal.str().find("has group or world access") != std::string::npos);
    CHECK_FALSE(read(directory.path().string()));
    CHECK(terminal.str().find("is not a plain file") != std::string::npos);
}
