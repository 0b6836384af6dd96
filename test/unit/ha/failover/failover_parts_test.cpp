#include "core/base/sql_text.hpp"
#include "ha/client/conninfo.hpp"
#include "ha/failover/failover_candidate.hpp"
#include "ha/failover/failover_command.hpp"
#include "ha/view/basic_record.hpp"

#include <catch2/catch.hpp>

#include <string>

using namespace pgtorii::ha;

namespace {

/// Node 0 was the primary; the others are its standbys, with these LSNs.
struct lost_primary {
    explicit lost_primary(std::initializer_list<std::uint64_t> positions)
    {
        seen.servers.emplace_back();
        for (const auto position : positions) {
            auto& made = seen.servers.emplace_back();
            made.config.id = static_cast<int>(seen.servers.size()) - 1;
            made.has_facts = made.answers = made.facts.in_recovery = true;
            made.facts.lsn = made.facts.received_lsn = position;
            made.facts.timeline = 1;
        }
        record.nodes.resize(seen.servers.size(), {.history = node_history::current});
    }
    candidate choose() const { return choose_candidate(record, seen, config, true); }

    cluster_record record{.primary = 0, .has_history = true, .timeline = 1};
    cluster_evidence seen;
    failover_config config;
};

}  // namespace

TEST_CASE("The standby with the most WAL is chosen, and the lowest ID breaks a tie")
{
    lost_primary all{100, 300, 300};
    CHECK(all.choose().node == 2);
    SECTION("the primary's timeline comes before more WAL")
    {
        all.record.nodes[2].history = node_history::unknown;
        all.record.nodes[3].history = node_history::diverged;
        CHECK(all.choose().node == 1);
    }
    SECTION("choosing by ID, as Pgpool-II does, reports the data loss")
    {
        all.config.is_by_id = true;
        CHECK(all.choose().node == 1);
        CHECK(all.choose().reason == "Node 2 has newer data, which will be lost.");
    }
    SECTION("a standby that is unreachable, detached or excluded is not chosen")
    {
        all.seen.servers[2].answers = false;
        all.seen.servers[3].config.disallow_failover = true;
        CHECK(all.choose().node == 1);
        CHECK_FALSE(all.choose().reason.empty());
        all.record.nodes[1].state = node_state::detached;
        CHECK(all.choose().node == -1);
    }
    SECTION("logical failover slots break a tie")
    {
        all.seen.servers[3].facts.failover_slot_count = 1;
        CHECK(all.choose().node == 3);
    }
}

TEST_CASE("failover_max_lag bounds the known loss")
{
    lost_primary all{100};
    all.record.lsn = 100 + 1024 * 1024;
    CHECK(all.choose().node == 1);
    ++all.record.lsn;
    CHECK(all.choose().node == -1);
    CHECK(all.choose().next_best == 1);
    all.config.failover_command = "promote";
    CHECK(all.choose().node == 1);
    SECTION("with a script, if the limit is set explicitly")
    {
        all.config.lag_max = 1000;
    }
    SECTION("with a script, if the standby is down")
    {
        all.record.nodes[1].state = node_state::down;
    }
    CHECK(all.choose().node == -1);
}

TEST_CASE("With synchronous replication, no standby that may lack a confirmed commit is promoted")
{
    lost_primary all{100, 300, 400};
    all.record.nodes[1].sync = all.record.nodes[2].sync = sync_role::member;
    all.record.sync.count = 1;
    CHECK(all.choose().node == 3);
    all.seen.servers[2].answers = false;
    CHECK(all.choose().node == -1);
    SECTION("two confirm each commit: one of them is enough")
    {
        all.record.sync.count = 2;
        CHECK(all.choose().node == 3);
        all.record.sync.externals.push_back({.name = "elsewhere"});
        CHECK(all.choose().node == -1);
    }
    SECTION("one that is down counts: it may have run between two probes")
    {
        all.seen.servers[2].is_absent = true;
        CHECK(all.choose().node == -1);
    }
    SECTION("one that was restarted may have WAL that it does not report yet")
    {
        all.seen.servers[2].answers = all.seen.servers[2].facts.may_have_more_wal = true;
        CHECK(all.choose().node == 2);
    }
    SECTION("the rule also applies when choosing by ID")
    {
        all.seen.servers[2].answers = all.config.is_by_id = true;
        CHECK(all.choose().node == 2);
    }
}

TEST_CASE("The placeholders of failover scripts are replaced with quoted values")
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
    CHECK(expand_placeholders("f %d %h %p %D %m %H %r %R %M %P %N %S %% %x %", all) ==
          "f 2 'db 2' 5433 /data 0 db0 5432  1 2 'db 2' 5433 %  ");
    CHECK(expand_placeholders(R"("%h" '%h' \"%h "it's %D")", all) ==
          R"(""'db 2'"" '''db 2''' \"'db 2' "it's /data")");
    CHECK(expand_placeholders("%m %H %r %R %P %N", {.subject = &lost}) ==
          "-1 \"\" \"\" \"\" -1 \"\"");
}

TEST_CASE("The failover state file is read back only if it is intact")
{
    const basic_record memory{.epoch = 7, .primary = 1, .candidate = -1};
    const auto text = text_of(memory);
    CHECK(text.starts_with("version 1\nepoch 7\nprimary 1\ncandidate -1\nchecksum "));
    CHECK(read_basic_record(text) == memory);
    for (std::size_t i = 0; i < text.size(); ++i) {
        auto damaged = text;
        damaged[i] = damaged[i] == '5' ? '6' : '5';
        CHECK_FALSE(read_basic_record(damaged).has_value());
        CHECK_FALSE(read_basic_record(text.substr(0, i)).has_value());
    }
    CHECK_FALSE(read_basic_record(text + "x").has_value());
}

TEST_CASE("Repointing a standby changes only the address in its connection string")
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
    CHECK(pgtorii::quote_literal("it's \\ so") == "E'it''s \\\\ so'");
}
