#pragma once

#include "core/accepting.hpp"
#include "core/base/clock.hpp"
#include "core/base/result.hpp"
#include "core/runtime/descriptor.hpp"
#include "core/runtime/executor.hpp"
#include "core/runtime/tls_context.hpp"
#include "core/runtime/tls_stream.hpp"

#include <boost/asio/posix/basic_stream_descriptor.hpp>

#include <cstddef>
#include <list>
#include <memory>
#include <span>
#include <string>

namespace pgtorii::admin {

/// The connection of a client that administers, with a limit for its silence. Its task and its
/// timer share it. Belongs to the control thread.
class guest_line : public std::enable_shared_from_this<guest_line> {
public:
    guest_line(runtime::descriptor from, core::peer_address where, const runtime::executor& home);
    ~guest_line();
    guest_line(const guest_line&) = delete;
    guest_line& operator=(const guest_line&) = delete;

    const core::peer_address& address() const { return address_; }

    /// The connection ends `limit` from now, unless disarm() comes before.
    void arm(clock::duration limit);
    void disarm();
    /// Its task finds the connection closed, and ends by itself.
    void end();
    bool is_leaving() const { return is_leaving_; }

    /// From here on the stream is TLS. Returns false if the client does not speak it.
    runtime::awaitable<bool> encrypt(runtime::tls_context_ptr context);
    /// Waits for more of what the client says. Returns false if it has gone.
    runtime::awaitable<bool> receive(std::string& input);
    /// Sends all of `out`, and empties it. Returns false if the client has gone, or does not read.
    runtime::awaitable<bool> send(std::string& out);

    bool is_known = false;   ///< It has shown who it is.
    bool is_served = false;  ///< A command of it is being carried out.

private:
    result<std::size_t> read_some(std::span<std::byte> into);
    result<std::size_t> write_some(std::span<const std::byte> bytes);
    runtime::awaitable<bool> wait(bool for_writing);

    runtime::descriptor socket_;
    core::peer_address address_;
    boost::asio::posix::basic_stream_descriptor<runtime::executor>
        watched_;  // never closes the socket
    std::unique_ptr<runtime::tls_stream> tls_;
    runtime::timer timer_;
    clock::time_point until_ = clock::time_point::max();
    bool is_leaving_ = false;
};

/// The clients that a server of administrators has. There are at most `count_max`, so that a flood
/// of them uses up neither memory nor file descriptors. With one more, the client that has been
/// silent longest is sent away, first one that has not logged in.
class guest_list {
public:
    using guest_ptr = std::shared_ptr<guest_line>;
    static constexpr std::size_t count_max = 50;

    /// Returns false if all of them wait for us, and there is no place for another one.
    bool has_room();

    /// Keeps a client in the list for as long as its task exists, however that ends.
    class stay {
    public:
        stay(guest_list& at, guest_ptr who);
        ~stay();
        stay(const stay&) = delete;
        stay& operator=(const stay&) = delete;

        guest_line& line() const { return **place_; }
        /// It was heard.
        void refresh();

    private:
        guest_list& at_;
        std::list<guest_ptr>::iterator place_;
    };

private:
    std::list<guest_ptr> guests_;  // the one that was heard last at the end
};

}  // namespace pgtorii::admin
