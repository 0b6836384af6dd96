#include "core/links/cancel_sender.hpp"

#include <boost/asio/error.hpp>

#include <array>
#include <utility>

namespace pgtorii::core {

namespace {

constexpr std::uint32_t event_io = 1;
constexpr std::uint32_t event_out_of_time = 2;

/// Whether a failed read means that the server has closed the connection, and not that the network
/// has lost it. What TLS has to say is about a peer that was there, and left without a goodbye.
bool is_end(const error_code& failure)
{
    return failure == boost::asio::error::connection_reset ||
           failure.category() != boost::system::system_category();
}

}  // namespace

cancel_sender::cancel_sender(runtime::worker& home, server_place place, std::string request,
                             std::function<void(bool may_strike)> done)
    : home_(home),
      events_(home.ready()),
      deadline_(events_, event_out_of_time),
      place_(std::move(place)),
      request_(std::move(request)),
      done_(std::move(done))
{
}

void cancel_sender::start()
{
    root_ = run();
    root_.start();
}

runtime::task<> cancel_sender::run()
{
    home_.arm(deadline_, time_limit);
    co_await send();
    server_.close();
    deadline_.disarm();
    done_(may_strike_);
}

runtime::task<> cancel_sender::send()
{
    const server_dial::listener told{home_, events_, event_io, event_io};
    server_dial dial{server_, told, std::move(place_)};
    for (auto reached = dial.go_on(); reached != server_dial::state::connected;
         reached = dial.go_on()) {
        if (reached == server_dial::state::failed || (co_await events_ & event_out_of_time))
            co_return;
    }
    // A few bytes into an empty socket buffer: all of them fit, or the connection is no good.
    const auto sent = server_.write(std::as_bytes(std::span{request_}));
    if (!sent || *sent != request_.size()) co_return;
    may_strike_ = true;
    std::array<std::byte, 64> ignored;
    for (;;) {
        const auto got = server_.read(ignored);
        if (got.has_error()) {
            may_strike_ = !is_end(got.error());
            co_return;
        }
        if (*got == 0 && (co_await events_ & event_out_of_time)) co_return;
    }
}

}  // namespace pgtorii::core
