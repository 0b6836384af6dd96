#pragma once

#include "admin/rest/web_message.hpp"
#include "config/auth/pcp_conf.hpp"
#include "config/parameters/settings.hpp"

#include <cstdint>
#include <functional>
#include <string>

namespace pgtorii::admin {

/// What a client may do; each includes those before it.
enum class web_right : std::uint8_t { none, read, act };

struct web_visitor {
    web_right right = web_right::none;
    std::string name{};      ///< Of a user of pcp.conf, or what stands for one.
    bool is_denied = false;  ///< It has shown credentials, and they are wrong.
};

/// Who a client is, by the field Authorization: a user of pcp.conf with the password (Basic), or
/// who has one of the tokens (Bearer). `load_users` is called only when it is needed.
web_visitor find_visitor(const std::string& authorization, const config::settings& settings,
                         const std::function<config::pcp_users()>& load_users);

/// Whether a page of another site makes this request in a user's browser, which may add the user's
/// credentials by itself.
bool is_from_other_site(const web_request& request);

/// Asks for credentials. A browser shows a window of its own for a page, and none for its scripts.
web_answer ask_for_credentials(const web_request& request);

}  // namespace pgtorii::admin
