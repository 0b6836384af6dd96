#include "protocol/server_refusal.hpp"

#include "protocol/pg_error.hpp"

namespace pgtorii::protocol {

refusal refusal_of(std::string_view code)
{
    if (code == sqlstate::cannot_connect_now || code == sqlstate::admin_shutdown ||
        code == sqlstate::crash_shutdown) {
        return refusal::closed;
    }
    // Class 53 (insufficient resources) has too_many_connections, out_of_memory and disk_full. The
    // connection limits of a role or database also belong here, since each server counts
    // separately.
    if (code.starts_with("53")) return refusal::full;
    return refusal::of_client;
}

}  // namespace pgtorii::protocol
