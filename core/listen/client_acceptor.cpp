#include "core/listen/client_acceptor.hpp"

#include "protocol/writer.hpp"

#include <array>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <system_error>
#include <utility>

namespace pgtorii::core {

namespace {

enum acceptor_event : std::uint32_t {
    event_arrival = 1,
    event_pause_over = 2,
};

/// Makes the kernel hold a TCP connection until its first bytes arrive, for at most a second. A new
/// client then wakes its worker once instead of twice.
void defer_accept(int listener)
{
    const int seconds = 1;
    ::setsockopt(listener, IPPROTO_TCP, TCP_DEFER_ACCEPT, &seconds, sizeof seconds);
}

/// Sends PostgreSQL's error for too many clients, without blocking.
void refuse(int socket)
{
    // Read first: the kernel resets a connection that is closed with unread data.
    std::array<std::byte, 1024> unread;
    [[maybe_unused]] const auto taken = runtime::receive_some(socket, unread);
    protocol::message_buffer response;
    response.error_response(
        {.severity = "FATAL", .sqlstate = "53300", .message = "sorry, too many clients already"});
    [[maybe_unused]] const auto sent =
        ::send(socket, response.bytes().data(), response.size(), MSG_NOSIGNAL | MSG_DONTWAIT);
}

/// How long the acceptor waits before it checks again for a free client slot.
constexpr std::chrono::milliseconds backlog_pause{10};

}  // namespace

client_acceptor::client_acceptor(worker_context& here, const std::vector<worker_context*>& all,
                                 const std::vector<listening_socket>& sockets)
    : home_(here),
      workers_(all),
      events_(here.loop.ready()),
      pause_(events_, event_pause_over),
      task_(accept_clients())
{
    for (const auto& each : sockets) {
        runtime::descriptor own{::fcntl(each.fd(), F_DUPFD_CLOEXEC, 0)};
        // A deferred connection is not in the backlog, so close() could not save it.
        if (each.is_shared())
            shared_.push_back(own.get());
        else
            defer_accept(own.get());
        const auto failure = own.is_open()
                                 ? sockets_.emplace_back().watch(here.loop, std::move(own), events_,
                                                                 event_arrival, 0)
                                 : runtime::last_error();
        if (failure) throw std::system_error(failure.value(), std::generic_category(), each.name());
    }
}

void client_acceptor::close()
{
    for (const int listener : std::exchange(shared_, {})) empty_backlog(listener);
    sockets_.clear();
}

/// The kernel has assigned these connections to this process, and would reset them although another
/// one listens.
void client_acceptor::empty_backlog(int listener)
{
    // More than a backlog holds. The limit is for clients that arrive faster than they are
    // accepted.
    constexpr std::size_t count_max = 20'000;
    std::vector<arrival> waiting;
    while (waiting.size() < count_max) {
        auto next = accept_next(listener);
        if (next.has_error() || !*next) break;
        waiting.push_back(std::move(**next));
    }
    // Stop listening at once. Closing does not, because the control thread has a descriptor too.
    ::shutdown(listener, SHUT_RD);
    for (auto& each : waiting) {
        if (has_capacity())
            hand_over(std::move(each));
        else
            refuse(each.socket.get());
    }
}

runtime::task<> client_acceptor::accept_clients()
{
    for (;;) {
        co_await events_;
        for (auto& each : sockets_) accept_pending(each);
    }
}

void client_acceptor::accept_pending(runtime::watched_descriptor& listener)
{
    for (int count = 0; listener.is_readable(); ++count) {
        if (count == accept_count_max) {
            events_.yield(event_arrival);
            return;
        }
        // At the client limit, leave a new connection in the listen backlog if a login in progress
        // will end or be closed soon.
        const bool is_full = !has_capacity();
        if (is_full && !home_.services.pressure.is_empty()) {
            if (!runtime::has_input(listener.fd())) return listener.note_empty();
            home_.services.pressure.note_backlog(home_.loop.now());
            home_.loop.arm(pause_, backlog_pause);
            return;
        }
        auto next = accept_next(listener.fd());
        if (next.has_error()) {
            home_.loop.arm(pause_, accept_pause);
            return;
        }
        if (*next && is_full) {
            refuse((*next)->socket.get());
        } else if (*next) {
            hand_over(std::move(**next));
        } else {
            listener.note_empty();
        }
    }
}

bool client_acceptor::has_capacity() const
{
    std::size_t count = 0;
    for (const auto* const each : workers_)
        count += each->session_count.load(std::memory_order_relaxed);
    const auto& limits = home_.limits();
    return count < limits.connection_count && !home_.services.pressure.is_full(limits.login_count);
}

void client_acceptor::hand_over(arrival client)
{
    const auto count_of = [](const worker_context& home) {
        return home.session_count.load(std::memory_order_relaxed);
    };
    auto* least = &home_;
    for (auto* const each : workers_) {
        if (count_of(*each) < count_of(*least)) least = each;
    }
    least->session_count.fetch_add(1, std::memory_order_relaxed);
    if (least == &home_) {
        home_.adopt(std::move(client.socket), std::move(client.from.host), client.from.port);
        return;
    }
    least->loop.post([least, accepted = std::move(client)]() mutable {
        least->adopt(std::move(accepted.socket), std::move(accepted.from.host), accepted.from.port);
    });
}

}  // namespace pgtorii::core
