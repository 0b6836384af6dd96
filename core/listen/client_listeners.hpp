#pragma once

#include "config/parameters/settings.hpp"
#include "core/listen/listener.hpp"

#include <vector>

namespace pgtorii::core {

/// Adds the sockets that `settings` ask for to those of the service manager, and logs them all. An
/// inherited socket replaces the configured ones of its kind. Throws listen_failure.
std::vector<listening_socket> open_client_listeners(std::vector<listening_socket> inherited,
                                                    const config::settings& settings);

}  // namespace pgtorii::core
