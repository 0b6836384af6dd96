#pragma once

#include "core/links/idle_leases.hpp"
#include "core/links/link_pool.hpp"
#include "core/links/server_dial.hpp"
#include "core/login/credential.hpp"
#include "core/runtime/loop/awaited_value.hpp"
#include "core/runtime/loop/side_threads.hpp"
#include "core/runtime/loop/worker.hpp"
#include "core/runtime/tls/tls_context.hpp"
#include "core/settings/shared_settings.hpp"
#include "ha/view/cluster_view.hpp"

#include <map>
#include <memory>

namespace pgtorii::ha {
class password_source;
}

namespace pgtorii::core {

using awaited_keys = runtime::awaited_value<result<protocol::scram_client_keys>>;

/// A worker's context for opening server connections, and its idle connections. Only that worker
/// uses it; the control thread posts functions to the worker.
class link_home {
public:
    /// SCRAM keys are derived on the threads of `calculations`.
    link_home(runtime::worker& worker_loop, link_pool& shared_links,
              runtime::side_threads& calculations, settings_ptr first_settings,
              runtime::tls_contexts first_tls, ha::cluster_view_ptr first_view);
    link_home(const link_home&) = delete;
    link_home& operator=(const link_home&) = delete;

    runtime::worker& loop;
    link_pool& links;
    settings_ptr settings;
    runtime::tls_contexts tls;  ///< For new connections.
    ha::cluster_view_ptr view;
    /// Grows when a defined name gets other hosts or another database. The pools of an earlier
    /// edition open no connection, and their sessions move to new ones.
    std::uint32_t edition = 0;
    idle_leases idle;                          ///< The idle connections that this worker keeps.
    ha::password_source* passwords = nullptr;  ///< Set before the worker runs.

    /// Returns the endpoint of a node. It has no addresses if the node does not exist or its name
    /// does not resolve.
    server_place place_of(int node) const;
    /// Returns the endpoint for a new connection. Of several hosts, the one whose turn it is comes
    /// first.
    server_place place_for(const server_connection& link) const;
    /// With load_balance_hosts=disable, makes the pool stay with a host that has answered, or leave
    /// one that has not.
    void note_host(const pool& of, std::string_view host, bool has_answered) const;
    /// Returns the endpoint of an open connection. A cancel request must reach the same server.
    server_place place_of(const server_connection& link) const;
    /// Delivers the SCRAM keys of a password for a server's salt: at once if they are cached, and
    /// otherwise from a background thread.
    void derive_keys(const credential_ptr& known, const protocol::scram_client::derivation& wanted,
                     const awaited_keys& into);
    /// Returns the same credential for each use of a password from `passwords`, so that its keys
    /// are derived once.
    credential_ptr credential_of(const std::shared_ptr<const config::secret>& password);

private:
    runtime::side_threads& calculations_;
    std::map<std::weak_ptr<const config::secret>, credential_ptr, std::owner_less<>> credentials_;
};

}  // namespace pgtorii::core
