// Whole conversations between a client, its session and a server. The test plays both the client
// and the server. Each conversation is played to its end, and then again with either side lost at
// each step.

#include "test/unit/core/session/session_fixture.hpp"

#include <catch2/catch.hpp>

#include <chrono>
#include <cstddef>
#include <span>
#include <string>
#include <thread>
#include <vector>

using pgtorii::core::session_fixture;
using pgtorii::protocol::message_buffer;

namespace {

/// One request of a client, and its expected outcome.
struct exchange {
    message_buffer sent;
    std::string received;  ///< The message types that the server receives.
    message_buffer answer;
    std::string client_types;  ///< The message types that the client receives.
    /// The SQLSTATE that the client gets if the server is lost before it answers.
    std::string loss_sqlstate;
};
using conversation = std::vector<exchange>;

message_buffer query(std::string_view sql)
{
    message_buffer out;
    out.query(sql);
    return out;
}

message_buffer command_tag_reply(std::string_view tag, char status)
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

conversation write_conversation()
{
    conversation all;
    all.push_back({query("INSERT INTO t VALUES (1)"), "Q", command_tag_reply("INSERT 0 1", 'I'),
                   "CZ", "08007"});
    return all;
}

conversation transaction_conversation()
{
    conversation all;
    all.push_back({query("BEGIN"), "Q", command_tag_reply("BEGIN", 'T'), "CZ", "40001"});
    all.push_back({query("INSERT INTO t VALUES (1)"), "Q", command_tag_reply("INSERT 0 1", 'T'),
                   "CZ", "40001"});
    all.push_back({query("COMMIT"), "Q", command_tag_reply("COMMIT", 'I'), "CZ", "08007"});
    return all;
}

conversation prepared_write_conversation()
{
    message_buffer sent;
    sent.parse("", "INSERT INTO t VALUES (1)").bind("", "").execute("").sync();
    message_buffer answer;
    answer.parse_complete().bind_complete().command_complete("INSERT 0 1").ready_for_query('I');
    conversation all;
    all.push_back({sent, "PBES", answer, "12CZ", "08007"});
    return all;
}

conversation read_conversation()
{
    conversation all;
    // If the cluster had another server, the read would be retried there.
    all.push_back({query("SELECT 1"), "Q", one_row("1"), "TDCZ", "08006"});
    all.push_back({query("SELECT 1"), "Q", one_row("1"), "TDCZ", "08006"});
    return all;
}

std::string types_from_client(session_fixture& fixture, std::size_t count)
{
    std::string types;
    while (types.size() < count) {
        const auto message = fixture.server.receive();
        if (message.empty()) return types + '.';
        types += message.front();
    }
    return types;
}

void play(session_fixture& fixture, const exchange& each)
{
    fixture.client.send(each.sent);
    REQUIRE(types_from_client(fixture, each.received.size()) == each.received);
    fixture.server.send(each.answer);
    REQUIRE(fixture.client.types_of_answer() == each.client_types);
}

/// Answers the session's internal queries after the client has disconnected, until the session
/// ends.
void answer_reset_queries(session_fixture& fixture)
{
    while (!fixture.is_over()) {
        const auto message = fixture.server.receive(std::chrono::milliseconds{10});
        if (!message.empty() && message.front() == 'Q') fixture.server.send(one_row({}));
    }
}

const std::vector<conversation (*)()> all_conversations{
    write_conversation, transaction_conversation, prepared_write_conversation, read_conversation};

}  // namespace

TEST_CASE("A finished session returns its server connection and its pool slot")
{
    for (const auto make : all_conversations) {
        session_fixture fixture;
        fixture.add_idle_connection();
        fixture.log_in();
        for (const auto& each : make()) play(fixture, each);
        fixture.client.hang_up();
        answer_reset_queries(fixture);
        CHECK(fixture.parked_count() == 1);
        CHECK(fixture.has_free_turn());
    }
}

TEST_CASE("A client gets the right SQLSTATE at whichever step its server is lost")
{
    for (const auto make : all_conversations) {
        const auto steps = make();
        for (std::size_t lost_at = 0; lost_at < steps.size(); ++lost_at) {
            INFO(steps[lost_at].loss_sqlstate << " at step " << lost_at);
            session_fixture fixture;
            fixture.add_idle_connection();
            fixture.log_in();
            for (std::size_t i = 0; i < lost_at; ++i) play(fixture, steps[i]);
            fixture.client.send(steps[lost_at].sent);
            REQUIRE(types_from_client(fixture, steps[lost_at].received.size()) ==
                    steps[lost_at].received);
            fixture.server.hang_up();
            REQUIRE(fixture.client.types_of_answer() == "EZ");
            CHECK(fixture.client.last_error == steps[lost_at].loss_sqlstate);
            fixture.client.hang_up();
            REQUIRE(fixture.has_ended());
            CHECK(fixture.parked_count() == 0);
            CHECK(fixture.has_free_turn());
        }
    }
}

TEST_CASE("A session frees its pool slot at whichever step its client is lost")
{
    for (const auto make : all_conversations) {
        const auto steps = make();
        for (std::size_t lost_at = 0; lost_at < steps.size(); ++lost_at) {
            INFO("step " << lost_at);
            session_fixture fixture;
            fixture.add_idle_connection();
            fixture.log_in();
            for (std::size_t i = 0; i < lost_at; ++i) play(fixture, steps[i]);
            fixture.client.send(steps[lost_at].sent);
            REQUIRE(types_from_client(fixture, steps[lost_at].received.size()) ==
                    steps[lost_at].received);
            fixture.client.hang_up();
            fixture.server.send(steps[lost_at].answer);
            answer_reset_queries(fixture);
            CHECK(fixture.has_free_turn());
        }
    }
}

TEST_CASE("A notice from pgtorii is not inserted into the middle of a server's message")
{
    constexpr std::string_view parameters =
        "client_min_messages = log\nlog_backend_messages = terse\n";
    session_fixture fixture{
        pgtorii::config::load_text("pgpool.conf", std::string{parameters}).values};
    fixture.add_idle_connection();
    fixture.log_in();
    fixture.client.send(query("SELECT 1"));
    REQUIRE(types_from_client(fixture, 1) == "Q");
    const auto answer = one_row(std::string(10'000, 'x'));
    for (const auto part : {answer.bytes().first(5'000), answer.bytes().subspan(5'000)}) {
        message_buffer sent;
        sent.raw(part);
        fixture.server.send(sent);
        std::this_thread::sleep_for(std::chrono::milliseconds{20});  // forces a separate read
    }
    auto client_types = fixture.client.types_of_answer();
    CHECK(std::erase(client_types, 'N') > 0);
    CHECK(client_types == "TDCZ");
}
