#pragma once

#include "admin/pcp/pcp_conversation.hpp"
#include "admin/server/admin_connection.hpp"
#include "core/listener.hpp"
#include "core/operations.hpp"
#include "core/runtime/log.hpp"

#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::admin {

/// Serves PCP: the sockets of pcp_conversation and pcp_commands. Belongs to the control thread.
class pcp_server {
public:
    /// `users_file`: pcp.conf, which is read at every login. `gate` must outlive this object.
    pcp_server(core::operations& gate, std::string users_file);

    /// Opens the sockets, and serves until the gate stops. A socket that can't be had is a warning.
    void start();

private:
    struct guest;

    void open_listeners();
    void take_in(core::arrival client);
    runtime::awaitable<> serve(std::shared_ptr<guest> who);
    runtime::awaitable<bool> take_step(guest& who);
    runtime::awaitable<bool> obey(guest& who);
    runtime::awaitable<> tell_refusal(guest& who, bool is_denial);
    static void log_guest(const guest& who, config::message_level level, runtime::log::entry what);

    core::operations& gate_;
    std::string users_file_;
    std::vector<core::listening_socket> listeners_;
    guest_list guests_;
};

}  // namespace pgtorii::admin
