#include "ha/peers/peer_network_io.hpp"

#include "ha/peers/log_throttle.hpp"
#include "ha/peers/peer_connection_io.hpp"
#include "ha/peers/peer_send_queue.hpp"
#include "test/unit/core/tls_files.hpp"

#include <catch2/catch.hpp>

#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/write.hpp>

#include <algorithm>
#include <chrono>
#include <deque>
#include <memory>
#include <string>
#include <vector>

using namespace pgtorii;
using namespace pgtorii::ha;

namespace {

using namespace std::chrono_literals;
using boost::asio::ip::tcp;

/// The host of a watchdog node. Its port stays open while the node is restarted.
class watchdog_host {
public:
    watchdog_host(boost::asio::io_context& control, int id)
        : control_(control),
          id_(id),
          port_(control, tcp::endpoint{boost::asio::ip::address_v4::loopback(), 0})
    {
        accept();
    }
    ~watchdog_host() { end(); }
    watchdog_host(const watchdog_host&) = delete;
    watchdog_host& operator=(const watchdog_host&) = delete;

    watchdog_node_address node_address_entry() const
    {
        return {.id = id_, .hosts = {"127.0.0.1"}, .port = port_.local_endpoint().port()};
    }
    void begin(std::vector<watchdog_node_address> members, std::string_view key = "abracadabra",
               runtime::tls_context_ptr tls = nullptr, std::string settings = {})
    {
        network = std::make_unique<peer_network>(
            control_,
            peer_network_config{.self = id_,
                                .members = std::move(members),
                                .key = config::secret{key},
                                .settings = std::move(settings)},
            [this](const watchdog_message& message) { received.push_back(message); });
        network->use_tls(std::move(tls));
        network->listen([this](int, std::string_view payload) { received_text = payload; });
        network->start();
    }
    void end()
    {
        if (!network) return;
        network->stop();
        bool has_ended = false;
        runtime::task_group waiting{control_.get_executor()};
        // NOLINTNEXTLINE: the task group keeps the closure alive
        waiting.spawn([&]() -> runtime::awaitable<> {
            co_await network->join();
            has_ended = true;
        });
        while (!has_ended || waiting.task_count() > 0) control_.run_one();
        network.reset();
    }
    void send(int to, std::uint64_t number) const
    {
        network->send({.from = id_,
                       .to = to,
                       .content = watchdog_message::proposal_answer{
                           .number = number, .refusal = std::string(1000, 'x')}});
    }
    /// Returns whether a message from this node has arrived.
    bool has_message_from(int member) const
    {
        return std::ranges::any_of(received,
                                   [member](const auto& each) { return each.from == member; });
    }

    std::unique_ptr<peer_network> network;
    std::vector<watchdog_message> received;
    std::string received_text;

private:
    void accept()
    {
        port_.async_accept([this](error_code failure, tcp::socket socket) {
            if (failure) return;
            if (network) network->accept_connection(runtime::descriptor{socket.release()});
            accept();
        });
    }

    boost::asio::io_context& control_;
    int id_;
    tcp::acceptor port_;
};

/// Runs the event loop until the condition holds. Returns false after a timeout.
template <class Condition>
bool run_until_true(boost::asio::io_context& control, Condition holds, clock::duration limit = 20s)
{
    const auto until = clock::now() + limit;
    while (!holds() && clock::now() < until) control.run_one_for(10ms);
    return holds();
}

bool is_connected(const watchdog_host& from, int to)
{
    return from.network->connection_error(to).empty();
}

/// Sends until something arrives: a message may get lost.
bool reaches(boost::asio::io_context& control, const watchdog_host& from, watchdog_host& to,
             int from_id, int to_id)
{
    to.received.clear();
    return run_until_true(control, [&] {
        from.send(to_id, 1);
        return to.has_message_from(from_id);
    });
}

}  // namespace

TEST_CASE("A new heartbeat replaces a queued one, and a full queue drops its oldest messages")
{
    peer_send_queue queue;
    watchdog_message beat{.from = 1, .to = 2, .content = watchdog_message::heartbeat{}};
    watchdog_message request{.from = 1, .to = 2, .content = watchdog_message::proposal_request{}};
    beat.term = 1;
    queue.push(beat);
    queue.push(request);
    beat.term = 2;
    queue.push(beat);
    CHECK(*decode_watchdog_message(*queue.pop()) == request);
    CHECK(*decode_watchdog_message(*queue.pop()) == beat);
    CHECK_FALSE(queue.pop().has_value());

    for (std::uint64_t term = 0; term < 100; ++term) {
        request.term = term;
        queue.push(request);
    }
    CHECK(decode_watchdog_message(*queue.pop())->term == 100 - peer_send_queue::count_max);
}

TEST_CASE("A connection error is logged once a minute, and the number of distinct ones is limited")
{
    log_throttle limiter;
    const clock::time_point start{1h};
    CHECK(limiter.should_log("wrong key", start));
    CHECK_FALSE(limiter.should_log("wrong key", start + 59s));
    CHECK(limiter.should_log("wrong id", start + 59s));
    CHECK(limiter.should_log("wrong key", start + 60s));
    std::size_t count = 0;
    for (int i = 0; i < 1000; ++i)
        count += limiter.should_log(std::to_string(i), start + 61s) ? 1 : 0;
    CHECK(count == log_throttle::count_max - 2);
}

TEST_CASE("Two watchdog nodes exchange messages, including the last one before a shutdown")
{
    boost::asio::io_context control{1};
    watchdog_host one{control, 1};
    watchdog_host two{control, 2};
    const std::vector all{one.node_address_entry(), two.node_address_entry()};
    one.begin(all);
    CHECK(one.network->connection_error(2) == "not connected yet");
    CHECK(one.network->connection_error(3) == "it is not configured");
    two.begin(all);
    REQUIRE(run_until_true(control, [&] { return is_connected(one, 2) && is_connected(two, 1); }));
    one.send(2, 7);
    two.send(1, 8);
    REQUIRE(
        run_until_true(control, [&] { return !one.received.empty() && !two.received.empty(); }));
    CHECK(std::get<watchdog_message::proposal_answer>(one.received[0].content).number == 8);
    CHECK(std::get<watchdog_message::proposal_answer>(two.received[0].content).number == 7);

    two.received.clear();
    one.network->send({.from = 1, .to = 2, .content = watchdog_message::shutdown_notice{}});
    one.end();
    REQUIRE(run_until_true(control, [&] { return !two.received.empty(); }));
    CHECK(std::holds_alternative<watchdog_message::shutdown_notice>(two.received[0].content));
    REQUIRE(run_until_true(control, [&] { return !is_connected(two, 1); }));
}

TEST_CASE("Three watchdog nodes reconnect after restarts, and reject a node with another key")
{
    boost::asio::io_context control{1};
    watchdog_host one{control, 1};
    watchdog_host two{control, 2};
    watchdog_host three{control, 3};
    const std::vector all{one.node_address_entry(), two.node_address_entry(),
                          three.node_address_entry()};
    one.begin(all);
    two.begin(all);
    three.begin(all, "sesame");
    REQUIRE(reaches(control, one, two, 1, 2));
    const auto is_reported = [&] {
        return one.network->connection_error(3) == "wd_authkey does not match" &&
               three.network->connection_error(2) == "wd_authkey does not match";
    };
    REQUIRE(run_until_true(control, is_reported));
    CHECK(three.received.empty());

    three.end();
    three.begin(all);
    REQUIRE(reaches(control, three, one, 3, 1));
    REQUIRE(reaches(control, two, three, 2, 3));

    one.end();
    REQUIRE(
        run_until_true(control, [&] { return !is_connected(two, 1) && !is_connected(three, 1); }));
    one.begin(all);
    REQUIRE(reaches(control, two, one, 2, 1));
    REQUIRE(reaches(control, one, three, 1, 3));
}

TEST_CASE("Watchdog nodes connect over TLS only with valid certificates")
{
    pgtorii::test::tls_files files;
    pgtorii::test::tls_files foreign;
    for (auto* const each : {&files, &foreign}) each->issue("good", "/CN=any", "IP:127.0.0.1");
    files.issue("other", "/CN=127.0.0.1", "IP:10.0.0.1");
    const auto tls_of = [](const pgtorii::test::tls_files& from, const std::string& name) {
        config::settings values;
        values.config_directory = from.directory();
        values.use_watchdog = values.wd_ssl = true;
        values.ssl_cert = name + ".crt";
        values.ssl_key = name + ".key";
        values.ssl_ca_cert = "root.crt";
        return runtime::make_tls_contexts(values).members;
    };
    boost::asio::io_context control{1};
    watchdog_host one{control, 1};
    watchdog_host two{control, 2};
    const std::vector all{one.node_address_entry(), two.node_address_entry()};
    one.begin(all, "", tls_of(files, "good"));
    const auto find_causes = [&](std::string_view first_cause, std::string_view second_cause) {
        const auto is_found = [&] {
            return one.network->connection_error(2).starts_with(first_cause) &&
                   two.network->connection_error(1).starts_with(second_cause);
        };
        const bool is_reported = run_until_true(control, is_found);
        INFO(one.network->connection_error(2));
        INFO(two.network->connection_error(1));
        CHECK(is_reported);
        CHECK(one.received.empty());
        CHECK(two.received.empty());
    };
    SECTION("valid certificates")
    {
        two.begin(all, "", tls_of(files, "good"));
        REQUIRE(reaches(control, one, two, 1, 2));
        REQUIRE(reaches(control, two, one, 2, 1));
        constexpr std::uint64_t count = 3000;  // more than a socket takes at a time
        for (std::uint64_t number = 1; number <= count; ++number) one.send(2, number);
        CHECK(run_until_true(control, [&] {
            const auto& last =
                std::get<watchdog_message::proposal_answer>(two.received.back().content);
            return last.number == count;
        }));
    }
    SECTION("a certificate from another authority")
    {
        two.begin(all, "", tls_of(foreign, "good"));
        find_causes("could not verify certificate of the remote node: ",
                    "could not verify certificate of the remote node: ");
    }
    SECTION("a certificate for another host")
    {
        two.begin(all, "", tls_of(files, "other"));
        find_causes(
            "certificate of the remote node does not match host name \"127.0.0.1\"",
            "remote node reports that this node's certificate does not match its host name");
    }
    SECTION("no TLS on one node")
    {
        two.begin(all, "");
        find_causes("wd_ssl differs: remote node has off, this node has on",
                    "wd_ssl differs: remote node has on, this node has off");
    }
    SECTION("a valid certificate, but another wd_authkey")
    {
        two.begin(all, "sesame", tls_of(files, "good"));
        find_causes("wd_authkey does not match", "wd_authkey does not match");
    }
}

TEST_CASE("Watchdog nodes with incompatible settings report the difference, and stay disconnected")
{
    boost::asio::io_context control{1};
    watchdog_host one{control, 1};
    watchdog_host two{control, 2};
    const std::vector all{one.node_address_entry(), two.node_address_entry()};
    one.begin(all, "", nullptr, "!the time=5 s\n");
    two.begin(all, "", nullptr, "!the time=9 s\n");
    const auto is_reported = [&] {
        return one.network->connection_error(2) ==
                   "the time differs: remote node has 9 s, this node has 5 s" &&
               two.network->connection_error(1) ==
                   "the time differs: remote node has 5 s, this node has 9 s";
    };
    CHECK(run_until_true(control, is_reported));
    two.network->set_settings("!the time=5 s\n");
    REQUIRE(reaches(control, one, two, 1, 2));
    REQUIRE(run_until_true(control, [&] {
        two.network->send_text(1, "hello");
        return one.received_text == "hello";
    }));
}

TEST_CASE("Two watchdog nodes communicate even if only one can connect to the other")
{
    boost::asio::io_context control{1};
    watchdog_host one{control, 1};
    watchdog_host two{control, 2};
    one.begin({one.node_address_entry(), two.node_address_entry()});
    two.begin({{.id = 1, .hosts = {}, .port = 0}, two.node_address_entry()});
    REQUIRE(reaches(control, one, two, 1, 2));
    REQUIRE(reaches(control, two, one, 2, 1));
}

TEST_CASE("A watchdog node is reached at its second address if the first refuses connections")
{
    boost::asio::io_context control{1};
    watchdog_host one{control, 1};
    watchdog_host two{control, 2};
    auto dual_address_node = two.node_address_entry();
    dual_address_node.hosts = {"127.0.0.2", "127.0.0.1"};
    // The address is bound so that no other program can use it, but nothing listens there.
    const boost::asio::ip::address_v4 closed{{127, 0, 0, 2}};
    const tcp::socket taken{control, tcp::endpoint{closed, dual_address_node.port}};
    one.begin({one.node_address_entry(), dual_address_node});
    REQUIRE(run_until_true(control, [&] {
        return one.network->connection_error(2).starts_with(
            "Connection refused; ");  // one per address
    }));
    two.begin({{.id = 1, .hosts = {}, .port = 0}, two.node_address_entry()});
    REQUIRE(reaches(control, one, two, 1, 2));
}

TEST_CASE("A watchdog node cannot impersonate another")
{
    boost::asio::io_context control{1};
    watchdog_host one{control, 1};
    one.begin({one.node_address_entry(),
               {.id = 2, .hosts = {}, .port = 0},
               {.id = 3, .hosts = {}, .port = 0}});
    const auto key = derive_watchdog_key(config::secret{"abracadabra"});
    const auto two = std::make_shared<peer_connection>(
        peer_connection::socket{control.get_executor()}, peer_handshake::of_caller(key, 2, 1, {}));
    runtime::task_group tasks{control.get_executor()};
    bool has_authenticated = false;
    // NOLINTNEXTLINE: the task group keeps the closure alive
    tasks.spawn([&]() -> runtime::awaitable<> {
        const auto where = literal_address("127.0.0.1", one.node_address_entry().port);
        const bool has_connected = co_await two->connect(*where);
        if (has_connected) has_authenticated = co_await two->shake_hands();
        if (has_authenticated) two->send_text("s");  // the settings message
    });
    REQUIRE(run_until_true(control, [&] { return has_authenticated && is_connected(one, 2); }));
    two->send({.from = 3, .to = 1, .content = watchdog_message::shutdown_notice{}});
    two->send({.from = 2, .to = 3, .content = watchdog_message::shutdown_notice{}});
    two->send({.from = 2, .to = 1, .content = watchdog_message::shutdown_notice{}});
    REQUIRE(run_until_true(control, [&] { return !one.received.empty(); }));
    CHECK(one.received.size() == 1);
    CHECK(one.received[0].from == 2);
    CHECK(one.network->connection_error(3) == "not connected yet");
    two->end("it was a test");
}

TEST_CASE("Unauthenticated connections block no watchdog node, and are closed")
{
    boost::asio::io_context control{1};
    watchdog_host one{control, 1};
    watchdog_host two{control, 2};
    const std::vector all{one.node_address_entry(), two.node_address_entry()};
    one.begin(all);
    const tcp::endpoint port{boost::asio::ip::address_v4::loopback(),
                             one.node_address_entry().port};
    std::deque<tcp::socket> unauthenticated;
    const auto add = [&](std::string_view payload) {
        unauthenticated.emplace_back(control).connect(port);
        boost::asio::write(unauthenticated.back(), boost::asio::buffer(payload));
        control.poll();
    };
    add("GET / HTTP/1.1\r\n\r\n");
    for (int count = 0; count < 100; ++count) add("pgtM");
    two.begin(all);
    REQUIRE(reaches(control, two, one, 2, 1));
    // The last connections time out after three seconds.
    const auto are_gone = [&] {
        return std::ranges::all_of(unauthenticated, [](tcp::socket& each) {
            std::byte unread;
            return runtime::receive_some(each.native_handle(), {&unread, 1}).has_error();
        });
    };
    CHECK(run_until_true(control, are_gone, peer_connection::handshake_timeout + 5s));
    CHECK(is_connected(one, 2));
}

TEST_CASE("A hung watchdog node blocks no sender, loses its oldest messages, and is detected")
{
    boost::asio::io_context control{1};
    boost::asio::io_context other_control{1};
    watchdog_host one{control, 1};
    watchdog_host two{other_control, 2};
    const std::vector all{one.node_address_entry(), two.node_address_entry()};
    one.begin(all);
    two.begin(all);
    REQUIRE(run_until_true(control, [&] {
        other_control.poll();
        return is_connected(one, 2) && is_connected(two, 1);
    }));
    constexpr std::uint64_t count = 20'000;
    for (std::uint64_t number = 1; number <= count; ++number) one.send(2, number);
    const auto newest = [&]() -> std::uint64_t {
        if (two.received.empty()) return 0;
        return std::get<watchdog_message::proposal_answer>(two.received.back().content).number;
    };
    REQUIRE(run_until_true(control, [&] {
        other_control.poll();
        return newest() == count;
    }));
    CHECK(two.received.size() < count);

    REQUIRE(run_until_true(control, [&] { return !is_connected(one, 2); }));
    CHECK(run_until_true(control, [&] {
        other_control.poll();
        return is_connected(one, 2) && is_connected(two, 1);
    }));
}
