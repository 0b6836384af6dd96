#pragma once

#include "core/base/clock.hpp"
#include "core/base/result.hpp"
#include "core/listen/accepting.hpp"
#include "core/runtime/control/executor.hpp"
#include "core/runtime/loop/descriptor.hpp"
#include "core/runtime/tls/tls_context.hpp"
#include "core/runtime/tls/tls_stream.hpp"

#include <boost/asio/posix/basic_stream_descriptor.hpp>

#include <cstddef>
#include <list>
#include <memory>
#include <span>
#include <string>

namespace pgtorii::admin {

/// The connection of a PCP or REST client, with a timeout. Shared by the client's task and its
/// timer. Belongs to the control thread.
class admin_connection : public std::enable_shared_from_this<admin_connection> {
public:
    admin_connection(runtime::descriptor from, core::peer_address where,
                     const runtime::executor& executor);
    ~admin_connection();
    admin_connection(const admin_connection&) = delete;
    admin_connection& operator=(const admin_connection&) = delete;

    const core::peer_address& address() const { return address_; }
    int fd() const { return socket_.get(); }

    /// Closes the connection after `limit`, unless clear_timeout() is called first.
    void set_timeout(clock::duration limit);
    void clear_timeout();
    /// Shuts the socket down. The client's task then fails to read, and ends.
    void end();
    bool is_closing() const { return is_closing_; }

    /// Discards a PROXY protocol header, if the connection begins with one. Bytes that only began
    /// like one are appended to `input`. Returns false if it is invalid, or the client has gone.
    runtime::awaitable<bool> skip_proxy_header(std::string& input);
    /// Performs the TLS handshake. Returns false if it fails.
    runtime::awaitable<bool> start_tls(runtime::tls_context_ptr context);
    /// Appends the next bytes to `input`. Returns false if the client has disconnected.
    runtime::awaitable<bool> receive(std::string& input);
    /// Sends all of `out`, and empties it. Returns false if the client has gone, or does not read.
    runtime::awaitable<bool> send(std::string& out);

    bool is_authenticated = false;
    bool is_busy = false;  ///< A command of this client is running.

private:
    result<std::size_t> read_some(std::span<std::byte> into);
    result<std::size_t> write_some(std::span<const std::byte> bytes);
    runtime::awaitable<bool> wait(bool for_writing);

    runtime::descriptor socket_;
    core::peer_address address_;
    boost::asio::posix::basic_stream_descriptor<runtime::executor>
        asio_socket_;  // never closes the socket
    std::unique_ptr<runtime::tls_stream> tls_;
    runtime::timer timer_;
    clock::time_point deadline_ = clock::time_point::max();
    bool is_closing_ = false;
};

/// The connections of one admin server. There are at most `count_max`, so that a flood uses up
/// neither memory nor file descriptors.
class admin_connection_list {
public:
    using connection_ptr = std::shared_ptr<admin_connection>;
    static constexpr std::size_t count_max = 50;

    /// If the list is full, closes the connection that has been idle longest, preferring an
    /// unauthenticated one. Returns false if none can be closed.
    bool evict_if_full();

    /// Keeps a connection in the list for the lifetime of this object.
    class entry {
    public:
        entry(admin_connection_list& list, connection_ptr client);
        ~entry();
        entry(const entry&) = delete;
        entry& operator=(const entry&) = delete;

        admin_connection& connection() const { return **position_; }
        /// Marks the connection as the most recently active one.
        void refresh();

    private:
        admin_connection_list& list_;
        std::list<connection_ptr>::iterator position_;
    };

private:
    std::list<connection_ptr> connections_;  // the most recently active one last
};

}  // namespace pgtorii::admin
