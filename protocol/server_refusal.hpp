#pragma once

#include <cstdint>
#include <string_view>

namespace pgtorii::protocol {

/// The cause for which a server rejects a login.
enum class refusal : std::uint8_t {
    of_client,  ///< The user, password or database. Neither a retry nor another server helps.
    closed,     ///< The server is starting up, recovering or shutting down.
    full,       ///< The server is out of connections or memory.
};

/// Classifies the SQLSTATE of a failed login. An unknown or empty code is attributed to the client,
/// so that the client receives the error. Source: PostgreSQL, process_startup_packet and
/// InitPostgres; appendix "Error Codes".
refusal refusal_of(std::string_view sqlstate);

/// Returns true if another server, or this one a little later, may accept the same client.
inline bool is_server_unavailable(std::string_view sqlstate)
{
    return refusal_of(sqlstate) != refusal::of_client;
}

}  // namespace pgtorii::protocol
