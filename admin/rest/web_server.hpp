#pragma once

#include "admin/rest/web_message.hpp"
#include "admin/rest/web_routes.hpp"
#include "admin/server/admin_connection.hpp"
#include "core/listener.hpp"
#include "core/operations.hpp"

#include <memory>
#include <string>
#include <vector>

namespace pgtorii::admin {

/// Serves the status page, REST and metrics: the sockets of web_message and web_routes. Belongs to
/// the control thread.
class web_server {
public:
    /// `users_file`: pcp.conf, which is read at every login. `gate` must outlive this object.
    web_server(core::operations& gate, std::string config_file, std::string users_file);

    /// Opens the sockets, and serves until the gate stops. A socket that can't be had is a warning.
    void start();

private:
    struct guest;

    void open_listeners();
    void take_in(core::arrival client);
    runtime::awaitable<> serve(std::shared_ptr<guest> who);
    runtime::awaitable<bool> take_step(guest& who);
    runtime::awaitable<web_answer> answer(guest& who, const web_request& request);
    runtime::awaitable<web_answer> refuse(guest& who, const web_request& request,
                                          const web_visitor& visitor);

    core::operations& gate_;
    web_house house_;
    std::string users_file_;
    std::vector<core::listening_socket> listeners_;
    guest_list guests_;
};

}  // namespace pgtorii::admin
