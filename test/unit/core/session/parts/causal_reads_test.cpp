#include "core/session/parts/causal_reads.hpp"

#include "test/unit/core/session/stage_fixture.hpp"

#include <catch2/catch.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::core::stage_test::causal_reads_test {

namespace {

routing::table_keys keys_of(const std::vector<std::string>& tables)
{
    return routing::table_keys{tables};
}

routing::statement_effects write_of(const std::vector<std::string>& tables)
{
    auto effects = routing::statement_effects::harmless();
    effects.writes = routing::extent::tables;
    effects.touches_data = true;
    effects.written_keys = keys_of(tables);
    return effects;
}

class causal_fixture : public stage_fixture {
public:
    explicit causal_fixture(const std::string& mode, bool is_by_table = true)
        : stage_fixture("causal_reads = " + mode +
                        "\ncausal_reads_by_table = " + (is_by_table ? "on" : "off"))
    {
    }

    void commit(const routing::statement_effects& effects)
    {
        write_set written;
        written.add(board, std::hash<std::string_view>{}("d"), effects);
        session.causal.publish(written);
    }
    std::uint64_t ticket_for(const std::string& table) const
    {
        routing::catalog_facts facts;
        facts.read_keys = keys_of({table});
        return session.causal.ticket_for(&facts);
    }
    /// Returns the ticket of the next read. `ahead_bytes` is its size if it is pipelined.
    std::uint64_t take_ticket(std::size_t ahead_bytes = 0)
    {
        session.causal.take_ticket(session.record.tracker, ahead_bytes);
        return session.causal.ticket();
    }

    ha::causal_board& board = session.cluster().causal;
};

}  // namespace

TEST_CASE("With causal_reads_by_table, a read depends only on the last write of its tables")
{
    const bool is_by_table = GENERATE(false, true);
    causal_fixture test{"session", is_by_table};
    test.commit(write_of({"a", "b"}));
    test.commit(write_of({"c"}));
    CHECK(test.ticket_for("a") == (is_by_table ? 1 : 2));
    CHECK(test.ticket_for("b") == (is_by_table ? 1 : 2));
    CHECK(test.ticket_for("c") == 2);
    CHECK(test.ticket_for("unwritten") == (is_by_table ? 0 : 2));
    CHECK(test.session.causal.ticket_for(nullptr) == 2);
}

TEST_CASE("DDL and writes of unknown tables count for all tables in causal reads")
{
    causal_fixture test{"session"};
    auto effects = write_of({"a"});
    if (GENERATE(false, true))
        effects.catalog = routing::catalog_effect::changes;
    else
        effects.writes = routing::extent::database;
    test.commit(effects);
    test.commit(write_of({"a"}));
    CHECK(test.ticket_for("unwritten") == 1);
}

TEST_CASE("The mode of causal_reads decides whether a read sees another session's commit")
{
    const auto [mode, ticket] = GENERATE(table<std::string, std::uint64_t>(
        {{"off", 0}, {"session", 0}, {"global", 1}, {"cluster", 2}}));
    CAPTURE(mode);
    causal_fixture test{mode};
    test.board.note_write_of_all(test.board.request());
    CHECK(test.take_ticket() == ticket);
    CHECK(test.ticket_for("a") == ticket);
}

TEST_CASE("With causal_reads = cluster, only requests that arrived together share a ticket")
{
    causal_fixture test{"cluster"};
    const auto size = query(a_read).size();
    test.read(query(a_read).query(a_read).query(a_read));
    REQUIRE(test.take_ticket() == 1);
    test.session.causal.begin_pipeline(size);
    test.board.issue(1);
    SECTION("pipelined requests")
    {
        CHECK(test.take_ticket(size) == 1);
        CHECK(test.take_ticket(size) == 1);
        CHECK(test.take_ticket(size) == 2);
    }
    SECTION("a request that is not pipelined")
    {
        CHECK(test.take_ticket() == 2);
    }
}

TEST_CASE("A sample of the primary's snapshot counts only if it began after the request")
{
    causal_fixture test{"cluster"};
    test.board.issue(4);
    REQUIRE(test.take_ticket() == 5);
    test.board.publish({.ticket = 4, .snapshot = 77});
    CHECK(test.session.causal.sample().snapshot == 0);
    test.board.publish({.ticket = 5, .snapshot = 78});
    CHECK(test.session.causal.sample().snapshot == 78);
}

TEST_CASE("A notification makes causal reads see its sender's commit, once for all listeners")
{
    const bool is_on = GENERATE(false, true);
    causal_fixture test{is_on ? "session" : "off"};
    const notification shared{.sender = 7, .channel = "c", .payload = ""};
    note_notified_write(test.session.client, shared);
    note_notified_write(test.session.client, shared);
    const std::uint64_t expected = is_on ? 1 : 0;
    CHECK(test.board.last_ticket() == expected);
    CHECK(test.take_ticket() == expected);
    CHECK(test.ticket_for("a") == expected);
}

TEST_CASE("A write counts for all tables unless sessions rely on the catalog cache")
{
    const bool is_relied_on = GENERATE(false, true);
    causal_fixture test{"session"};
    if (is_relied_on) test.session.client.catalog().rely_on();
    write_set written;
    add_writes(test.session.client, written, routing::statement_effects::harmless());
    CHECK(written.is_empty());
    add_writes(test.session.client, written, write_of({"a"}));
    test.session.causal.publish(written);
    CHECK(test.ticket_for("a") == 1);
    CHECK(test.ticket_for("unwritten") == (is_relied_on ? 0 : 1));
}

}  // namespace pgtorii::core::stage_test::causal_reads_test
