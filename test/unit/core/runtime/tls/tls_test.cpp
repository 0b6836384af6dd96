#include "core/runtime/loop/event_set.hpp"
#include "core/runtime/loop/watched_descriptor.hpp"
#include "core/runtime/loop/worker.hpp"
#include "core/runtime/net/transport.hpp"
#include "core/runtime/tls/tls_context.hpp"
#include "core/runtime/tls/tls_error.hpp"
#include "core/runtime/tls/tls_stream.hpp"
#include "test/unit/core/tls_files.hpp"

#include "test/unit/rounds.hpp"
#include <boost/asio/error.hpp>

#include <catch2/catch.hpp>

#include <algorithm>
#include <array>
#include <cstring>
#include <deque>
#include <functional>
#include <random>
#include <string>
#include <sys/socket.h>

namespace {

using namespace pgtorii::runtime;
using pgtorii::error_code;
using pgtorii::test::tls_files;
namespace config = pgtorii::config;

config::settings settings_of(const tls_files& files)
{
    config::settings values;
    values.config_directory = files.directory();
    values.ssl = true;
    values.ssl_cert = "server.crt";
    values.ssl_key = "server.key";
    values.ssl_ca_cert = "root.crt";
    values.backend_ssl_mode = config::server_tls::verify_full;
    values.backend_ssl_cert = "client.crt";
    values.backend_ssl_key = "client.key";
    return values;
}

tls_files& shared_files()
{
    static tls_files files;
    static const bool is_filled = [] {
        files.issue("server", "/CN=db", "DNS:db.example,IP:10.0.0.1");
        files.issue("client", "/O=Example, Inc./CN=alice");
        return true;
    }();
    REQUIRE(is_filled);
    return files;
}

/// One end of a connection.
struct end {
    explicit end(worker& source) : events(ready), at(source) {}

    ready_list ready;
    event_set events;
    worker& at;
    transport stream;
    bool is_done = false;
    error_code failure;

    void shake()
    {
        if (is_done || failure) return;
        const auto reached = stream.shake_hands();
        if (reached.has_error()) failure = reached.error();
        is_done = reached && *reached == handshake::done;
    }
    std::string read()
    {
        std::string all;
        std::array<std::byte, 3000> room;
        while (stream.is_readable() && !failure) {
            const auto got = stream.read(room);
            if (got.has_error()) {
                failure = got.error();
            } else {
                all.append(reinterpret_cast<const char*>(room.data()), *got);
            }
        }
        return all;
    }
};

/// A client and a server with a network between them that hands on `step` bytes at a time.
struct connection {
    worker source{0};
    end server{source};
    end client{source};
    std::array<descriptor, 2> middle;  // behind the server, behind the client
    std::size_t step;
    std::function<void(std::span<std::byte>, bool to_server)> alter;

    explicit connection(std::size_t bytes, const tls_contexts& contexts,
                        const std::string& host = "db.example")
        : step(bytes)
    {
        for (auto* const each : {&server, &client}) {
            int ends[2];
            REQUIRE(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, ends) ==
                    0);
            REQUIRE_FALSE(each->stream.open(source, descriptor{ends[0]}, each->events, 1, 2));
            middle[each == &client] = descriptor{ends[1]};
        }
        REQUIRE_FALSE(server.stream.accept_tls(*contexts.clients, {}));
        REQUIRE_FALSE(client.stream.connect_tls(*contexts.servers, host));
    }

    /// False: nothing was under way.
    bool carry()
    {
        bool has_moved = false;
        for (const bool to_server : {true, false}) {
            std::array<std::byte, 100'000> room;
            const auto got = receive_some(middle[to_server].get(),
                                          std::span{room}.first(std::min(step, room.size())));
            if (!got || *got == 0) continue;
            has_moved = true;
            const auto bytes = std::span{room}.first(*got);
            if (alter) alter(bytes, to_server);
            const auto sent = send_some(middle[!to_server].get(), bytes);
            REQUIRE((!sent || *sent == bytes.size()));
        }
        source.poll();
        return has_moved;
    }
    void shake_hands()
    {
        do {
            client.shake();
            server.shake();
        } while (carry());
        client.shake();
        server.shake();
    }
    void establish()
    {
        shake_hands();
        REQUIRE(client.is_done);
        REQUIRE(server.is_done);
    }
};

std::span<const std::byte> bytes_of(std::string_view text)
{
    return std::as_bytes(std::span{text});
}

}  // namespace

TEST_CASE("A TLS connection carries what is written, wherever its bytes are cut")
{
    const auto contexts = make_tls_contexts(settings_of(shared_files()));
    const std::size_t step = GENERATE(1, 2, 7, 100, 100'000);
    connection both{step, contexts};
    both.establish();
    for (const std::string_view text : {"a", "select 1", "bye"}) {
        CHECK(*both.client.stream.write(bytes_of(text)) == text.size());
        CHECK(*both.server.stream.write(bytes_of("re: ")) == 4);
        std::string asked;
        std::string told;
        while (both.carry()) {
            asked += both.server.read();
            told += both.client.read();
        }
        CHECK(asked == text);
        CHECK(told == "re: ");
        CHECK_FALSE(both.server.stream.is_readable());
    }
}

TEST_CASE("Both ends know each other's certificate, and one channel binding")
{
    const auto contexts = make_tls_contexts(settings_of(shared_files()));
    connection both{100'000, contexts, GENERATE("db.example", "10.0.0.1")};
    both.establish();
    const auto& seen = *both.server.stream.tls();
    const auto certificate = seen.client_certificate();
    REQUIRE(certificate);
    CHECK(certificate->common_name == "alice");
    CHECK(certificate->distinguished_name == "CN=alice,O=Example\\, Inc.");
    CHECK(seen.version() == "TLSv1.3");
    CHECK(seen.has_protocol_name());
    CHECK(seen.server_end_point().size() == 32);
    CHECK(seen.server_end_point() == both.client.stream.tls()->server_end_point());
    CHECK_FALSE(both.client.stream.tls()->client_certificate());
}

TEST_CASE("A client without a certificate is let in, and has none")
{
    auto values = settings_of(shared_files());
    values.backend_ssl_cert.clear();
    connection both{100'000, make_tls_contexts(values)};
    both.establish();
    CHECK_FALSE(both.server.stream.tls()->client_certificate());
}

TEST_CASE("A server with another name is left")
{
    const auto contexts = make_tls_contexts(settings_of(shared_files()));
    connection both{100'000, contexts, GENERATE("db", "sub.db.example", "10.0.0.2")};
    both.shake_hands();
    CHECK(both.client.failure.message().find("certificate verify failed: ") != std::string::npos);
    CHECK_FALSE(both.client.is_done);
    CHECK_FALSE(both.server.is_done);
}

TEST_CASE("Much goes both ways at once through full sockets, in its order")
{
    const auto contexts = make_tls_contexts(settings_of(shared_files()));
    connection both{60'000, contexts};
    both.establish();
    std::minstd_rand random{7};
    std::string sent(6'000'000, '\0');
    for (auto& each : sent) each = static_cast<char>(random());
    std::array<std::string, 2> got;
    std::array<std::size_t, 2> at{};
    bool has_stopped = false;
    while (got[0].size() < sent.size() || got[1].size() < sent.size()) {
        for (const bool is_client : {false, true}) {
            auto& from = is_client ? both.client : both.server;
            // What was not taken is offered again, sometimes with more behind it.
            const auto end = std::min(sent.size(), at[is_client] + 100'000 + random() % 50'000);
            const auto rest = bytes_of(sent).first(end).subspan(at[is_client]);
            if (!rest.empty() && from.stream.is_writable()) {
                const auto count = from.stream.write(rest);
                REQUIRE(count);
                at[is_client] += *count;
                has_stopped |= *count < rest.size();
            }
            got[is_client] += from.read();
            REQUIRE_FALSE(from.failure);
        }
        both.carry();
    }
    CHECK(has_stopped);
    CHECK((got[0] == sent && got[1] == sent));
}

TEST_CASE("What comes with the handshake's end is not overlooked")
{
    const auto contexts = make_tls_contexts(settings_of(shared_files()));
    connection both{100'000, contexts};
    while (!both.client.is_done) {
        both.client.shake();
        if (both.client.is_done) break;
        both.server.shake();
        both.carry();
    }
    CHECK(*both.client.stream.write(bytes_of("first words")) == 11);
    while (both.carry()) {
    }
    both.server.shake();
    REQUIRE(both.server.is_done);
    CHECK(both.server.stream.is_readable());
    CHECK(both.server.read() == "first words");
}

TEST_CASE("The end of a connection comes behind its last bytes")
{
    const auto contexts = make_tls_contexts(settings_of(shared_files()));
    connection both{100'000, contexts};
    both.establish();
    both.client.read();
    CHECK(*both.client.stream.write(bytes_of("last words")) == 10);
    SECTION("with a goodbye")
    {
        both.client.stream.close();
    }
    SECTION("cut by the network")
    {
        both.carry();
        both.middle[0].close();
        both.source.poll();
    }
    both.carry();
    CHECK(both.server.read() == "last words");
    if (!both.server.failure) {
        both.middle[0].close();
        both.source.poll();
        both.server.read();
    }
    CHECK(both.server.failure == boost::asio::error::eof);
}

TEST_CASE("A connection rests, and goes on elsewhere")
{
    const auto contexts = make_tls_contexts(settings_of(shared_files()));
    worker elsewhere{0};
    ready_list ready;
    event_set events{ready};
    connection both{100'000, contexts};
    both.establish();
    both.client.read();
    auto& moved = both.client.stream;
    moved.pause();
    CHECK(moved.is_silent());
    SECTION("to be used again")
    {
        REQUIRE_FALSE(moved.resume(elsewhere, events, 4, 8));
        CHECK(*both.server.stream.write(bytes_of("there you are")) == 13);
        both.carry();
        elsewhere.poll();
        CHECK(events.pending() == 4);
        CHECK(both.client.read() == "there you are");
        CHECK(*moved.write(bytes_of("here")) == 4);
        both.carry();
        CHECK(both.server.read() == "here");
    }
    SECTION("not when its server has something to say")
    {
        CHECK(*both.server.stream.write(bytes_of("FATAL")) == 5);
        both.carry();
        CHECK_FALSE(moved.is_silent());
    }
    SECTION("nor when it has gone")
    {
        both.middle[1].close();
        CHECK_FALSE(moved.is_silent());
    }
}

TEST_CASE("No altered byte is ever taken for the peer's")
{
    const auto contexts = make_tls_contexts(settings_of(shared_files()));
    std::minstd_rand random{11};
    int refused = 0;
    for (int round = 0; round < pgtorii::test::rounds(300); ++round) {
        connection both{100'000, contexts};
        const bool spoils_handshake = round % 3 == 0;
        const bool to_server = round % 2 == 0;
        bool is_due = true;
        both.alter = [&](std::span<std::byte> bytes, bool goes_to_server) {
            if (!is_due || goes_to_server != to_server) return;
            if (!spoils_handshake && !(both.client.is_done && both.server.is_done)) return;
            is_due = false;
            bytes[random() % bytes.size()] ^= static_cast<std::byte>(1 + random() % 255);
        };
        both.shake_hands();
        std::string got;
        if (both.client.is_done && both.server.is_done) {
            both.client.read();
            (void)both.client.stream.write(bytes_of("from the client"));
            (void)both.server.stream.write(bytes_of("from the server"));
            while (both.carry()) {
            }
            got = to_server ? both.server.read() : both.client.read();
        }
        const auto& spoiled = to_server ? both.server : both.client;
        const std::string_view whole = to_server ? "from the client" : "from the server";
        CHECK((got.empty() || got == whole));
        if (spoiled.failure) ++refused;
    }
    CHECK(refused > pgtorii::test::rounds(200));
}

TEST_CASE("A million random bytes are no handshake")
{
    const auto contexts = make_tls_contexts(settings_of(shared_files()));
    std::minstd_rand random{13};
    for (int round = 0; round < 1000; ++round) {
        worker source{0};
        end server{source};
        int ends[2];
        REQUIRE(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, ends) == 0);
        const descriptor theirs{ends[1]};
        REQUIRE_FALSE(server.stream.open(source, descriptor{ends[0]}, server.events, 1, 2));
        std::array<std::byte, 1000> noise;
        for (auto& each : noise) each = static_cast<std::byte>(random());
        // Like a ClientHello to begin with, more or less; a part has been read before.
        constexpr std::array<unsigned char, 6> head{0x16, 3, 1, 3, 0xc0, 1};
        std::memcpy(noise.data(), head.data(), random() % (head.size() + 1));
        const auto early = std::span<const std::byte>{noise}.first(random() % 100);
        REQUIRE_FALSE(server.stream.accept_tls(*contexts.clients, early));
        REQUIRE(send_some(theirs.get(), std::span{noise}.subspan(early.size())));
        source.poll();
        server.shake();
        CHECK_FALSE(server.is_done);
    }
}

TEST_CASE("A server's answer to SSLRequest is judged by the mode")
{
    auto values = settings_of(shared_files());
    const auto judge = [&values](config::server_tls mode, std::string_view answer) {
        values.backend_ssl_mode = mode;
        return make_tls_contexts(values).servers->judge_answer(bytes_of(answer));
    };
    using config::server_tls;
    for (const auto mode : {server_tls::prefer, server_tls::require, server_tls::verify_full}) {
        CHECK(*judge(mode, "S") == encryption::tls);
        CHECK(judge(mode, "SE").error() == tls_errc::data_unencrypted);
        CHECK(judge(mode, "E").error() == tls_errc::answer_unknown);
        CHECK(judge(mode, "NN").error() == tls_errc::answer_unknown);
    }
    CHECK(*judge(server_tls::prefer, "N") == encryption::none);
    CHECK(judge(server_tls::require, "N").error() == tls_errc::not_offered);
    CHECK(judge(server_tls::verify_ca, "N").error() == tls_errc::not_offered);
}

TEST_CASE("Which sides have TLS, and what they can't do without")
{
    auto values = settings_of(shared_files());
    const auto has = [&values] {
        const auto made = make_tls_contexts(values);
        return std::pair{made.clients != nullptr, made.servers != nullptr};
    };
    CHECK(has() == std::pair{true, true});
    values.backend_ssl_mode = config::server_tls::automatic;
    CHECK(has() == std::pair{true, true});
    values.ssl = false;
    CHECK(has() == std::pair{false, false});
    values.backend_ssl_mode = config::server_tls::verify_ca;
    CHECK(has() == std::pair{false, true});
    values.ssl_ca_cert.clear();
    CHECK_THROWS_AS(has(), tls_failure);
    values.backend_ssl_ca_cert = "system";
    CHECK(has() == std::pair{false, true});
    values.backend_ssl_key = "server.key";
    CHECK_THROWS_AS(has(), tls_failure);
}

TEST_CASE("The default curve allows X25519 where the library has it")
{
    std::vector<std::string> asked;
    const auto library = [&asked](bool has_x25519) {
        asked.clear();
        return [&asked, has_x25519](const std::string& groups) {
            asked.push_back(groups);
            return has_x25519 || groups.find("X25519") == std::string::npos;
        };
    };
    CHECK(take_groups("prime256v1", library(true)));
    CHECK(asked == std::vector<std::string>{"X25519:prime256v1"});
    CHECK(take_groups("prime256v1", library(false)));  // FIPS mode
    CHECK(asked.back() == "prime256v1");
    CHECK(take_groups("P-384", library(false)));
    CHECK(asked == std::vector<std::string>{"P-384"});
    CHECK_FALSE(take_groups("X25519", library(false)));
}
