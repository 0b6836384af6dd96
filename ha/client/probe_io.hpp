#pragma once

#include "core/runtime/control/executor.hpp"
#include "core/runtime/net/control_connection.hpp"
#include "ha/client/address_source_io.hpp"
#include "ha/client/login_keys.hpp"
#include "ha/client/probe.hpp"
#include "ha/view/cluster_config.hpp"
#include "ha/view/observation.hpp"

#include <boost/asio/error.hpp>

#include <array>
#include <chrono>
#include <cstddef>
#include <memory>
#include <span>
#include <string>
#include <vector>

namespace pgtorii::ha {

/// Tries the addresses in order, TLS included (`tls`: null for plain text; `host` as configured);
/// gives the last one's error. One address never takes longer than `limit` (zero: no limit), all
/// together not longer than `deadline`, which stays the connection's limit after it.
/// `preamble` is sent before anything else.
runtime::awaitable<error_code> connect(runtime::control_connection& to,
                                       const std::vector<socket_address>& addresses,
                                       const std::string& host, runtime::tls_context_ptr tls,
                                       std::chrono::milliseconds limit, clock::time_point deadline,
                                       std::string_view preamble = {});

/// Sends Terminate if the socket takes it without waiting, and closes the connection.
void disconnect(runtime::control_connection& from);

/// Runs `make` on another thread. The deadline is extended by the time that this takes, because the
/// delay is not the server's fault.
runtime::awaitable<result<protocol::scram_client_keys>> make_keys(runtime::control_connection& with,
                                                                  key_derivation make);

/// Plays a conversation until it `is_done`: sends its output(), gives it what comes. The error, if
/// any, is the connection's. Both must outlive it. A sql_client begins with connect_and_log_in().
template <class Talk>
runtime::awaitable<error_code> converse(runtime::control_connection& with, Talk& talk)
{
    std::array<std::byte, 4096> buffer;
    while (!talk.is_done()) {
        if (talk.missing_keys()) {
            const auto keys = co_await make_keys(with, talk.missing_keys());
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
    std::shared_ptr<runtime::control_connection> connection;
    std::shared_ptr<ha::probe> probe;  ///< For probe_again().
};

/// Looks at a server once: resolves its name, connects to its addresses in order, logs in and asks.
/// Connects again if the server closes the connection without an error message.
/// Never takes longer than check_timeout, and for one address never longer than connect_timeout.
/// A wait for server_password_command may take check_timeout once more.
/// `node` and `addresses` must outlive it.
runtime::awaitable<probe_outcome> look_at(runtime::executor home, const node_config& node,
                                          look_for what, address_source& addresses,
                                          runtime::tls_context_ptr tls, unsigned skipped = 0);

/// Returns the first column of all rows of a query, on the connection of a probe that was answered.
/// After an error, that is usable only if it is errc::server_refused and `client` has not failed.
runtime::awaitable<result<std::vector<std::string>>>
query_values(runtime::control_connection& connection, sql_client& client, std::string_view sql,
             clock::time_point deadline);

/// Runs a replication check on the connection of an earlier probe, which saves the login. Without
/// an answer by `deadline`, the outcome has no connection, and is no evidence about the server.
runtime::awaitable<probe_outcome> probe_again(probe_outcome last, unsigned skipped,
                                              clock::time_point deadline);

}  // namespace pgtorii::ha
