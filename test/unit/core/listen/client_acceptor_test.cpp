#include "core/listen/client_acceptor.hpp"
#include "core/runtime/log/log.hpp"
#include "test/unit/core/session/session_fixture.hpp"

#include <catch2/catch.hpp>

#include <array>
#include <cerrno>
#include <chrono>
#include <cstddef>
#include <functional>
#include <future>
#include <memory>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <utility>
#include <vector>

namespace {

using namespace pgtorii::core;
namespace runtime = pgtorii::runtime;

/// Listens on a free loopback port.
std::vector<listening_socket> open_sockets()
{
    auto made = listening_socket::open_tcp({"127.0.0.1"}, 0, 16);
    REQUIRE(made.opened.size() == 1);
    return std::move(made.opened);
}

runtime::descriptor connect_to(const listening_socket& listener)
{
    sockaddr_storage address{};
    socklen_t length = sizeof address;
    auto* const plain = reinterpret_cast<sockaddr*>(&address);
    REQUIRE(::getsockname(listener.fd(), plain, &length) == 0);
    runtime::descriptor made{::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)};
    REQUIRE(::connect(made.get(), plain, length) == 0);
    return made;
}

void request_tls(const runtime::descriptor& client)
{
    constexpr std::array<unsigned char, 8> request{0, 0, 0, 8, 4, 210, 22, 47};
    REQUIRE(::send(client.get(), request.data(), request.size(), MSG_NOSIGNAL) == 8);
}

/// Returns the first byte of the answer, or 0 if there is none within `timeout`.
char answer_within(const runtime::descriptor& client, std::chrono::microseconds timeout)
{
    const timeval limit{.tv_sec = timeout.count() / 1'000'000,
                        .tv_usec = timeout.count() % 1'000'000};
    REQUIRE(::setsockopt(client.get(), SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit) == 0);
    char answer = 0;
    [[maybe_unused]] const auto got = ::recv(client.get(), &answer, 1, 0);
    return answer;
}

char tls_reply(const runtime::descriptor& client)
{
    request_tls(client);
    return answer_within(client, std::chrono::seconds{10});
}

void run_on(worker_context& home, const std::function<void()>& work)
{
    std::promise<void> done;
    home.loop.post([&] {
        work();
        done.set_value();
    });
    done.get_future().wait();
}

std::unique_ptr<client_acceptor> open_acceptor(worker_context& home,
                                               const std::vector<worker_context*>& all,
                                               const std::vector<listening_socket>& sockets)
{
    std::unique_ptr<client_acceptor> acceptor;
    run_on(home, [&] {
        acceptor = std::make_unique<client_acceptor>(home, all, sockets);
        acceptor->open();
    });
    return acceptor;
}

int socket_option_value(int socket, int level, int name)
{
    int value = 0;
    socklen_t length = sizeof value;
    REQUIRE(::getsockopt(socket, level, name, &value, &length) == 0);
    return value;
}

}  // namespace

TEST_CASE("A client's socket sends without delay and notices a lost peer")
{
    const auto sockets = open_sockets();
    CHECK_FALSE(accept_next(sockets.front().fd()).value());
    const auto client = connect_to(sockets.front());
    const auto taken = accept_next(sockets.front().fd()).value();
    REQUIRE(taken);
    CHECK(socket_option_value(taken->socket.get(), IPPROTO_TCP, TCP_NODELAY) == 1);
    CHECK(socket_option_value(taken->socket.get(), SOL_SOCKET, SO_KEEPALIVE) == 1);
    CHECK(taken->from.host == "127.0.0.1");
    CHECK(taken->from.port > 0);
}

TEST_CASE("Whichever worker accepts a client, the one with the fewest sessions serves it")
{
    constexpr std::size_t count = 10;
    const auto sockets = open_sockets();
    session_fixture first;
    session_fixture second;
    const std::vector<worker_context*> homes{&first.worker(), &second.worker()};
    // There is only one acceptor, so its worker must pass half of the clients to the other worker.
    auto acceptor = open_acceptor(first.worker(), homes, sockets);
    std::vector<runtime::descriptor> clients;
    for (std::size_t i = 0; i < 2 * count; ++i) {
        clients.push_back(connect_to(sockets.front()));
        CHECK(tls_reply(clients.back()) == 'N');
    }
    CHECK(first.worker().session_count == count);
    CHECK(second.worker().session_count == count);

    clients.clear();
    run_on(first.worker(), [&] { acceptor.reset(); });
    CHECK(first.has_ended());
    CHECK(second.has_ended());
}

TEST_CASE("A client that exceeds the file descriptor limit gets an error")
{
    const auto sockets = open_sockets();
    session_fixture fixture;
    const std::vector<worker_context*> homes{&fixture.worker()};
    auto acceptor = open_acceptor(fixture.worker(), homes, sockets);
    constexpr std::size_t many = 1'000;  // the fixture's limit on file descriptors
    fixture.worker().session_count += many;
    CHECK(tls_reply(connect_to(sockets.front())) == 'E');
    fixture.worker().session_count -= many;
    CHECK(tls_reply(connect_to(sockets.front())) == 'N');
    run_on(fixture.worker(), [&] { acceptor.reset(); });
}

TEST_CASE("A client that connects during a shortage of file descriptors is served afterward")
{
    const auto sockets = open_sockets();
    session_fixture fixture;
    const std::vector<worker_context*> homes{&fixture.worker()};
    auto acceptor = open_acceptor(fixture.worker(), homes, sockets);
    const auto client = connect_to(sockets.front());
    rlimit usual{};
    REQUIRE(::getrlimit(RLIMIT_NOFILE, &usual) == 0);
    // The undefined-behaviour sanitizer opens a pipe when it meets a class for the first time, so
    // log this error once while descriptors are still available.
    const pgtorii::error_code shortage{EMFILE, boost::system::system_category()};
    runtime::log::write(pgtorii::config::message_level::warning, {},
                        {.message = shortage.message()});
    const rlimit none{.rlim_cur = 0, .rlim_max = usual.rlim_max};
    REQUIRE(::setrlimit(RLIMIT_NOFILE, &none) == 0);
    request_tls(client);
    const auto early = answer_within(client, std::chrono::milliseconds{200});
    REQUIRE(::setrlimit(RLIMIT_NOFILE, &usual) == 0);
    CHECK(early == '\0');
    CHECK(answer_within(client, std::chrono::seconds{10}) == 'N');
    run_on(fixture.worker(), [&] { acceptor.reset(); });
}
