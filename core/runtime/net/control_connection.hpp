#pragma once

#include "core/base/clock.hpp"
#include "core/base/result.hpp"
#include "core/runtime/control/executor.hpp"
#include "core/runtime/tls/tls_stream.hpp"

#include <boost/asio/basic_stream_socket.hpp>
#include <boost/asio/generic/stream_protocol.hpp>

#include <cstddef>
#include <memory>
#include <optional>
#include <span>
#include <string>

namespace pgtorii::runtime {

/// An outgoing connection of the control plane, with optional TLS and a deadline. It knows no
/// protocol: health checks, auth_query, memcached and Patroni all use it. Must be owned by a
/// shared_ptr, because its timer may fire after it is destroyed. Control thread only.
class control_connection : public std::enable_shared_from_this<control_connection> {
public:
    using socket =
        boost::asio::basic_stream_socket<boost::asio::generic::stream_protocol, executor>;

    explicit control_connection(executor home) : stream(home), timer_(home) {}

    /// For connecting, waiting and canceling only. Data goes through send() and receive().
    socket stream;

    /// Performs the TLS handshake. `host` is the peer's name as configured.
    awaitable<error_code> shake_hands(const tls_context& context, const std::string& host);
    awaitable<error_code> send(std::span<const std::byte> bytes);
    /// Reads at least one byte. Errors: error::eof at the end of the stream, or a system or TLS
    /// error.
    awaitable<result<std::size_t>> receive(std::span<std::byte> into);
    /// Reads without waiting; returns 0 if no data is available.
    [[nodiscard]] result<std::size_t> receive_now(std::span<std::byte> into);

    /// Returns true with TLS, and for a Unix-domain socket.
    bool is_private() const;
    /// Returns nullopt unless the peer's certificate was verified.
    std::optional<certificate_validity> peer_validity() const
    {
        return tls_ ? tls_->peer_validity() : std::nullopt;
    }

    /// Closes the stream at `deadline`, which replaces the previous one. time_point::max() means no
    /// deadline.
    void set_deadline(clock::time_point deadline);
    /// Suspends the deadline until the next set_deadline(), and returns it.
    clock::time_point suspend_deadline();
    /// Returns true if the deadline has closed the stream.
    bool is_late() const { return is_late_; }
    /// Sends as much of `last_bytes` as the socket takes without waiting, ends TLS, and closes.
    void close(std::span<const std::byte> last_bytes);
    /// Closes without sending anything.
    void drop();

private:
    awaitable<error_code> wait(socket::wait_type what);
    [[nodiscard]] result<std::size_t> send_now(std::span<const std::byte> bytes);

    std::unique_ptr<tls_stream> tls_;
    timer timer_;
    clock::time_point deadline_ = clock::time_point::max();
    bool is_late_ = false;
};

}  // namespace pgtorii::runtime
