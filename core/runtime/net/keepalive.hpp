#pragma once

#include "config/parameters/settings.hpp"

namespace pgtorii::runtime {

/// Applies tcp_keepalives_* and tcp_user_timeout. Connections inherit them from a listening socket;
/// a Unix socket is left as it is.
void set_keepalive_times(int socket, const config::settings& values);

}  // namespace pgtorii::runtime
