#pragma once

#include "core/runtime/control/executor.hpp"
#include "core/runtime/tls/tls_context.hpp"
#include "ha/client/probe.hpp"
#include "ha/view/cluster_config.hpp"
#include "protocol/scram_client.hpp"

#include <optional>

namespace pgtorii::admin {

/// Logs in to `node`, runs the probe `what`, and disconnects. `node` must outlive the call.
runtime::awaitable<ha::observation> probe_once(runtime::executor executor,
                                               const ha::node_config& node, ha::look_for what,
                                               runtime::tls_context_ptr tls);

/// The authentication that a server requires of a user.
struct server_challenge {
    bool wants_password = false;
    /// The salt and iteration count of the stored verifier; nullopt if the method is not SCRAM.
    std::optional<protocol::scram_client::derivation> scram;
};

/// Begins a login as `node.login`, and disconnects before sending a password. The result is empty
/// if the server is unreachable or rejects the connection at once.
runtime::awaitable<server_challenge>
read_auth_challenge(runtime::executor executor, ha::node_config node, runtime::tls_context_ptr tls);

}  // namespace pgtorii::admin
