#pragma once

#include "core/base/result.hpp"
#include "core/runtime/control/executor.hpp"
#include "core/runtime/tls/tls_stream.hpp"
#include "ha/client/address_source_io.hpp"
#include "ha/peers/peer_handshake.hpp"
#include "ha/peers/peer_send_queue.hpp"

#include <boost/asio/basic_stream_socket.hpp>
#include <boost/asio/generic/stream_protocol.hpp>

#include <chrono>
#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::ha {

/// The TLS settings of a peer connection. It is unencrypted if `context` is null.
struct peer_connection_tls {
    runtime::tls_context_ptr context{};
    /// Returns the host name that the certificate of a node must match.
    std::function<std::string(int peer_id)> name_of{};
};

/// A connection between two watchdog nodes. It authenticates both ends, and then carries messages
/// in both directions. Its task, its timer and a pending write share the object. Control thread
/// only.
class peer_connection : public std::enable_shared_from_this<peer_connection> {
public:
    using socket =
        boost::asio::basic_stream_socket<boost::asio::generic::stream_protocol, runtime::executor>;

    /// The timeout for establishing the TCP connection.
    static constexpr std::chrono::seconds connect_timeout{2};
    /// The timeout for the whole handshake.
    static constexpr std::chrono::seconds handshake_timeout{3};
    /// Each node sends at least a keepalive at this interval: see keep_alive().
    static constexpr std::chrono::seconds keepalive_interval{1};
    static constexpr std::chrono::seconds idle_timeout{4};

    /// `handshake` must expect TLS if and only if `tls` has a context.
    peer_connection(socket stream, peer_handshake handshake, peer_connection_tls tls = {});
    peer_connection(const peer_connection&) = delete;
    peer_connection& operator=(const peer_connection&) = delete;

    /// Returns false if the attempt fails; see cause().
    runtime::awaitable<bool> connect(socket_address to);
    /// Returns true once the other end has authenticated as peer().
    runtime::awaitable<bool> shake_hands();
    /// Returns the next message, or nullopt when the connection has ended.
    runtime::awaitable<std::optional<std::vector<std::byte>>> receive();

    /// Queues a message and sends it as soon as the socket allows. Call it only after
    /// shake_hands().
    void send(const watchdog_message& message);
    /// Sends a keepalive, unless other output is pending.
    void keep_alive() { send_text({}); }
    /// Sends a text, or drops it if other output is pending.
    void send_text(std::string_view text);

    /// Closes the connection with this cause, unless it is already closed. Data that the socket has
    /// accepted is still delivered.
    void end(std::string cause);
    /// Like end(), but blames the peer for a protocol violation or a timeout.
    void refuse(std::string cause);
    bool has_ended() const { return has_ended_; }
    /// Returns true if the connection was closed for a protocol violation or a timeout.
    bool has_refused() const { return has_refused_; }
    const std::string& cause() const { return cause_; }
    /// Returns -1 if the peer has not sent its ID yet.
    int peer() const { return handshake_.peer(); }

private:
    runtime::awaitable<bool> encrypt();
    runtime::awaitable<bool> read(std::size_t bytes_max);
    void fail(const error_code& why);
    void flush();
    void set_deadline(clock::duration length, const char* cause);
    void arm_timer();

    socket stream_;
    peer_handshake handshake_;
    peer_connection_tls with_tls_;
    std::unique_ptr<runtime::tls_stream> tls_;  // null until TLS starts
    bool tls_has_input_ = false;            // TLS may have buffered input, which raises no event
    std::optional<message_signer> signer_;  // these two are set after authentication
    std::optional<message_verifier> verifier_;
    std::string input_;
    std::string output_;
    std::size_t sent_bytes_ = 0;  // the part of output_ that has been sent
    peer_send_queue queue_;
    bool is_write_blocked_ = false;
    runtime::timer timer_;
    clock::time_point deadline_ = clock::time_point::max();
    const char* timeout_cause_ = "";
    bool has_ended_ = false;
    bool has_refused_ = false;
    std::string cause_;
};

}  // namespace pgtorii::ha
