// Whole conversations between a client, its session and a server, without a server: the test speaks
// for both ends. Each is played to its end, and again with either end lost at each step in turn.

#include "test/unit/core/session/session_stage.hpp"

#include <catch2/catch.hpp>

#include <chrono>
#include <cstddef>
#include <span>
#include <string>
#include <thread>
#include <vector>

using pgtorii::core::session_stage;
using pgtorii::protocol::message_buffer;

namespace {

/// One write of a client, and the messages that result from it.
struct exchange {
    message_buffer sent;
    std::string received;  ///< By the server: types of messages.
    message_buffer answer;
    std::string heard;  ///< By the client, likewise.
    /// The SQLSTATE that the client receives if the server is lost before it answers.
    std::string when_lost;
};
using conversation = std::vector<exchange>;

message_buffer query(std::string_view sql)
{
    message_buffer out;
    out.query(sql);
    return out;
}

message_buffer completed(std::string_view tag, char status)
{
    message_buffer out;
    out.command_complete(tag).ready_for_query(status);
    return out;
}

message_buffer one_row(const std::string& value)
{
    message_buffer out;
    out.row_description({"column"});
    out.data_row(std::span<const std::string>{&value, 1});
    out.command_complete("SELECT 1").ready_for_query('I');
    return out;
}

conversation a_write()
{
    conversation all;
    all.push_back(
        {query("INSERT INTO t VALUES (1)"), "Q", completed("INSERT 0 1", 'I'), "CZ", "08007"});
    return all;
}

conversation a_transaction()
{
    conversation all;
    all.push_back({query("BEGIN"), "Q", completed("BEGIN", 'T'), "CZ", "40001"});
    all.push_back(
        {query("INSERT INTO t VALUES (1)"), "Q", completed("INSERT 0 1", 'T'), "CZ", "40001"});
    all.push_back({query("COMMIT"), "Q", completed("COMMIT", 'I'), "CZ", "08007"});
    return all;
}

conversation a_prepared_write()
{
    message_buffer sent;
    sent.parse("", "INSERT INTO t VALUES (1)").bind("", "").execute("").sync();
    message_buffer answer;
    answer.parse_complete().bind_complete().command_complete("INSERT 0 1").ready_for_query('I');
    conversation all;
    all.push_back({sent, "PBES", answer, "12CZ", "08007"});
    return all;
}

conversation reads()
{
    conversation all;
    // With a second server in the view, the request would be retried there.
    all.push_back({query("SELECT 1"), "Q", one_row("1"), "TDCZ", "08006"});
    all.push_back({query("SELECT 1"), "Q", one_row("1"), "TDCZ", "08006"});
    return all;
}

std::string types_from_client(session_stage& stage, std::size_t count)
{
    std::string types;
    while (types.size() < count) {
        const auto message = stage.server.receive();
        if (message.empty()) return types + '.';
        types += message.front();
    }
    return types;
}

void play(session_stage& stage, const exchange& each)
{
    stage.client.send(each.sent);
    REQUIRE(types_from_client(stage, each.received.size()) == each.received);
    stage.server.send(each.answer);
    REQUIRE(stage.client.types_of_answer() == each.heard);
}

/// Answers the session's internal queries after the client has left, until the session ends.
void reset_link(session_stage& stage)
{
    while (!stage.is_over()) {
        const auto message = stage.server.receive(std::chrono::milliseconds{10});
        if (!message.empty() && message.front() == 'Q') stage.server.send(one_row({}));
    }
}

const std::vector<conversation (*)()> all_conversations{a_write, a_transaction, a_prepared_write,
                                                        reads};

}  // namespace

TEST_CASE("A conversation leaves its link as good as new")
{
    for (const auto make : all_conversations) {
        session_stage stage;
        stage.offer_link();
        stage.log_in();
        for (const auto& each : make()) play(stage, each);
        stage.client.hang_up();
        reset_link(stage);
        CHECK(stage.parked_count() == 1);
        CHECK(stage.has_free_turn());
    }
}

TEST_CASE("Whenever a server is lost, its client hears what is certain")
{
    for (const auto make : all_conversations) {
        const auto steps = make();
        for (std::size_t lost_at = 0; lost_at < steps.size(); ++lost_at) {
            INFO(steps[lost_at].when_lost << " at step " << lost_at);
            session_stage stage;
            stage.offer_link();
            stage.log_in();
            for (std::size_t i = 0; i < lost_at; ++i) play(stage, steps[i]);
            stage.client.send(steps[lost_at].sent);
            REQUIRE(types_from_client(stage, steps[lost_at].received.size()) ==
                    steps[lost_at].received);
            stage.server.hang_up();
            REQUIRE(stage.client.types_of_answer() == "EZ");
            CHECK(stage.client.last_error == steps[lost_at].when_lost);
            stage.client.hang_up();
            REQUIRE(stage.has_ended());
            CHECK(stage.parked_count() == 0);
            CHECK(stage.has_free_turn());
        }
    }
}

TEST_CASE("Whenever a client is lost, nothing of it stays on its link")
{
    for (const auto make : all_conversations) {
        const auto steps = make();
        for (std::size_t lost_at = 0; lost_at < steps.size(); ++lost_at) {
            INFO("step " << lost_at);
            session_stage stage;
            stage.offer_link();
            stage.log_in();
            for (std::size_t i = 0; i < lost_at; ++i) play(stage, steps[i]);
            stage.client.send(steps[lost_at].sent);
            REQUIRE(types_from_client(stage, steps[lost_at].received.size()) ==
                    steps[lost_at].received);
            stage.client.hang_up();
            stage.server.send(steps[lost_at].answer);
            reset_link(stage);
            CHECK(stage.has_free_turn());
        }
    }
}

TEST_CASE("What we tell a client waits for the end of a server's message")
{
    constexpr std::string_view told = "client_min_messages = log\nlog_backend_messages = terse\n";
    session_stage stage{pgtorii::config::load_text("pgpool.conf", std::string{told}).values};
    stage.offer_link();
    stage.log_in();
    stage.client.send(query("SELECT 1"));
    REQUIRE(types_from_client(stage, 1) == "Q");
    const auto answer = one_row(std::string(10'000, 'x'));
    for (const auto part : {answer.bytes().first(5'000), answer.bytes().subspan(5'000)}) {
        message_buffer sent;
        sent.raw(part);
        stage.server.send(sent);
        std::this_thread::sleep_for(std::chrono::milliseconds{20});  // forces a separate read
    }
    auto heard = stage.client.types_of_answer();
    CHECK(std::erase(heard, 'N') > 0);
    CHECK(heard == "TDCZ");
}
