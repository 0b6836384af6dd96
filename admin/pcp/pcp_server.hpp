#pragma once

#include "admin/pcp/pcp_conversation.hpp"
#include "admin/problems/supervisor_reports.hpp"
#include "admin/server/admin_listener.hpp"
#include "core/process/operations.hpp"
#include "core/runtime/log/log.hpp"

#include <string>
#include <string_view>

namespace pgtorii::admin {

/// The PCP server, which performs the I/O for pcp_conversation and pcp_commands. Control thread
/// only.
class pcp_server {
public:
    /// `users_file` is pcp.conf, which is read at every login. The references must outlive this
    /// object.
    pcp_server(core::operations& proxy, std::string users_file,
               problems::supervisor_reports& supervisors);

    /// Opens the sockets, and serves clients until pgtorii stops.
    void start();

private:
    struct client_state;

    runtime::awaitable<> serve(admin_listener::client& admitted);
    runtime::awaitable<bool> process_input(client_state& client);
    runtime::awaitable<bool> execute(client_state& client);
    runtime::awaitable<> log_rejection(client_state& client, bool is_denial);
    static void log_client(const client_state& client, config::message_level level,
                           runtime::log::entry what);

    core::operations& proxy_;
    problems::supervisor_reports& supervisors_;
    std::string users_file_;
    admin_listener listener_;
};

}  // namespace pgtorii::admin
