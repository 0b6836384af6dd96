#pragma once

#include "core/runtime/loop/task.hpp"
#include "core/session/parts/client.hpp"
#include "core/session/startup/client_wait.hpp"

#include <cstdint>

namespace pgtorii::core {

enum class header_status : std::uint8_t {
    accepted,
    missing,  ///< The connection may only start TLS and send another instance's cancel request.
    failed,   ///< The connection is over.
};

/// Consumes the PROXY protocol header, and gives the client the address in it.
runtime::task<header_status> read_proxy_header(client& client, client_wait& wait);

void refuse_without_proxy_header(client& client);

}  // namespace pgtorii::core
