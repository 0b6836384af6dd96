#pragma once

#include "protocol/startup.hpp"

#include <string_view>

namespace pgtorii::core {

/// For application_name_add_host: the parameters with "name - 10.0.0.7:4711" as application_name,
/// in PgBouncer's form. The name is made to fit what a server keeps unchanged, so that the address
/// is not cut off and the client shares its pool with others. `port` is zero for a Unix socket.
protocol::startup_parameters with_client_address(protocol::startup_parameters parameters,
                                                 std::string_view host, int port);

}  // namespace pgtorii::core
