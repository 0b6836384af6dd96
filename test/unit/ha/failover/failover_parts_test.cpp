#include "ha/client/conninfo.hpp"
#include "ha/failover/failover_candidate.hpp"
#include "ha/failover/failover_command.hpp"
#include "ha/view/failover_memory.hpp"

#include <catch2/catch.hpp>

#include <string>

using namespace pgtorii::ha;

namespace {

server_evidence sight_of_standby(int id, std::uint64_t received, std::uint32_t timeline = 1)
{
    server_evidence made;
    made.config.id = id;
    made.is_usable = made.answers = made.in_recovery = true;
    made.received_lsn = received;
    made.timeline = timeline;
    return made;
}

cluster_evidence cluster_of(std::vector<server_evidence> servers)
{
    return {.servers = std::move(servers)};
}

}  // namespace

TEST_CASE("The standby with the most WAL takes over; of equal ones the lowest id")
{
    auto seen = cluster_of({sight_of_standby(0, 900), sight_of_standby(1, 100),
                            sight_of_standby(2, 300), sight_of_standby(3, 300)});
    CHECK(choose_candidate(seen, 0, false).node == 2);
    SECTION("a newer timeline comes before more WAL")
    {
        seen.servers[1].timeline = 2;
        CHECK(choose_candidate(seen, 0, false).node == 1);
    }
    SECTION("by id, as Pgpool-II; what that costs is told")
    {
        const auto found = choose_candidate(seen, 0, true);
        CHECK(found.node == 1);
        CHECK(found.reservation == "Node 2 has newer data: what only it has is lost.");
    }
    SECTION("not one that does not answer, is away, or may not take part")
    {
        seen.servers[2].answers = false;
        seen.servers[3].config.disallow_failover = true;
        const auto found = choose_candidate(seen, 0, false);
        CHECK(found.node == 1);
        CHECK_FALSE(found.reservation.empty());
        seen.servers[1].is_usable = false;
        CHECK(choose_candidate(seen, 0, false).node == -1);
    }
}

TEST_CASE("With synchronous replication nobody takes over who may lack a confirmed commit")
{
    auto seen = cluster_of({sight_of_standby(0, 900), sight_of_standby(1, 100),
                            sight_of_standby(2, 300), sight_of_standby(3, 400)});
    seen.servers[1].confirms_commits = seen.servers[2].confirms_commits = true;
    seen.confirmation_count = 1;
    CHECK(choose_candidate(seen, 0, false).node == 3);
    seen.servers[2].answers = false;
    CHECK(choose_candidate(seen, 0, false).node == -1);
    SECTION("two confirm each commit: one of them is enough")
    {
        seen.confirmation_count = 2;
        CHECK(choose_candidate(seen, 0, false).node == 3);
    }
    SECTION("it isn't known which of them confirm: all might")
    {
        seen.servers[1].confirms_commits = seen.servers[2].confirms_commits = false;
        CHECK(choose_candidate(seen, 0, false).node == -1);
        seen.servers[2].answers = true;
        CHECK(choose_candidate(seen, 0, false).node == 3);
    }
}

TEST_CASE("Scripts are told of the servers")
{
    node_config lost;
    lost.id = 2;
    lost.hostname = "db 2";
    lost.port = 5433;
    lost.data_directory = "/data";
    node_config next;
    next.id = 0;
    next.hostname = "db0";
    next.port = 5432;
    const command_servers all{
        .subject = &lost, .successor = &next, .old_primary = &lost, .old_main = 1};
    CHECK(fill_in("f %d %h %p %D %m %H %r %R %M %P %N %S %% %x %", all) ==
          "f 2 'db 2' 5433 /data 0 db0 5432  1 2 'db 2' 5433 %  ");
    CHECK(fill_in("%m %H %r %R %P %N", {.subject = &lost}) == "-1 \"\" \"\" \"\" -1 \"\"");
}

TEST_CASE("What a failover has to remember is read as it was written, or not at all")
{
    const failover_memory memory{.epoch = 7, .primary = 1, .candidate = -1};
    const auto text = text_of(memory);
    CHECK(text.starts_with("version 1\nepoch 7\nprimary 1\ncandidate -1\nchecksum "));
    CHECK(read_failover_memory(text) == memory);
    for (std::size_t i = 0; i < text.size(); ++i) {
        auto damaged = text;
        damaged[i] = damaged[i] == '5' ? '6' : '5';
        CHECK_FALSE(read_failover_memory(damaged).has_value());
        CHECK_FALSE(read_failover_memory(text.substr(0, i)).has_value());
    }
    CHECK_FALSE(read_failover_memory(text + "x").has_value());
}

TEST_CASE("A standby is led elsewhere, and all else of its connection stays")
{
    CHECK(conninfo_to("", "db2", 5433) == "host='db2' port=5433");
    CHECK(conninfo_to("user=repl host=db1 port = 5432 password='a b\\'=' hostaddr=1.2.3.4 "
                      "application_name=s1",
                      "/run/x", 5433) ==
          "host='/run/x' port=5433 user=repl password='a b\\'=' application_name=s1");
    CHECK(conninfo_to("host='o\\'x' user", "it's", 1) == "host='it\\'s' port=1 user");
    CHECK(
        conninfo_to("postgresql://repl@db1:5432/x?sslmode=require&host=a&port=1", "/run/x", 5433) ==
        "postgresql://repl@db1:5432/x?host=%2Frun%2Fx&port=5433&sslmode=require");
    const auto once = conninfo_to("host=a user=b", "c", 2);
    CHECK(conninfo_to(once, "c", 2) == once);
    CHECK(sql_text("it's \\ so") == "E'it''s \\\\ so'");
}
