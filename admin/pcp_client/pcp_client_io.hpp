#pragma once

#include "admin/pcp_client/pcp_client_conversation.hpp"
#include "core/runtime/loop/descriptor.hpp"

#include <chrono>
#include <iosfwd>
#include <string>

namespace pgtorii::admin::pcp_client {

/// A connection to a PCP server.
struct connection {
    runtime::descriptor socket;
    /// The host name to look up in the password file.
    std::string host;
};

/// Connects to a PCP server, and throws on failure. `host` may be a socket directory, or empty for
/// Pgpool-II's default directories. A nonzero `limit` is the timeout for the connection attempt and
/// for each later read and write.
connection connect_to(const std::string& host, int port, std::chrono::seconds limit = {});

/// Runs the exchange to its end. Writes the output of --debug to `trace`, unless that is null.
/// Throws if the connection closes early.
void run_conversation(conversation& exchange, const runtime::descriptor& socket,
                      std::ostream* trace);

/// Sends the packet that ends the session.
void send_terminate(const runtime::descriptor& socket, std::ostream* trace);

}  // namespace pgtorii::admin::pcp_client
