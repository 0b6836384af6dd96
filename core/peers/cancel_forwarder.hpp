#pragma once

#include "config/parameters/settings.hpp"
#include "core/links/cancel_registry.hpp"
#include "core/peers/cancel_budget.hpp"
#include "core/peers/peer_directory.hpp"
#include "core/runtime/tls/tls_context.hpp"
#include "core/statistics/session_stats.hpp"

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <random>
#include <set>
#include <string>
#include <variant>
#include <vector>

namespace pgtorii::ha {
class peer_queries;
}

namespace pgtorii::core {

struct cancel_outcome {
    cancel_result result = cancel_result::unknown;
    std::string error{};  ///< Set if the request has failed or was throttled.
};

/// Sends a cancel request for an unknown session to all other instances, until one has the session.
/// Each peer has its own queue, so one that hangs delays no request to another. Control thread
/// only, except forward().
class cancel_forwarder {
public:
    struct request {
        cancel_key key;
        std::string client_host;
        bool is_encrypted = false;
        std::function<void(cancel_outcome)> deliver;  ///< Called once, unless `tasks` is stopped.
    };

    /// `watchdog` is null if use_watchdog is off.
    cancel_forwarder(runtime::task_group& tasks, ha::peer_queries* watchdog, int own_node);

    void configure(std::shared_ptr<const config::settings> settings, runtime::tls_context_ptr tls);
    /// Starts the search for the instance that has the session. Any thread may call it.
    void forward(request what);
    /// The names in peer_hosts whose last lookup has failed.
    std::vector<std::string> unresolved_names() const;

private:
    struct search;
    using search_ptr = std::shared_ptr<search>;
    /// The address of a peer's client port, or the ID of a watchdog node.
    using destination = std::variant<ha::socket_address, int>;
    struct peer_queue {
        std::deque<search_ptr> waiting;
        int sender_count = 0;
    };

    runtime::awaitable<> serve(request what);
    runtime::awaitable<cancel_outcome> find_owner(search_ptr state);
    void ask_new_peers(const search_ptr& state);
    void ask_host(const search_ptr& state, const peer_directory::entry& name);
    void enqueue(const search_ptr& state, const std::string& peer, const destination& where);
    runtime::awaitable<> send_queued(std::string peer, destination where);

    runtime::task_group& tasks_;
    ha::peer_queries* watchdog_;
    int own_node_;
    std::shared_ptr<const config::settings> settings_;
    runtime::tls_context_ptr tls_;
    std::uint32_t last_request_id_ = std::random_device{}();
    cancel_budget budget_;
    peer_directory directory_;
    std::set<search_ptr> searches_;
    std::map<std::string, peer_queue> queues_;  // by the peer's name in the log
};

}  // namespace pgtorii::core
