#pragma once

#include "config/parameters/settings.hpp"
#include "core/runtime/control/executor.hpp"
#include "core/runtime/control/task_group.hpp"
#include "core/runtime/tls/tls_context.hpp"
#include "ha/peers/peer_network_io.hpp"
#include "ha/watchdog/client_port_votes.hpp"
#include "ha/watchdog/watchdog_config.hpp"

#include <cstddef>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::ha {

/// Detects that a node is ineligible as leader although its peers reach it: its client port does
/// not respond (wd_lifecheck_method = query), or its interfaces are down
/// (wd_monitoring_interfaces_list). Control thread only.
class life_check {
public:
    using settings_ptr = std::shared_ptr<const config::settings>;
    /// Receives the reason why this node must not lead, or an empty string.
    using listener = std::function<void(const std::string& reason)>;

    /// `config` and `network` must outlive this object.
    life_check(runtime::executor home, settings_ptr settings, const watchdog_config& config,
               peer_network& network, listener notify);

    void start();
    void stop() { tasks_.stop(); }
    runtime::awaitable<void> join() { return tasks_.join(); }
    /// Applies reloaded settings from the next round on.
    void reconfigure(settings_ptr settings) { settings_ = std::move(settings); }
    /// Sets the TLS context for connections to client ports.
    void use_tls(runtime::tls_context_ptr tls) { tls_ = std::move(tls); }

private:
    runtime::awaitable<void> watch_ports();
    runtime::awaitable<void> check_ports(std::vector<const watchdog_node_config*> nodes);
    runtime::awaitable<void> ask(const watchdog_node_config* node);
    runtime::awaitable<void> watch_interfaces();
    void send_results();
    void update_eligibility();

    runtime::executor home_;
    settings_ptr settings_;
    const watchdog_config& config_;
    peer_network& network_;
    listener notify_;
    runtime::tls_context_ptr tls_;
    client_port_votes votes_;
    std::map<int, std::string> causes_;  // this round's error by node ID; empty on success
    std::size_t pending_count_ = 0;      // checks that are still running
    std::string own_cause_;              // the error of this node's own port
    std::map<int, bool> needs_proxy_header_;
    std::string interface_failure_;
    std::string ineligible_reason_;  // as last passed to the listener
    runtime::timer wake_;
    runtime::task_group tasks_;
};

}  // namespace pgtorii::ha
