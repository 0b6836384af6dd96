#include "ha/client/address_source_io.hpp"

#include "ha/view/error.hpp"

#include <boost/asio/error.hpp>
#include <boost/asio/ip/address.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/local/stream_protocol.hpp>
#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <map>
#include <memory>
#include <netdb.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <utility>

namespace pgtorii::ha {
namespace {

/// With addresses in hand, a resolver gets no longer than this. After it has been silent for that
/// long, it gets only a moment, until it answers again.
constexpr clock::duration resolver_patience = std::chrono::seconds(2);
constexpr clock::duration silent_resolver_patience = std::chrono::milliseconds(50);

template <class Endpoint>
socket_address address_of(const Endpoint& endpoint)
{
    socket_address address;
    static_assert(sizeof(sockaddr_un) <= sizeof(address.storage));
    std::memcpy(address.storage.data(), endpoint.data(), endpoint.size());
    address.length = static_cast<std::uint32_t>(endpoint.size());
    return address;
}

/// The category by which Asio tells such errors.
error_code resolver_error(int status)
{
    if (status == EAI_SYSTEM) return {errno, boost::system::system_category()};
    return {status, boost::asio::error::get_addrinfo_category()};
}

}  // namespace

result<std::vector<socket_address>> ask_resolver(const std::string& hostname, int port)
{
    addrinfo wanted{};
    wanted.ai_socktype = SOCK_STREAM;
    wanted.ai_flags = AI_NUMERICSERV;
    addrinfo* list = nullptr;
    const int status =
        ::getaddrinfo(hostname.c_str(), std::to_string(port).c_str(), &wanted, &list);
    if (status != 0) return resolver_error(status);
    const std::unique_ptr<addrinfo, void (*)(addrinfo*)> owned{list, &::freeaddrinfo};
    std::vector<socket_address> found;
    for (const auto* each = list; each; each = each->ai_next) {
        socket_address address;
        if (each->ai_addrlen > address.storage.size()) continue;
        std::memcpy(address.storage.data(), each->ai_addr, each->ai_addrlen);
        address.length = each->ai_addrlen;
        found.push_back(address);
    }
    return found;
}

result<socket_address> literal_address(const std::string& hostname, int port)
{
    if (hostname.starts_with('/')) {
        const auto path = fmt::format("{}/.s.PGSQL.{}", hostname, port);
        if (path.size() >= sizeof(sockaddr_un::sun_path)) return errc::socket_path_too_long;
        return address_of(boost::asio::local::stream_protocol::endpoint(path));
    }
    error_code failure;
    const auto address = boost::asio::ip::make_address(hostname, failure);
    if (failure) return errc::name_unresolved;
    return address_of(boost::asio::ip::tcp::endpoint(address, static_cast<std::uint16_t>(port)));
}

address_source::address_source(runtime::executor home, std::string hostname, int port, resolver ask)
    : home_(home),
      hostname_(std::move(hostname)),
      port_(port),
      ask_(std::move(ask))
{
}

std::shared_ptr<address_source> address_source::shared(runtime::executor home,
                                                       const std::string& hostname, int port)
{
    thread_local std::map<std::pair<std::string, int>, std::weak_ptr<address_source>> sources;
    std::erase_if(sources, [](const auto& each) { return each.second.expired(); });
    auto& entry = sources[{hostname, port}];
    auto source = entry.lock();
    if (!source || source->home_ != home)
        entry = source = std::make_shared<address_source>(home, hostname, port);
    return source;
}

runtime::awaitable<result<std::vector<socket_address>>>
address_source::resolve(clock::time_point deadline)
{
    const auto literal = literal_address(hostname_, port_);
    if (literal) co_return std::vector<socket_address>{*literal};
    if (literal.error() != errc::name_unresolved) co_return literal.error();

    unanswered_since_ = std::min(unanswered_since_, clock::now());
    if (!lookup_) {
        const auto look_up = [ask = ask_, name = hostname_, port = port_] {
            return ask(name, port);
        };
        lookup_ = std::make_shared<lookup>(home_, look_up);
    }
    const auto awaited = lookup_;
    const auto patient_until =
        std::max(unanswered_since_ + resolver_patience, clock::now() + silent_resolver_patience);
    const auto until = known_.empty() ? deadline : std::min(deadline, patient_until);
    while (lookup_ == awaited && !awaited->is_over() && clock::now() < until)
        co_await awaited->wait(until);
    if (lookup_ == awaited && awaited->is_over()) learn(*awaited);
    if (!known_.empty()) co_return known_;
    co_return lookup_ == awaited ? error_code{errc::check_late} : failure_;
}

/// The first of those who waited takes the answer for all.
void address_source::learn(lookup& from)
{
    const auto answer = from.take();
    lookup_.reset();
    failure_ = errc::name_unresolved;
    if (answer && answer->has_error()) failure_ = answer->error();
    if (!answer || answer->has_error() || (*answer)->empty()) return;
    known_ = **answer;
    unanswered_since_ = clock::time_point::max();
}

std::string numeric_host(const socket_address& address)
{
    sockaddr_storage raw{};
    std::memcpy(&raw, address.storage.data(), address.length);
    std::array<char, NI_MAXHOST> text{};
    if (raw.ss_family == AF_UNIX ||
        ::getnameinfo(reinterpret_cast<const sockaddr*>(&raw), address.length, text.data(),
                      NI_MAXHOST, nullptr, 0, NI_NUMERICHOST) != 0)
        return {};
    return {text.data(), std::strcspn(text.data(), "%")};
}

}  // namespace pgtorii::ha
