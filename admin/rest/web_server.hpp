#pragma once

#include "admin/rest/web_message.hpp"
#include "admin/rest/web_routes.hpp"
#include "admin/server/admin_listener.hpp"
#include "core/process/operations.hpp"

#include <string>

namespace pgtorii::admin {

/// Serves the status page, REST and metrics, performing the I/O for web_message and web_routes.
/// Control thread only.
class web_server {
public:
    /// pcp.conf is read at every login. `proxy` must outlive this object.
    web_server(core::operations& proxy, const core::command_line& command_line,
               const problems::supervisor_reports& supervisors);

    /// Opens the sockets, and serves clients until pgtorii stops. A witness (a watchdog node that
    /// only votes) opens only the Unix sockets for pgtorii's subcommands. Call it while the PID
    /// file is locked.
    void start();

private:
    struct client_state;

    runtime::awaitable<> serve(admin_listener::client& admitted, bool is_local);
    runtime::awaitable<bool> process_input(client_state& client);
    runtime::awaitable<web_response> answer(client_state& client, const web_request& request);
    runtime::awaitable<web_response> refuse(client_state& client, const web_request& request,
                                            const web_identity& identity);
    runtime::awaitable<> delay_denial(client_state& client, const web_identity& identity);

    core::operations& proxy_;
    web_service service_;
    std::string users_file_;
    admin_listener listener_;
    // For pgtorii's subcommands. It is separate, so that a flood on the REST port cannot block it.
    admin_listener control_listener_;
};

}  // namespace pgtorii::admin
