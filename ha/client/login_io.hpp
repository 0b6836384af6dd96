#pragma once

#include "core/runtime/net/control_connection.hpp"
#include "core/runtime/tls/tls_context.hpp"
#include "ha/client/sql_client.hpp"
#include "ha/view/cluster_view.hpp"

#include <chrono>
#include <string>
#include <vector>

namespace pgtorii::ha {

struct login_target {
    std::vector<socket_address> addresses;
    std::string host;  ///< As configured.
    int port = 0;
    runtime::tls_context_ptr tls;
    std::chrono::milliseconds connect_timeout{};
    /// The name that the server's certificate must have, if that is not `host`.
    std::string ssl_name{};
    /// Bytes to send before anything else, such as a PROXY protocol header.
    std::string preamble{};

    const std::string& certificate_name() const { return ssl_name.empty() ? host : ssl_name; }
};

/// Connects, and logs `client` in. Every internal connection to a server begins
/// here, so that server_password_command applies. The error is that of the connection; a failure of
/// the command counts as a rejected login, which `client` reports.
///
/// Waits for passwords until `deadline`. Each login attempt gets the full timeout again, because
/// that wait is not the server's fault.
runtime::awaitable<error_code> connect_and_log_in(runtime::control_connection& connection,
                                                  sql_client& client, const login_target& target,
                                                  clock::time_point deadline);

/// Like connect_and_log_in(), for a connection that is already open.
runtime::awaitable<error_code> complete_login(runtime::control_connection& connection,
                                              sql_client& client, const login_target& target,
                                              clock::time_point deadline);

}  // namespace pgtorii::ha
