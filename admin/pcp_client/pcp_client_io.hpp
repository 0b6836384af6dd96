#pragma once

#include "admin/pcp_client/pcp_client_conversation.hpp"
#include "core/runtime/descriptor.hpp"

#include <chrono>
#include <iosfwd>
#include <string>

namespace pgtorii::admin::pcp_client {

/// A connection to a PCP server.
struct connection {
    runtime::descriptor socket;
    /// What the password file calls the server.
    std::string host;
};

/// Waits until a server takes the connection. `host` may be a directory, or empty: then a Unix
/// socket is looked for where Pgpool-II has it. Throws refused. A `limit` other than zero applies
/// to the connection attempt and to each later read and write.
connection connect_to(const std::string& host, int port, std::chrono::seconds limit = {});

/// Runs the conversation to its end. Writes the output of --debug to `trace`, unless that is null.
/// Throws refused if the connection ends before.
void run_conversation(conversation& exchange, const runtime::descriptor& socket,
                      std::ostream* trace);

/// Tells the server that nothing more will come.
void send_terminate(const runtime::descriptor& socket, std::ostream* trace);

}  // namespace pgtorii::admin::pcp_client
