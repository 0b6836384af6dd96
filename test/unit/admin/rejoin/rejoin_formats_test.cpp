#include "admin/rejoin/cluster_files.hpp"
#include "admin/rejoin/file_formats.hpp"
#include "admin/rejoin/rejoin_failure.hpp"
#include "admin/rejoin/standby_settings.hpp"

#include <catch2/catch.hpp>

namespace pgtorii::admin::rejoin {

TEST_CASE("Two timeline histories fork where the first one leaves their last common timeline")
{
    const auto history = parse_history("# comment\n1\t0/100\tno target\n\n3\t1/0\tno target\n", 4);
    CHECK(history == timeline_history{{1, 0x100}, {3, 1ULL << 32}, {4}});
    CHECK(find_fork(history, history) == timeline{4, no_end});
    CHECK(find_fork(history, {{1, 0x100}, {3}}) == history[1]);
    CHECK(find_fork(history, {{1, 0x100}, {2}}) == history[0]);
    CHECK(find_fork(history, {{1, 0x80}, {3}}) == timeline{1, 0x80});
    CHECK_FALSE(find_fork(history, {{3}}));
    for (const auto* const text : {"1", "1\tx", "4\t0/1", "2\t0/1\n2\t0/2"})
        CHECK_THROWS_AS(parse_history(text, 4), failure);
}

TEST_CASE("The segment with a fork is read from the newer timeline")
{
    constexpr std::uint64_t bytes = 1 << 20;
    const timeline_history history{{1, bytes + 8}, {2, 2 * bytes}, {3}};
    const wal_segments present{{1, 0}, {2, bytes}, {2, 2 * bytes}};
    CHECK_FALSE(first_missing_segment(history, present, 8, 2 * bytes, bytes));
    CHECK(first_missing_segment(history, present, 8, no_end, bytes) == wal_segment{3, 2 * bytes});
    CHECK(parse_segment_name("0000000A0000000100000FFF", bytes) == wal_segment{10, 0x1'FFF0'0000});
    CHECK_FALSE(parse_segment_name("0000000A0000000100001000", bytes));
    CHECK_FALSE(parse_segment_name("0000000A0000000100000FFF.partial", bytes));
}

TEST_CASE("A server that crashed just after its promotion is on the new timeline")
{
    const std::string text = "Database system identifier:  18000000000000000000\n"
                             "Database cluster state:  in production\n"
                             "Latest checkpoint location:  0/28\n"
                             "Latest checkpoint's TimeLineID:  1\n"
                             "Minimum recovery ending location:  0/500\n"
                             "Min recovery ending loc's timeline:  2\n"
                             "Backup start location:  0/0\n"
                             "wal_log_hints setting:  off\n"
                             "WAL block size:  8192\n"
                             "Bytes per WAL segment:  1048576\n"
                             "Data page checksum version:  1\n";
    CHECK(parse_control_data(text) == control_data{18'000'000'000'000'000'000U,
                                                   server_state::crashed, 2, 0x500, 1 << 20, 8192,
                                                   true, false});
    for (const auto& bad : {text.substr(1), "WARNING: CRC\n" + text, text + "WAL block size: 0"})
        CHECK_THROWS_AS(parse_control_data(bad), failure);
}

TEST_CASE("postmaster.opts yields the program and the settings without passwords")
{
    const std::string text = R"(/my bin/postgres "-D" "/a b" "-p5433" "-i" "--config_file=/etc/c")"
                             R"( "-k" "" "-c" "primary_conninfo=password=x" "-c" "names="a", "b"")"
                             "\n";
    const auto parsed = parse_postmaster_opts(text);
    CHECK(parsed.program == "/my bin/postgres");
    CHECK(parsed.arguments == std::vector<std::string>{"-D", "/a b", "-p", "5433", "-c",
                                                       "config_file=/etc/c", "-c",
                                                       R"(names="a", "b")"});
    for (std::size_t size = 0; size < text.size(); ++size)
        CHECK_NOTHROW(parse_postmaster_opts(text.substr(0, size)));
}

TEST_CASE("A new setting replaces every line with its name, and cannot add a line")
{
    CHECK(with_settings("# a\nA=1\nab = 2\n a 3", {{"a", "x'\\\ny"}}) ==
          "# a\nab = 2\na = 'x''\\\\\\ny'\n");
}

TEST_CASE("The journal of rejoin is read back, and is not a version number")
{
    const journal entry{data_condition::rewinding, 15, "/it's \\ here\n", "2@0/8", ""};
    CHECK(parse_journal(format_journal(entry)) == entry);
    CHECK(std::stoi(format_journal(entry)) == 0);
    CHECK_FALSE(parse_journal("15\n"));
    CHECK_THROWS_AS(parse_journal(format_journal(entry).substr(0, 60)), failure);
}

TEST_CASE("rejoin changes only the address in an existing primary_conninfo")
{
    ha::conninfo_options current{{"primary_slot_name", "own"},
                                 {"recovery_target_timeline", "latest"},
                                 {"restore_command", ""}};
    options requested;
    const auto standby_settings_from = [&](const char* conninfo) {
        current["primary_conninfo"] = conninfo;
        return make_standby_settings(current, requested, {{"user", "admin"}}, {"new", 5432}, "db1");
    };
    const auto upstream_kind_for = [&](const char* conninfo) {
        return find_upstream(
            current, standby_settings_from(conninfo),
            {{{"new", 5432}, "", true, true}, {{"up", 5432}, "", true}, {{"down", 5432}}});
    };
    CHECK(format_conninfo(standby_settings_from("").conninfo) ==
          "application_name=db1 host=new port=5432 user=admin");
    CHECK(
        format_conninfo(standby_settings_from("postgres://r:a%20b@old:1?hostaddr=::1").conninfo) ==
        "host=new password='a b' port=5432 user=r");
    CHECK(upstream_kind_for("host=new") == upstream::primary);
    CHECK(upstream_kind_for("host=up") == upstream::other);
    CHECK(upstream_kind_for("host=new port=1") == upstream::other);
    CHECK(upstream_kind_for("host=down") == upstream::none);
    CHECK(upstream_kind_for("pgtorii_sealed=7 host=new") == upstream::none);
    CHECK(standby_settings_from("pgtorii_sealed=7 postgres://r@old").conninfo ==
          standby_settings_from("user=r").conninfo);
    requested.replication_user = "other";
    CHECK_FALSE(standby_settings_from("user=r password=x").conninfo.contains("password"));
    CHECK(upstream_kind_for("host=new") == upstream::none);
}

TEST_CASE("A login taken from another server keeps this server's name and TLS mode")
{
    const ha::conninfo_options own{{"host", "new"}, {"sslmode", "verify-full"}, {"user", "admin"}};
    const standby_settings other{
        *read_unsealed("hostaddr=::1 user=r application_name=b sslmode=prefer"), "b"};
    auto taken = own;
    taken["user"] = "r";
    options requested;
    const auto logins = [&](const char* current) {
        return logins_to_try({{"primary_conninfo", current}}, requested, own, {{}, other, other});
    };
    CHECK(logins("") == std::vector{taken, own});
    CHECK(logins("user=admin") == std::vector{own, taken});
    requested.replication_user = "admin";
    CHECK(logins("") == std::vector{own});

    CHECK(needs_default_slot("", {{}, other}));
    CHECK(needs_default_slot("b", {{}, other}));
    CHECK_FALSE(needs_default_slot("b", {other, {}}));
    CHECK_FALSE(needs_default_slot("", {{}, {}}));
}

TEST_CASE("rejoin distinguishes PostgreSQL's files from others with similar names")
{
    for (const auto* const path :
         {"pg_xact/0A00", "base/5/16384_fsm.1", "base/5/t3_16384", "pg_tblspc/9/PG_15_1/5/7",
          "pg_wal/00000002.history", "pg_replslot/a/state"})
        CHECK(is_cluster_path(path, "PG_15_1"));
    for (const auto* const path :
         {"pg_backup", "pg_wal.old", "backup_label.txt", "base/5/16384.bak", "pg_tblspc/9/PG_15_10",
          "pg_tblspc/9/PG_15_1/dump", "pg_wal/000000010000000000000001.gz"})
        CHECK_FALSE(is_cluster_path(path, "PG_15_1"));
}

TEST_CASE("rejoin archives only the WAL of the primary's history")
{
    constexpr std::uint64_t bytes = 1 << 20;
    const timeline_history common{{1, bytes + 8}, {3, 3 * bytes + 0x100}};
    for (const auto* const name :
         {"00000003.history", "000000010000000000000001.partial", "000000030000000000000002",
          "000000030000000000000002.00000028.backup"}) {
        CHECK(is_common_wal(name, common, bytes));
        CHECK_FALSE(is_common_wal(name, {}, bytes));
    }
    for (const auto* const name :
         {"00000002.history", "00000004.history", "000000030000000000000003",
          "000000030000000000000003.partial", "000000030000000000000004", ""})
        CHECK_FALSE(is_common_wal(name, common, bytes));
    CHECK(is_common_wal("000000010000000000000001", {{1, 2 * bytes}}, bytes));
    CHECK(expand_archive_command("cp %p /%f %%p %x %", "pg_wal/A") == "cp pg_wal/A /A %p %x %");
}

TEST_CASE("rejoin refuses bad options without repeating them")
{
    using words = std::vector<std::string>;
    CHECK(parse_options(words{"-D/d", "-h", "a,[::1]:7", "-p9"}).proxies ==
          std::vector<init::address>{{"a", 9}, {"::1", 7}});
    CHECK_THROWS_AS(parse_options({}), failure);
    for (const auto* const bad : {"-dpassword=hush", "-dpostgres://u:hush@", "-dhost=hush", "hush",
                                  "--hush", "-t-1", "-p0", "-SUpper", "--pgdata=", "-d"})
        CHECK_THROWS_WITH(parse_options(words{"-D/d", bad}), !Catch::Contains("hush"));
}

}  // namespace pgtorii::admin::rejoin
