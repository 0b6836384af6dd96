#pragma once

#include "core/base/result.hpp"
#include "core/runtime/executor.hpp"
#include "core/runtime/tls_stream.hpp"
#include "ha/client/address_source_io.hpp"
#include "ha/peers/member_handshake.hpp"
#include "ha/peers/member_queue.hpp"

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

/// For TLS between members. Without `context` they speak plain text.
struct peer_connection_tls {
    runtime::tls_context_ptr context{};
    /// To whom a member's certificate is made out: its hostname.
    std::function<std::string(int member)> name_of{};
};

/// One connection between two members: proves who they are, then carries messages both ways. Its
/// task, its timer and a waiting write share it. Control thread only.
class peer_connection : public std::enable_shared_from_this<peer_connection> {
public:
    using socket =
        boost::asio::basic_stream_socket<boost::asio::generic::stream_protocol, runtime::executor>;

    /// A member whose host doesn't answer a connection for so long is not there.
    static constexpr std::chrono::seconds connect_limit{2};
    /// For the whole handshake.
    static constexpr std::chrono::seconds proof_limit{3};
    /// A member says something each second, if only that it lives: keep_alive().
    static constexpr std::chrono::seconds alive_interval{1};
    static constexpr std::chrono::seconds silence_limit{4};

    /// `talk` expects TLS exactly if `tls` has it.
    peer_connection(socket stream, member_handshake talk, peer_connection_tls tls = {});
    peer_connection(const peer_connection&) = delete;
    peer_connection& operator=(const peer_connection&) = delete;

    /// Returns false if it can't be had; see cause().
    runtime::awaitable<bool> connect(socket_address to);
    /// Returns true when the other end has proven that it is member peer().
    runtime::awaitable<bool> shake_hands();
    /// The next message of the other end; nullopt when the connection has ended.
    runtime::awaitable<std::optional<std::vector<std::byte>>> receive();

    /// Sends as much as the socket takes now, and the rest as soon as it can. Only after
    /// shake_hands().
    void send(const member_message& message);
    /// Says that this member lives, unless something else is on its way.
    void keep_alive() { say({}); }
    /// The same with a few words, which get lost then.
    void say(std::string_view words);

    /// The connection ends for this reason, unless it had ended before. What the socket has taken
    /// still goes out.
    void end(std::string cause);
    /// The same, for what the other end did or failed to do.
    void refuse(std::string cause);
    bool has_ended() const { return has_ended_; }
    bool has_refused() const { return has_refused_; }
    const std::string& cause() const { return cause_; }
    /// -1: the other end hasn't said who it is.
    int peer() const { return talk_.peer(); }

private:
    runtime::awaitable<bool> encrypt();
    runtime::awaitable<bool> read(std::size_t bytes_max);
    void fail(const error_code& why);
    void flush();
    void limit(clock::duration length, const char* cause);
    void watch();

    socket stream_;
    member_handshake talk_;
    peer_connection_tls with_tls_;
    std::unique_ptr<runtime::tls_stream> tls_;  // null: plain text, as yet
    bool holds_more_ = false;                   // it may, and no event will tell
    std::optional<message_sealer> sealer_;      // these two only when both have proven themselves
    std::optional<message_opener> opener_;
    std::string input_;
    std::string output_;
    std::size_t sent_bytes_ = 0;  // of output_
    member_queue queue_;
    bool waits_for_room_ = false;
    runtime::timer timer_;
    clock::time_point until_ = clock::time_point::max();
    const char* late_cause_ = "";
    bool has_ended_ = false;
    bool has_refused_ = false;
    std::string cause_;
};

}  // namespace pgtorii::ha
