#include "ha/consensus/consensus_file.hpp"
#include "ha/consensus/watchdog_message.hpp"

#include "test/unit/rounds.hpp"

#include <catch2/catch.hpp>

#include <algorithm>
#include <random>
#include <string>
#include <vector>

using namespace pgtorii;
using namespace pgtorii::ha;
using namespace std::chrono_literals;

namespace {

using bytes = std::vector<std::byte>;

agreed_state populated_agreed_state()
{
    agreed_state state;
    state.id = {.term = 5, .number = 12};
    state.cluster = 77;
    state.memory = {.epoch = 7, .primary = 1, .candidate = 2};
    state.system_identifier = 7123456789012345678;
    state.timeline = 3;
    state.switch_lsn = 0x1'5000'0000;
    state.is_closed = true;
    state.servers = {{.attachment_state = agreed_server::attachment::detached,
                      .why = agreed_server::reason::administrator,
                      .requested_by = 2},
                     {}};
    state.plan = {.what = agreed_plan::kind::failover,
                  .target = 0,
                  .evidence = "members 0, 2 can't reach it",
                  .steps = {{.name = "close", .step_status = agreed_plan::progress::done},
                            {.name = "promote", .result = "exit code 1"}}};
    return state;
}

/// Returns a state of the maximum size.
agreed_state largest_agreed_state()
{
    const std::string longest(1000, 'x');
    auto state = populated_agreed_state();
    state.servers.resize(agreed_state::server_count_max, state.servers.front());
    state.plan.evidence = longest;
    state.plan.steps.resize(agreed_state::step_count_max, {.name = longest, .result = longest});
    return state;
}

std::vector<watchdog_message::body> all_bodies()
{
    const clock::time_point when{12345s};
    server_set some_servers;
    some_servers.set(0).set(63).set(64).set(127);
    std::vector<server_report> reports(3);
    reports[1] = {.node = 1,
                  .found = server_report::reachability::unreachable,
                  .failure_count = 4,
                  .age = 1500ms};
    return {watchdog_message::election_request{
                watchdog_protocol::election_request::kind::vote, when, {1, 2}, 3},
            watchdog_message::answer{watchdog_protocol::election_request::kind::state_query, when,
                                     true, populated_agreed_state()},
            watchdog_message::heartbeat{
                when, {1, 2}, 3s, when, 4, true, some_servers, largest_agreed_state()},
            watchdog_message::heartbeat{.sent_at = when},
            watchdog_message::heartbeat_answer{when, {1, 2}, true, true, when, reports},
            watchdog_message::handover{},
            watchdog_message::proposal_request{9, {.what = proposal::kind::promote, .node = 2}},
            watchdog_message::proposal_answer{9, "node 2 is not there"},
            watchdog_message::shutdown_notice{},
            watchdog_message::order{8, cluster_command::stop_fast},
            watchdog_message::order_answer{8, "logging_collector is disabled"},
            watchdog_message::drained_notice{},
            watchdog_message::status{},
            watchdog_message::status{true, true, some_servers, 7s},
            watchdog_message::succession{some_servers, 3s}};
}

watchdog_message message_with(watchdog_message::body body)
{
    return {.from = 1,
            .to = 2,
            .cluster = 3,
            .members = 4,
            .term = 5,
            .priority = -1,
            .memory = file_condition::lost,
            .is_witness = true,
            .content = std::move(body)};
}

std::string cause_of(const bytes& input)
{
    const auto found = decode_watchdog_message(input);
    return found ? "" : std::string{found.error().cause};
}

}  // namespace

TEST_CASE("Every watchdog message survives encoding and decoding")
{
    for (const auto& body : all_bodies()) {
        const auto sent = message_with(body);
        const auto encoded = encode(sent);
        CHECK(encoded.size() <= watchdog_message::bytes_max);
        const auto decoded = decode_watchdog_message(encoded);
        REQUIRE(decoded.has_value());
        CHECK(encode(*decoded) == encoded);
        CHECK(decoded->content.index() == body.index());
    }
    const auto sent = message_with(all_bodies()[1]);
    CHECK(*decode_watchdog_message(encode(sent)) == sent);
}

TEST_CASE("A malformed watchdog message is rejected with a reason")
{
    for (const auto& body : all_bodies()) {
        const auto intact = encode(message_with(body));
        for (std::size_t size = 0; size < std::min<std::size_t>(intact.size(), 1000); ++size) {
            const bytes part{intact.begin(), intact.begin() + static_cast<std::ptrdiff_t>(size)};
            CHECK_FALSE(cause_of(part).empty());
        }
        auto longer = intact;
        longer.push_back(std::byte{0});
        CHECK(cause_of(longer) == "unexpected data after end of message");
    }
    auto other_version = encode(message_with(watchdog_message::shutdown_notice{}));
    other_version[0] = std::byte{'2'};
    CHECK_THAT(cause_of(other_version),
               Catch::StartsWith("unrecognized message format or version"));
    CHECK(cause_of(bytes(watchdog_message::bytes_max + 1)) == "message is too long");
}

TEST_CASE("The decoder survives corrupted watchdog messages")
{
    std::mt19937 random{1};
    const auto bodies = all_bodies();
    for (int i = 0; i < pgtorii::test::rounds(20'000); ++i) {
        auto input = encode(message_with(bodies[static_cast<std::size_t>(i) % bodies.size()]));
        for (auto count = random() % 4 + 1; count > 0; --count)
            input[random() % input.size()] = static_cast<std::byte>(random());
        const auto found = decode_watchdog_message(input);
        // An accepted message can be encoded again.
        if (found.has_value()) CHECK(encode(*found).size() <= watchdog_message::bytes_max);
    }
}

TEST_CASE("The consensus state file is read back only if it is intact")
{
    persistent_state memory{.memory = file_condition::intact,
                            .self = 1,
                            .members = {{0, "a:9000:9999"}, {1, "b:9000:9999"}},
                            .is_settled = false,
                            .former = {{2, "c:9000:9999"}},
                            .former_majority = 2,
                            .term = 5,
                            .vote = 0,
                            .state = populated_agreed_state()};
    const auto text = text_of(memory);
    SECTION("whole")
    {
        CHECK(read_persistent_state(text) == memory);
    }
    SECTION("cut off or altered at any place")
    {
        for (std::size_t i = 1; i < text.size(); ++i) {
            auto altered = text;
            altered[i] ^= 1;
            CHECK(read_persistent_state(altered).memory == file_condition::lost);
            CHECK(read_persistent_state(text.substr(0, i)).memory == file_condition::lost);
        }
    }
    SECTION("no file")
    {
        CHECK(read_persistent_state("") == persistent_state{});
    }
    SECTION("version 1")
    {
        const basic_record alone{.epoch = 7, .primary = 1, .candidate = 2};
        const auto found = read_persistent_state(text_of(alone));
        CHECK(found.memory == file_condition::fresh);
        CHECK(found.state.memory == alone);
        CHECK(found.state.id == state_id{0, 7});
    }
    SECTION("a later version")
    {
        auto later = text;
        later.replace(later.find('2'), 1, "3");
        CHECK(read_persistent_state(later).memory == file_condition::lost);
    }
}

TEST_CASE("Texts in the agreed state are limited to one line and a maximum length")
{
    auto state = populated_agreed_state();
    state.plan.evidence = "two\nlines\t" + std::string(500, 'x');
    state.plan.steps[0].name = "two words";
    const auto text = text_of(state);
    std::string_view unparsed_text = text;
    const auto read = take_agreed_state(unparsed_text);
    REQUIRE(read.has_value());
    CHECK(unparsed_text.empty());
    CHECK(read->plan.evidence.substr(0, 10) == "two lines ");
    CHECK(read->plan.evidence.size() == agreed_state::text_bytes_max);
    CHECK(read->plan.steps[0].name == "two_words");
}

TEST_CASE("An older watchdog node sees a node that does not serve as ineligible to lead")
{
    const auto serving = message_with(watchdog_message::status{true, true});
    CHECK(without_availability(serving) == serving);
    const auto draining = message_with(watchdog_message::status{
        .can_vote = true, .can_lead = true, .state = availability::draining});
    CHECK(without_availability(draining) == message_with(watchdog_message::status{true, false}));
    auto encoded = encode(draining);
    CHECK(decode_watchdog_message(encoded).value() == draining);
    encoded.back() = std::byte{4};
    CHECK(cause_of(encoded) == "malformed node status");
    encoded.pop_back();
    CHECK(encoded == encode(serving));
}
