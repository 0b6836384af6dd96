#include "core/notify/channel_table.hpp"

#include "core/notify/channel_transfer.hpp"

#include <catch2/catch.hpp>

namespace pgtorii::core {

namespace {

subscription_ptr subscribe_to(channel_table& table, std::vector<std::string> channels)
{
    auto made = std::make_shared<subscription>(nullptr, std::move(channels), [] {});
    table.add(made);
    return made;
}

std::string joined_payloads(const std::vector<notification_ptr>& batch)
{
    std::string text;
    for (const auto& each : batch) text += each->payload;
    return text;
}

std::string notification_body(const std::string& channel, const std::string& payload)
{
    return std::string(4, '\0') + channel + '\0' + payload + '\0';
}

}  // namespace

TEST_CASE("A channel is on the server while it has a subscription")
{
    channel_table table;
    const auto first = subscribe_to(table, {"a", "b\"c"});
    CHECK(table.begin_update() == "LISTEN \"a\";LISTEN \"b\"\"c\";");
    const auto second = subscribe_to(table, {"a"});
    table.end_update();
    CHECK(first->state() == subscription::status::active);
    CHECK(second->state() == subscription::status::pending);
    table.remove(*first);
    CHECK(table.begin_update() == "UNLISTEN \"b\"\"c\";");
    table.end_update();
    CHECK(second->state() == subscription::status::active);
    table.forget_connection();
    CHECK(table.begin_update() == "LISTEN \"a\";");
}

TEST_CASE("A subscription queues the notifications of its channels")
{
    channel_table table;
    const auto own = subscribe_to(table, {"a"});
    (void)table.begin_update();
    table.end_update();
    table.dispatch({1, "a", "1"});
    table.dispatch({1, "b", "x"});
    SECTION("only the first copy of the expected marker counts")
    {
        const auto stale = own->expect_marker();
        const auto marker = own->expect_marker();
        table.dispatch({1, marker_channel(), stale});
        CHECK(!own->take_to_marker());
        for (const auto* payload : {"2", "3"}) {
            table.dispatch({1, "a", payload});
            table.dispatch({1, marker_channel(), marker});
        }
        CHECK(joined_payloads(own->take_to_marker().value()) == "12");
        CHECK(joined_payloads(own->take(1000)) == "3");
    }
    SECTION("a loss keeps what was received")
    {
        table.lose_all();
        CHECK(own->state() == subscription::status::lost);
        CHECK(joined_payloads(own->take(1000)) == "1");
    }
    SECTION("an overflow discards all")
    {
        table.dispatch({1, "a", std::string(subscription::queue_bytes_max, 'x')});
        table.dispatch({1, "a", "2"});
        CHECK(own->state() == subscription::status::overflowed);
        CHECK(own->take(1000).empty());
    }
}

TEST_CASE("A transfer splits notifications at its own marker, and hides all markers")
{
    channel_transfer transfer{"mine"};
    transfer.add(notification_body(marker_channel(), "other"));
    transfer.add(notification_body("a", "mine"));
    CHECK(!transfer.has_marker());
    transfer.add(notification_body(marker_channel(), "mine"));
    transfer.add(notification_body("a", "2"));
    CHECK(joined_payloads(transfer.before_marker()) == "mine");
    CHECK(joined_payloads(transfer.after_marker()) == "2");
    CHECK(!transfer.has_gap());
    transfer.add("cut");
    CHECK(transfer.has_gap());
}

TEST_CASE("A notification is malformed if it is cut or extended")
{
    const auto body = notification_body("a", "text");
    CHECK(notification::read(body).value().payload == "text");
    CHECK(!notification::read(body + '\0'));
    for (std::size_t size = 0; size < body.size(); ++size)
        CHECK(!notification::read(body.substr(0, size)));
}

}  // namespace pgtorii::core
