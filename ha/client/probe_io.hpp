#pragma once

#include "core/runtime/executor.hpp"
#include "core/runtime/tls_stream.hpp"
#include "ha/client/address_source_io.hpp"
#include "ha/client/login_keys.hpp"
#include "ha/client/probe.hpp"
#include "ha/view/cluster_config.hpp"
#include "ha/view/observation.hpp"

#include <boost/asio/basic_stream_socket.hpp>
#include <boost/asio/error.hpp>
#include <boost/asio/generic/stream_protocol.hpp>

#include <array>
#include <chrono>
#include <cstddef>
#include <memory>
#include <span>
#include <string>
#include <vector>

namespace pgtorii::ha {

/// A connection to a server for looking at it, and the time limit of what is being done on it. Held
/// by shared_ptr: its timer must find it gone. Control thread only.
class probe_connection : public std::enable_shared_from_this<probe_connection> {
public:
    using socket =
        boost::asio::basic_stream_socket<boost::asio::generic::stream_protocol, runtime::executor>;

    explicit probe_connection(runtime::executor home) : stream(home), timer_(home) {}

    /// To be connected, waited for and cancelled; what is on it goes through the calls below.
    socket stream;

    /// Asks for TLS, and takes it if the server has it. `host`: its name as configured.
    runtime::awaitable<error_code> encrypt(const runtime::tls_context& context,
                                           const std::string& host);
    /// Starts TLS at once, without PostgreSQL's SSLRequest.
    runtime::awaitable<error_code> shake_hands(const runtime::tls_context& context,
                                               const std::string& host);
    runtime::awaitable<error_code> send(std::span<const std::byte> bytes);
    /// At least one byte. Errors: error::eof at the end of the stream, else the system's or TLS's.
    runtime::awaitable<result<std::size_t>> receive(std::span<std::byte> into);
    /// What is there now; perhaps nothing.
    [[nodiscard]] result<std::size_t> receive_now(std::span<std::byte> into);

    /// Runs `make` on another thread. The time for it is ours, and not the server's: the limit
    /// moves by as much.
    runtime::awaitable<result<protocol::scram_client_keys>> make_keys(key_maker make);

    /// Closes the stream at `deadline`, unless another call comes before. time_point::max(): no
    /// limit.
    void limit_to(clock::time_point deadline);
    /// A limit has closed the stream.
    bool is_late() const { return is_late_; }
    /// Says goodbye as far as the socket takes it without waiting, and closes.
    void close();
    /// Closes without a word.
    void drop();

private:
    runtime::awaitable<error_code> wait(socket::wait_type what);
    [[nodiscard]] result<std::size_t> send_now(std::span<const std::byte> bytes);

    std::unique_ptr<runtime::tls_stream> tls_;
    runtime::timer timer_;
    clock::time_point deadline_ = clock::time_point::max();
    bool is_late_ = false;
};

/// Tries the addresses in order, TLS included (`tls`: null for plain text; `host` as configured);
/// gives the last one's error. One address never takes longer than `limit` (zero: no limit), all
/// together not longer than `deadline`, which stays the connection's limit after it.
runtime::awaitable<error_code> connect(probe_connection& to,
                                       const std::vector<socket_address>& addresses,
                                       const std::string& host, runtime::tls_context_ptr tls,
                                       std::chrono::milliseconds limit, clock::time_point deadline);

/// Plays a conversation until it `is_done`: sends its output(), gives it what comes. The error, if
/// any, is the connection's. Both must outlive it.
template <class Talk>
runtime::awaitable<error_code> converse(probe_connection& with, Talk& talk)
{
    std::array<std::byte, 4096> buffer;
    while (!talk.is_done()) {
        if (talk.missing_keys()) {
            const auto keys = co_await with.make_keys(talk.missing_keys());
            talk.on_keys(keys);
            continue;
        }
        const auto out = talk.output();
        if (!out.empty()) {
            const auto failure = co_await with.send(out);
            talk.on_sent();
            if (failure) co_return failure;
        }
        const auto got = co_await with.receive(buffer);
        if (got)
            talk.on_bytes(std::span(buffer).first(*got));
        else if (got.error() == boost::asio::error::eof)
            talk.on_end();
        else
            co_return got.error();
    }
    co_return error_code{};
}

struct probe_outcome {
    observation seen;
    /// When the server answered: the connection, logged in and idle. Whatever comes on it, its end
    /// above all, means that the server should be looked at again.
    std::shared_ptr<probe_connection> connection;
    std::shared_ptr<probe> talk;  ///< For probe_again().
};

/// Looks at a server once: resolves its name, connects to its addresses in order, logs in and asks.
/// Never takes longer than check_timeout, and for one address never longer than connect_timeout.
/// `node` and `addresses` must outlive it.
runtime::awaitable<probe_outcome> look_at(runtime::executor home, const node_config& node,
                                          look_for what, address_source& addresses,
                                          runtime::tls_context_ptr tls, unsigned skipped = 0);

/// Repeats a probe on its connection, which saves the login. Without an answer by `deadline`, the
/// outcome has no connection, and is no evidence about the server.
runtime::awaitable<probe_outcome> probe_again(probe_outcome last, clock::time_point deadline);

}  // namespace pgtorii::ha
