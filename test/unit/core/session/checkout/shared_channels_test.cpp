// LISTEN in transaction pooling: the moves of the channels, and the delivery of notifications.

#include "core/base/clock.hpp"
#include "core/notify/notification_hub.hpp"
#include "test/unit/core/session/session_fixture.hpp"

#include <catch2/catch.hpp>

#include <algorithm>
#include <chrono>
#include <functional>
#include <list>
#include <ranges>
#include <set>
#include <string>
#include <vector>

namespace pgtorii::core::shared_channels_test {
namespace {

using namespace std::literals;
using messages = protocol::message_buffer;

constexpr auto a_write = "DELETE FROM t";
constexpr std::size_t long_payload_bytes = 7'900;
constexpr std::size_t overflow_count = subscription::queue_bytes_max / long_payload_bytes + 500;

/// A socket that never blocks, and that keeps incomplete messages in both directions.
struct endpoint {
    void send(const messages& more) { output += protocol::as_text(more.bytes()); }
    /// Returns true if any bytes were written or read.
    bool exchange()
    {
        if (is_closed) return false;
        const auto sent = ::send(socket.get(), output.data(), output.size(), MSG_NOSIGNAL);
        if (sent > 0) output.erase(0, static_cast<std::size_t>(sent));
        char buffer[65'536];
        const auto got = ::recv(socket.get(), buffer, sizeof buffer, 0);
        if (got > 0) input.append(buffer, static_cast<std::size_t>(got));
        is_closed |= got == 0;
        return sent > 0 || got > 0;
    }
    /// Returns the next message, or an empty string if it is incomplete.
    std::string take(std::size_t type_bytes = 1)
    {
        if (input.size() < type_bytes + 4) return {};
        const auto size =
            type_bytes + protocol::read_uint32(std::as_bytes(std::span{input}).data() + type_bytes);
        if (input.size() < size) return {};
        auto message = input.substr(0, size);
        input.erase(0, size);
        return message;
    }

    runtime::descriptor socket;
    std::string input;
    std::string output;
    bool is_closed = false;
};

struct backend : endpoint {
    bool has_started = false;
    bool is_listener = false;  ///< This is the shared listening connection.
    char status = 'I';
    std::set<std::string> channels;
    messages notifications;  ///< They are sent between transactions.
};

/// A primary that implements LISTEN and NOTIFY. All other statements succeed without an effect.
class notifying_server {
public:
    notifying_server()
    {
        // An address of only the family makes Linux choose an abstract name.
        const sa_family_t family = AF_UNIX;
        REQUIRE(::bind(socket_.get(), reinterpret_cast<const sockaddr*>(&family), sizeof family) ==
                0);
        REQUIRE(::listen(socket_.get(), 16) == 0);
        address.length = address.storage.size();
        REQUIRE(::getsockname(socket_.get(), reinterpret_cast<sockaddr*>(address.storage.data()),
                              &address.length) == 0);
    }

    /// Returns true if anything has happened.
    bool step()
    {
        bool is_active = false;
        if (const int accepted = ::accept4(socket_.get(), nullptr, nullptr, SOCK_NONBLOCK);
            accepted >= 0)
            backends.emplace_back().socket = runtime::descriptor{accepted};
        for (auto& each : backends) {
            if (each.status == 'I') each.send(std::exchange(each.notifications, {}));
            is_active |= each.exchange();
            if (is_stalled && !each.is_listener) continue;
            const auto message = each.take(each.has_started ? 1 : 0);
            if (message.empty()) continue;
            is_active = true;
            if (!each.has_started)
                start(each, message);
            else if (message.front() == 'Q')
                run(each, peer::detail_of(message));
        }
        backends.remove_if([](const backend& each) { return each.is_closed; });
        return is_active;
    }
    /// Sends notifications on the channel "jobs". Their payloads begin with consecutive numbers.
    void notify(std::size_t count = 1, std::size_t padding = 0)
    {
        for (; count > 0; --count)
            broadcast("jobs", std::to_string(++notified_count) + std::string(padding, ' '));
    }
    /// Returns the kinds of connection that listen on "jobs": "shared", "own", both or none.
    std::string listeners() const
    {
        std::string all;
        for (const auto& each : backends) {
            if (each.channels.contains("jobs")) all += each.is_listener ? "shared" : "own";
        }
        return all;
    }
    void close_listener() { backends.remove_if(std::mem_fn(&backend::is_listener)); }

    ha::socket_address address;
    std::list<backend> backends;
    std::size_t notified_count = 0;
    std::uint32_t sender = 7;
    bool is_busy = false;     ///< Another session notifies before and after every query.
    bool is_stalled = false;  ///< Only the listening connection is served.
    bool rejects_listener = false;
    bool converts_encoding = false;
    std::string failing_text;  ///< A query that contains this fails.
    /// Has the channels of the connection that has run the client's last read or write.
    std::set<std::string> channels_at_statement;
    std::function<void()> on_marker = [] {};

private:
    void broadcast(const std::string& channel, std::string_view payload)
    {
        for (auto& each : backends) {
            if (each.channels.contains(channel))
                each.notifications.notification_response(sender, channel, payload);
        }
    }
    void start(backend& self, const std::string& packet) const
    {
        self.has_started = true;
        self.is_listener = packet.contains("pgtorii listener");
        if (self.is_listener && rejects_listener)
            return self.send(messages{}.error_response({.sqlstate = "53300", .message = "full"}));
        const std::byte secret[4]{};
        self.send(messages{}.authentication_ok().backend_key_data(1, secret).ready_for_query('I'));
    }
    void run(backend& self, const std::string& sql)
    {
        if (is_busy && !listeners().empty()) notify();
        messages reply;
        const auto add_row = [&](const std::string& value) {
            reply.data_row(std::span{&value, 1});
        };
        if (!failing_text.empty() && sql.contains(failing_text)) {
            reply.error_response({.sqlstate = "53200", .message = "out of memory"});
        } else if (sql.starts_with("SELECT")) {
            reply.row_description({"column"});
            if (sql.starts_with("SELECT pg_catalog.pg_listening_channels()")) {
                if (!converts_encoding) std::ranges::for_each(self.channels, add_row);
            } else if (sql.contains("pg_listening_channels")) {
                add_row(self.channels.empty() ? "\nu\x01u\n" : "LISTEN\nu\x01u\n");
            } else if (sql == "SELECT 1") {
                channels_at_statement = self.channels;
                add_row("1");
            }
            reply.command_complete("SELECT 1");
        } else {
            for (const auto each : std::views::split(sql, ';')) {
                if (!each.empty()) reply.command_complete(execute(self, std::string_view{each}));
            }
        }
        if (is_busy && !listeners().empty()) notify();
        if (self.status == 'I') reply.raw(std::exchange(self.notifications, {}).bytes());
        self.send(reply.ready_for_query(self.status));
    }
    /// Returns the command tag.
    std::string execute(backend& self, std::string_view statement)
    {
        const std::string command{statement.substr(0, statement.find(' '))};
        std::string name{statement.substr(std::min(command.size() + 1, statement.size()))};
        std::erase_if(name, [](char each) { return each == '"' || each == '\''; });
        if (command == "LISTEN") self.channels.insert(name);
        if (command == "UNLISTEN") self.channels.erase(name);
        if (statement == "UNLISTEN *" || statement == "DISCARD ALL") self.channels.clear();
        if (command == "BEGIN") self.status = 'T';
        if (command == "COMMIT" || command == "ROLLBACK") self.status = 'I';
        if (command == "DELETE") channels_at_statement = self.channels;
        if (command == "NOTIFY") {
            on_marker();
            broadcast(name.substr(0, name.find(',')), name.substr(name.find(',') + 2));
        }
        return command == "DELETE" ? "DELETE 0" : command;
    }

    runtime::descriptor socket_{::socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0)};
};

/// One whole session and the notification hub on the test's thread, with a virtual clock.
class listener_fixture : virtual_clock, worker_fixture {
public:
    listener_fixture()
        : worker_fixture(settings_without_failover_hold(
                             "pool_mode = transaction\npin_unknown_functions = trust\n"),
                         1)
    {
        auto next = *view_;
        next.nodes[0].addresses = {server.address};
        cluster_->publish(std::make_shared<const ha::cluster_view>(std::move(next)));
        cluster_->notifications = &cluster_->host_notifications();

        int ends[2];
        REQUIRE(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, ends) == 0);
        client_.socket = runtime::descriptor{ends[0]};
        ++worker_.session_count;
        worker_.adopt(runtime::descriptor{ends[1]}, "[local]", 0);
        client_.send(messages{}.startup_message("u", "d", {}));
        settle();
        REQUIRE(replies() == "R K Z(I)");
    }
    ~listener_fixture()
    {
        server.is_stalled = false;
        hang_up();
        server.backends.clear();
        settle(1min);
    }

    /// Runs all parties until they wait, after `length` of virtual time.
    void settle(clock::duration length = {})
    {
        advance(length);
        for (int idle_count = 0; idle_count < 5;) {
            loop_.poll_at(clock::now());
            const bool has_read = is_reading && client_.exchange();
            idle_count = server.step() || has_read ? 0 : idle_count + 1;
            for (auto next = client_.take(); !next.empty(); next = client_.take()) receive(next);
        }
    }
    /// Takes the messages other than notifications, in the format of peer::received().
    std::string replies() { return std::exchange(replies_, {}); }
    std::string query(std::string_view sql)
    {
        client_.send(messages{}.query(sql));
        settle();
        return replies();
    }
    /// Runs LISTEN, and leaves time for the channel to be shared.
    void listen(std::string_view expected_listeners = "shared")
    {
        REQUIRE(query("LISTEN jobs") == "C Z(I)");
        settle(1s);
        REQUIRE(server.listeners() == expected_listeners);
    }
    void hang_up()
    {
        client_.socket = {};
        settle();
    }
    bool is_over() const { return worker_.session_count == 0; }
    /// Checks that the client has received every notification once, and in order.
    void check_all_delivered()
    {
        settle();
        CHECK(numbers.size() == server.notified_count);
        CHECK(has_no_gap());
    }
    bool has_no_gap() const
    {
        return std::ranges::equal(numbers, std::views::iota(1UZ, numbers.size() + 1));
    }

    notifying_server server;
    bool is_reading = true;
    std::vector<std::size_t> numbers;  ///< Of the notifications that the client has received.
    std::uint32_t last_sender = 0;
    std::uint32_t client_pid = 0;

private:
    void receive(const std::string& message)
    {
        const auto body = std::string_view{message}.substr(protocol::frame_header::size);
        if (message.front() == 'A') {
            const auto received = notification::read(body).value();
            numbers.push_back(received.channel == "jobs" ? std::stoul(received.payload) : 0);
            last_sender = received.sender;
            return;
        }
        if (message.front() == 'K')
            client_pid = protocol::read_uint32(std::as_bytes(std::span{body}).data());
        replies_ += (replies_.empty() ? "" : " ") + message.substr(0, 1);
        if (const auto detail = peer::detail_of(message); !detail.empty())
            replies_ += "(" + detail + ")";
    }

    endpoint client_;
    std::string replies_;
};

}  // namespace

TEST_CASE_METHOD(listener_fixture, "An idle listener is notified through the shared connection")
{
    listen();
    server.notify();
    check_all_delivered();
    CHECK(last_sender == server.sender);

    server.sender = client_pid;
    server.notify();
    check_all_delivered();
    CHECK(last_sender != client_pid);
    CHECK(replies().empty());
}

TEST_CASE_METHOD(listener_fixture, "A burst of notifications is delivered without a further event")
{
    listen();
    const auto [count, padding] =
        GENERATE(std::pair{5'000UZ, 0UZ}, std::pair{100UZ, long_payload_bytes});
    SECTION("to an idle client")
    {
        server.notify(count, padding);
    }
    SECTION("after a read")
    {
        server.is_stalled = true;
        REQUIRE(query("SELECT 1").empty());
        server.notify(count, padding);
        settle();
        server.is_stalled = false;
    }
    check_all_delivered();
}

TEST_CASE_METHOD(listener_fixture, "A slow listener receives all notifications within the limit")
{
    listen();
    is_reading = false;
    server.notify(300, long_payload_bytes);
    settle();
    is_reading = true;
    check_all_delivered();
    CHECK_FALSE(is_over());
}

TEST_CASE_METHOD(listener_fixture, "A listener with too many unread notifications is disconnected")
{
    listen();
    const auto overflow = [this] {
        for (std::size_t i = 0; i < overflow_count; i += 50) {
            server.notify(50, long_payload_bytes);
            settle();
        }
    };
    SECTION("while it does not read")
    {
        is_reading = false;
        overflow();
    }
    SECTION("after its statement")
    {
        server.is_stalled = true;
        REQUIRE(query("SELECT 1").empty());
        overflow();
        server.is_stalled = false;
        settle();
        CHECK(replies() == "T D(1) C Z(I) E(54000)");
    }
    CHECK(is_over());
}

TEST_CASE_METHOD(listener_fixture, "The loss of the shared connection ends a listener's session")
{
    listen();
    is_reading = false;
    server.notify(100, long_payload_bytes);
    settle();
    server.close_listener();
    settle();
    is_reading = true;
    check_all_delivered();
    CHECK(replies() == "E(57P01)");
    CHECK(is_over());
}

TEST_CASE_METHOD(listener_fixture, "Only plain reads run without a listener's channels")
{
    REQUIRE(query("LISTEN other") == "C Z(I)");
    listen();
    CHECK(query("SELECT 1") == "T D(1) C Z(I)");
    CHECK(server.channels_at_statement.empty());
    CHECK(server.listeners() == "shared");

    CHECK(query(a_write) == "C Z(I)");
    CHECK(server.channels_at_statement == std::set{"jobs"s, "other"s});
    CHECK(server.listeners().contains("own"));
    settle(1s);
    CHECK(server.listeners() == "shared");
}

TEST_CASE_METHOD(listener_fixture, "No notification is lost or repeated while the channels move")
{
    server.is_busy = true;
    listen();
    check_all_delivered();
    for (int round = 0; round < 3; ++round) {
        CHECK(query(a_write) == "C Z(I)");
        check_all_delivered();
        settle(1s);
        CHECK(server.listeners() == "shared");
        check_all_delivered();
    }
}

TEST_CASE_METHOD(listener_fixture, "A listener is notified only after its transaction")
{
    listen();
    REQUIRE(query("BEGIN") == "C Z(T)");
    server.notify(3);
    settle(1s);
    CHECK(query(a_write) == "C Z(T)");
    CHECK(numbers.empty());
    CHECK(query("COMMIT") == "C Z(I)");
    check_all_delivered();
    settle(1s);
    CHECK(server.listeners() == "shared");
}

TEST_CASE_METHOD(listener_fixture, "The shared connection closes with its last listener")
{
    listen();
    SECTION("UNLISTEN")
    {
        CHECK(query("UNLISTEN *") == "C Z(I)");
    }
    SECTION("disconnection")
    {
        hang_up();
    }
    settle(1s);
    CHECK(server.listeners().empty());
    CHECK(std::ranges::none_of(server.backends, &backend::is_listener));
}

TEST_CASE_METHOD(listener_fixture, "A listener is pinned while the shared connection is refused")
{
    server.is_busy = server.rejects_listener = true;
    listen("own");
    server.notify();
    check_all_delivered();

    server.rejects_listener = false;
    settle(1s);
    CHECK(server.listeners() == "own");
    settle(10s);
    CHECK(server.listeners() == "shared");
    check_all_delivered();
}

TEST_CASE_METHOD(listener_fixture, "A listener that needs an encoding conversion is pinned")
{
    server.converts_encoding = true;
    listen("own");
    server.notify();
    check_all_delivered();
}

TEST_CASE_METHOD(listener_fixture, "A listener with over 1,000 channels is pinned")
{
    const int count = GENERATE(1'000, 1'001);
    REQUIRE(query(a_write) == "C Z(I)");
    for (auto& each : server.backends) {
        for (int i = 1; i < count; ++i) each.channels.insert("c" + std::to_string(i));
    }
    listen(count > 1'000 ? "own" : "shared");
}

TEST_CASE_METHOD(listener_fixture, "A listener keeps its channels if sharing them fails midway")
{
    server.is_busy = true;
    server.on_marker = [this] {
        for (auto& each : server.backends) each.is_closed |= each.is_listener;
    };
    listen("own");
    check_all_delivered();
    CHECK(query(a_write) == "C Z(I)");
    CHECK(server.channels_at_statement == std::set{"jobs"s});
}

TEST_CASE_METHOD(listener_fixture, "A listener's channels stay shared if its server refuses them")
{
    listen();
    server.is_busy = true;
    server.failing_text = "NOTIFY";
    CHECK(query(a_write) == "E(53200) Z(I)");
    CHECK(server.listeners() == "shared");
    check_all_delivered();

    server.failing_text.clear();
    CHECK(query(a_write) == "C Z(I)");
    check_all_delivered();
}

TEST_CASE_METHOD(listener_fixture,
                 "A listener is disconnected if taking back its channels has a gap")
{
    listen();
    server.on_marker = [this] {
        for (auto& each : server.backends) each.is_closed |= each.is_listener;
    };
    CHECK(query(a_write) == "E(57P01)");
    CHECK(is_over());
}

}  // namespace pgtorii::core::shared_channels_test
