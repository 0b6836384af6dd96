#include "ha/client/address_source_io.hpp"

#include "core/runtime/control/task_group.hpp"
#include "ha/view/error.hpp"

#include <catch2/catch.hpp>

#include <arpa/inet.h>
#include <atomic>
#include <cstring>
#include <future>
#include <memory>
#include <netinet/in.h>
#include <set>
#include <sys/un.h>

using namespace pgtorii;
using namespace pgtorii::ha;

namespace {

template <class Sockaddr>
Sockaddr read_as(const socket_address& address)
{
    Sockaddr out{};
    REQUIRE(address.length <= sizeof out);
    std::memcpy(&out, address.storage.data(), address.length);
    return out;
}

}  // namespace

TEST_CASE("Numeric addresses and socket directories need no resolver")
{
    SECTION("IPv4")
    {
        const auto address = literal_address("127.0.0.1", 5433);
        REQUIRE(address.has_value());
        const auto raw = read_as<sockaddr_in>(*address);
        CHECK(raw.sin_family == AF_INET);
        CHECK(ntohs(raw.sin_port) == 5433);
        CHECK(ntohl(raw.sin_addr.s_addr) == INADDR_LOOPBACK);
    }
    SECTION("IPv6")
    {
        const auto address = literal_address("::1", 5433);
        REQUIRE(address.has_value());
        const auto raw = read_as<sockaddr_in6>(*address);
        CHECK(raw.sin6_family == AF_INET6);
        CHECK(ntohs(raw.sin6_port) == 5433);
        CHECK(IN6_IS_ADDR_LOOPBACK(&raw.sin6_addr));
    }
    SECTION("a directory")
    {
        const auto address = literal_address("/var/run/postgresql", 5433);
        REQUIRE(address.has_value());
        const auto raw = read_as<sockaddr_un>(*address);
        CHECK(raw.sun_family == AF_UNIX);
        CHECK(std::string(raw.sun_path) == "/var/run/postgresql/.s.PGSQL.5433");
    }
}

TEST_CASE("A directory whose socket path is too long is an error, and a name is no address")
{
    CHECK(literal_address("/" + std::string(200, 'x'), 5433).error() == errc::socket_path_too_long);
    CHECK(literal_address("db.example.com", 5433).error() == errc::name_unresolved);
    CHECK(literal_address("", 5433).error() == errc::name_unresolved);
}

TEST_CASE("Every error has a message of its own")
{
    std::set<std::string> seen;
    const int last = static_cast<int>(errc::server_refused);
    for (int value = 1; value <= last; ++value) {
        seen.insert(error_code(static_cast<errc>(value)).message());
    }
    CHECK(seen.size() == static_cast<std::size_t>(last));
    CHECK_FALSE(seen.contains("unrecognized server check error"));
}

TEST_CASE("A name that hangs in the resolver holds up no other name, and no end")
{
    const auto addresses = [](const std::string&, int port) {
        return result<std::vector<socket_address>>{{*literal_address("127.0.0.1", port)}};
    };
    std::promise<void> release;
    const std::shared_future<void> is_released = release.get_future();
    std::size_t found = 0;
    error_code failure;
    {
        boost::asio::io_context control{1};
        address_source hanging{control.get_executor(), "hangs", 5432,
                               [is_released, addresses](const std::string& name, int port) {
                                   is_released.wait();
                                   return addresses(name, port);
                               }};
        address_source other{control.get_executor(), "answers", 5432, addresses};
        runtime::task_group tasks{control.get_executor()};
        // NOLINTNEXTLINE: the group keeps it to its end
        tasks.spawn([&]() -> runtime::awaitable<> {
            const auto soon = clock::now() + std::chrono::milliseconds(10);
            const auto late = co_await hanging.resolve(soon);
            failure = late.error();
            const auto answer = co_await other.resolve(clock::time_point::max());
            found = answer->size();
        });
        control.run();
    }
    release.set_value();
    CHECK(failure == errc::check_late);
    CHECK(found == 1);
}

TEST_CASE(
    "The answer of a slow resolver is there for a later look, and serves while it hangs again")
{
    auto gate = std::make_shared<std::promise<void>>();
    const auto is_open = std::make_shared<std::shared_future<void>>(gate->get_future());
    boost::asio::io_context control{1};
    address_source slow{control.get_executor(), "slow", 5432, [is_open](const auto&, int port) {
                            is_open->wait();
                            return result<std::vector<socket_address>>{
                                {*literal_address("127.0.0.1", port)}};
                        }};
    runtime::task_group tasks{control.get_executor()};
    // NOLINTNEXTLINE: the group keeps it to its end
    tasks.spawn([&]() -> runtime::awaitable<> {
        const auto first = co_await slow.resolve(clock::now() + std::chrono::milliseconds(1));
        CHECK(first.has_error());
        gate->set_value();
        const auto second = co_await slow.resolve(clock::time_point::max());
        CHECK(second.has_value());
    });
    control.run();
}

TEST_CASE("Who asks for a name while it is looked up waits for the same answer")
{
    const auto count = std::make_shared<std::atomic<int>>(0);
    boost::asio::io_context control{1};
    // Only the first question is answered.
    address_source once{control.get_executor(), "fades", 5432, [count](const auto&, int port) {
                            if (++*count > 1)
                                return result<std::vector<socket_address>>{errc::name_unresolved};
                            return result<std::vector<socket_address>>{
                                {*literal_address("127.0.0.1", port)}};
                        }};
    runtime::task_group tasks{control.get_executor()};
    int found = 0;
    for (int i = 0; i < 3; ++i) {
        // NOLINTNEXTLINE: the group keeps it to its end
        tasks.spawn([&]() -> runtime::awaitable<> {
            const auto answer = co_await once.resolve(clock::time_point::max());
            found += answer.has_value() ? 1 : 0;
        });
    }
    control.run();
    CHECK(found == 3);
    CHECK(*count == 1);
}
