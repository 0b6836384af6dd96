#include "core/settings/login_attempts.hpp"

#include "protocol/startup.hpp"

#include <catch2/catch.hpp>
#include <fmt/format.h>

#include <initializer_list>
#include <string>

namespace {

using namespace pgtorii;
using core::login_attempts;

/// Supplies a DataRow to the query that pgtorii runs after it has logged in to a server.
void feed_login_row(core::login_query& query, std::initializer_list<std::string_view> fields)
{
    std::string body{'\0', '\3'};
    for (const auto each : fields)
        body.append(3, '\0').append(1, static_cast<char>(each.size())).append(each);
    REQUIRE(query.take_row(std::as_bytes(std::span{body})));
}

login_attempts::verdict log_in_with(login_attempts& attempts, std::string_view version,
                                    std::string_view setting)
{
    auto& query = attempts.begin_query(false);
    feed_login_row(query, {"version", version, "01"});
    feed_login_row(query, {"results", "read committed", ""});
    if (query.lists_values()) {
        std::string digits;
        for (const char each : setting) digits += fmt::format("{:02x}", each);
        feed_login_row(query, {"default", digits, ""});
        feed_login_row(query, {"role", "10", ""});
    }
    query.finish();
    return attempts.on_ready({}, {});
}

}  // namespace

TEST_CASE("A login is repeated until it has the wanted defaults for certain")
{
    using enum login_attempts::verdict;
    core::login_history history;
    const auto packet = protocol::startup_packet("u", "d", {{"options", "-c jit=off"}});
    login_attempts first{{history, 0, packet, nullptr}, {}};
    REQUIRE(log_in_with(first, "1", "app.x=a b") == again);
    REQUIRE(log_in_with(first, "1", "app.x=a b") == accepted);

    login_attempts old{{history, 0, packet, first.found()}, {}};
    REQUIRE(log_in_with(old, "2", "app.x=c") == again);
    SECTION("later connections need one attempt")
    {
        REQUIRE(log_in_with(old, "2", "app.x=c") == again);
        login_attempts next{{history, 0, packet, first.found()}, {}};
        CHECK(protocol::startup_value(next.packet(), "options") == "-c app.x=a\\ b -c jit=off");
        CHECK(log_in_with(next, "2", "app.x=c") == accepted);
    }
    SECTION("a change back may have come after the login")
    {
        REQUIRE(log_in_with(old, "3", "app.x=a b") == again);
        CHECK(log_in_with(old, "3", "app.x=a b") == accepted);
    }
    SECTION("a refused default takes its new value if the message names it")
    {
        login_attempts open{{.history = history,
                             .node = 0,
                             .packet = packet,
                             .wanted = first.found(),
                             .accepts_new_values = true},
                            {}};
        while (!open.is_restoring()) REQUIRE(log_in_with(open, "2", "app.x=c") == again);
        const bool is_named = GENERATE(true, false);
        open.on_refused(is_named ? "keine Berechtigung für Parameter »App.X«" : "app.xy", {});
        CHECK(log_in_with(open, "2", "app.x=c") == (is_named ? accepted : impossible));
        CHECK(open.wanted()->values.at("app.x") == (is_named ? "c" : "a b"));
    }
    SECTION("a refusal is final only while the version stays")
    {
        REQUIRE(log_in_with(old, "2", "app.x=c") == again);
        old.on_refused("permission denied", {});
        CHECK(old.packet() == packet);
        const bool stays = GENERATE(true, false);
        CHECK(log_in_with(old, stays ? "2" : "3", "app.x=c") == (stays ? impossible : again));
    }
}

TEST_CASE("An added default is overridden with the configuration of its own server")
{
    const auto packet = protocol::startup_packet("u", "d", {});
    core::login_defaults primary;
    primary.configured = {{"work_mem", "1000"}, {"jit", "off"}};
    core::login_defaults standby_before;
    standby_before.configured = {{"work_mem", "2000"}};
    core::login_defaults standby;
    standby.values = {{"work_mem", "9MB"}, {"jit", "off"}};
    standby.built_in = {{"work_mem", "4096"}, {"jit", "on"}};
    standby.inherit(standby_before);
    const auto made = core::restore_defaults(packet, primary, standby, false);
    CHECK(protocol::startup_value(made.packet, "options") == "-c jit=on -c work_mem=2000 ");
}
