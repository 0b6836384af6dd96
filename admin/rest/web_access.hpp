#pragma once

#include "admin/rest/web_message.hpp"
#include "config/auth/pcp_conf.hpp"
#include "config/parameters/settings.hpp"

#include <cstdint>
#include <functional>
#include <string>

namespace pgtorii::admin {

/// The access level of a client. Each level includes the previous ones.
enum class web_access_level : std::uint8_t { none, read, act };

struct web_identity {
    web_access_level access = web_access_level::none;
    std::string name{};      ///< A user in pcp.conf, or a placeholder such as "(token)".
    bool is_denied = false;  ///< The client has sent invalid credentials.
};

/// Authenticates a client by its Authorization header: a user and password from pcp.conf (Basic),
/// or a token (Bearer). `load_users` is called only if it is needed.
web_identity authenticate_client(const std::string& authorization, const config::settings& settings,
                                 const std::function<config::pcp_users()>& load_users);

/// Returns true for a cross-site request, to which a browser may add the user's credentials
/// automatically.
bool is_cross_site(const web_request& request);

/// Returns a 401 response. Its challenge makes a browser show a login dialog for a page, but not
/// for a script's request.
web_response unauthorized_response(const web_request& request);

}  // namespace pgtorii::admin
