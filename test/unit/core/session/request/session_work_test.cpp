#include "core/session/request/session_work.hpp"

#include "core/statistics/census.hpp"

#include <catch2/catch.hpp>

#include <chrono>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

namespace pgtorii::core::session_work_test {

prepared_ptr statement_of(std::string text)
{
    auto statement = std::make_shared<prepared_statement>();
    statement->name = "s";
    statement->text = std::move(text);
    return statement;
}

TEST_CASE("Reused work keeps no statement of its previous session")
{
    const auto statement = statement_of("SELECT 'secret'");
    session_work work;
    work.request.items.emplace_back().statement = statement;
    work.names.make(statement);
    work.judged = statement;
    work.needed_statements.push_back(statement);
    work.unpreparable_statements.push_back(1);
    (void)work.pending.add(protocol::expected_kind::parse, statement);
    work.portals.open("p", statement);
    work.timer.add({.entry = {}, .prepared = statement}, {});
    work.timer.query_text = work.query_text = work.effects_text = statement->text;
    work.long_text.emplace();
    work.pipeline = std::make_unique<pipeline>(0, 0, false, clock::time_point{});

    work.clear();
    CHECK(statement.use_count() == 1);
    CHECK(work.request.items.empty());
    CHECK(work.unpreparable_statements.empty());
    CHECK(work.is_done());
    CHECK(work.timer.query_text.empty());
    CHECK(work.query_text.empty());
    CHECK(work.effects_text.empty());
    CHECK_FALSE(work.long_text);
    CHECK_FALSE(work.pipeline);
}

TEST_CASE("Reused work keeps no reply or progress of its previous session")
{
    session_work work;
    work.request.has_waited = true;
    work.progress.fail();
    work.judged_place = {.what = place::kind::at_node, .node = 1};
    work.retry_buffer.save_request(protocol::as_byte_span("request"), false);
    work.held.hold_for(held_replies::barrier);
    work.held.add("rows");
    work.internal.prefetch("SELECT 1", "1");
    work.lost_error = std::make_unique<protocol::pg_error>();
    work.drained_bytes = 1;
    work.is_terminated_by_sql = true;

    work.clear();
    CHECK_FALSE(work.request.has_waited);
    CHECK_FALSE(work.progress.has_failed());
    CHECK(work.judged_place.what == place::kind::anywhere);
    CHECK_FALSE(work.retry_buffer.can_retry());
    CHECK_FALSE(work.held.holds_all());
    CHECK(work.held.size() == 0);
    CHECK_FALSE(work.internal.has_prefetched());
    CHECK_FALSE(work.lost_error);
    CHECK(work.drained_bytes == 0);
    CHECK_FALSE(work.is_terminated_by_sql);
}

TEST_CASE("Reused work keeps nothing of its previous session's transaction")
{
    altered_tables tables;
    runtime::worker loop{0};
    runtime::ready_list ready;
    runtime::event_set events{ready};
    session_work work;
    work.standby.note_opaque_read(tables.version());
    work.altering.add(tables, "public.t");
    const auto version = tables.version();
    work.transaction_began += std::chrono::seconds{1};
    REQUIRE(work.postponed.lasts(loop, events, 1, std::chrono::hours{1}));
    work.is_timeout_suspended = true;

    work.clear();
    CHECK_FALSE(work.standby.has_reads());
    CHECK_FALSE(tables.has_open_change());
    CHECK(tables.has_since("public.t", version));  // the change may have been committed
    CHECK(work.transaction_began == clock::time_point{});
    CHECK_FALSE(work.postponed.has_begun());
    CHECK_FALSE(work.is_timeout_suspended);
}

TEST_CASE("Reused work keeps small buffers, and frees large ones")
{
    const bool is_large = GENERATE(false, true);
    const std::size_t count = is_large ? kept_count_max + 1 : kept_count_max;
    const std::size_t bytes = is_large ? 100'000 : 1'000;
    session_work work;
    work.request.items.resize(count);
    work.needed_statements.resize(count);
    work.query_text.resize(bytes);

    work.clear();
    CHECK(work.request.items.empty());
    CHECK(work.query_text.empty());
    CHECK(work.request.items.capacity() == (is_large ? 0 : count));
    CHECK(work.needed_statements.capacity() == (is_large ? 0 : count));
    CHECK((work.query_text.capacity() < bytes) == is_large);
}

TEST_CASE("The running statement is the beginning of the text that was sent last")
{
    using namespace std::string_literals;
    session_work work;
    work.query_text = "query\0rest"s;
    CHECK(work.running_statement().empty());
    work.request.items.emplace_back().statement = statement_of("first");
    CHECK(work.running_statement() == "first");
    work.judged = statement_of(std::string(kept_statement_bytes + 1, 'x'));
    CHECK(work.running_statement() == std::string(kept_statement_bytes, 'x'));
    work.progress.sent_query(false);
    CHECK(work.running_statement() == "query");
}

}  // namespace pgtorii::core::session_work_test
