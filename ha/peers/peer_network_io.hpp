#pragma once

#include "config/parameters/settings.hpp"
#include "config/text/secret.hpp"
#include "core/runtime/control/executor.hpp"
#include "core/runtime/control/task_group.hpp"
#include "core/runtime/loop/descriptor.hpp"
#include "core/runtime/tls/tls_context.hpp"
#include "ha/consensus/watchdog_message.hpp"
#include "ha/peers/log_throttle.hpp"
#include "protocol/scram_keys.hpp"

#include <boost/asio/io_context.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <memory>
#include <random>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace pgtorii::ha {

class peer_connection;
struct peer_connection_tls;

/// The network addresses of a watchdog node.
struct watchdog_node_address {
    int id = 0;                      ///< The N of hostnameN.
    std::vector<std::string> hosts;  ///< Tried in order: hostnameN, then heartbeat_hostnameN.
    std::uint16_t port = 0;          ///< wd_portN.
};

struct peer_network_config {
    int self = 0;
    std::vector<watchdog_node_address> members;  ///< May name `self`, too.
    config::secret key;      ///< wd_authkey; if it is empty, any host can authenticate.
    std::string settings{};  ///< The settings to compare with each peer, as text.
};

/// Carries messages between watchdog nodes. Messages may be lost, and only the newest heartbeat is
/// queued for a slow peer. Control thread only.
///
/// Each node connects to all others, and every connection is bidirectional, so two nodes
/// communicate as long as either can reach the other. A connection carries messages only after
/// peer_handshake has succeeded and both ends have compared their settings.
class peer_network {
public:
    /// The limit on unauthenticated connections. A further one evicts the oldest.
    static constexpr std::size_t unauthenticated_count_max = 32;

    /// `receive` gets messages whose sender has authenticated as message.from. It may call send()
    /// and stop(). Throws std::runtime_error if the cryptographic library has no SHA-256.
    peer_network(boost::asio::io_context& control, peer_network_config config,
                 std::function<void(watchdog_message)> receive);
    ~peer_network();
    peer_network(const peer_network&) = delete;
    peer_network& operator=(const peer_network&) = delete;

    /// Sets the TLS context for new connections (wd_ssl). Without one they are unencrypted.
    void use_tls(runtime::tls_context_ptr tls) { tls_ = std::move(tls); }
    /// After a reload: sets the settings that new connections compare, and announces them.
    void set_settings(std::string shared);
    /// Describes how the settings of a connected peer differ; empty if they do not.
    std::string different_settings(int peer_id) const;
    /// After a reload: new connections need this wd_authkey. An open connection stays until one
    /// with the new key replaces it, so the nodes can change their keys one after another.
    void set_key(const config::secret& authkey);

    /// Starts connecting to the peers, and retries indefinitely.
    void start();
    /// Takes over a connection that core::accept_from() has accepted on wd_port.
    void accept_connection(runtime::descriptor socket);

    /// Sends to message.to without blocking. The message is dropped if there is no connection.
    void send(const watchdog_message& message);
    /// Sends a text to the peer's listeners, outside the consensus. The text is also dropped if the
    /// connection is busy.
    void send_text(int peer_id, std::string_view text);
    /// Adds a listener for the texts that peers send.
    void listen(std::function<void(int peer_id, std::string_view text)> listener)
    {
        listeners_.push_back(std::move(listener));
    }
    /// Returns why a peer is not connected, or an empty string. SHOW, REST and the log display it.
    std::string connection_error(int peer_id) const;

    /// Closes all connections. Earlier messages, such as a shutdown notice, are still delivered
    /// unless the peer is slow. Call join() before destroying this object.
    void stop();
    runtime::awaitable<void> join() { return tasks_.join(); }

private:
    using connection_ptr = std::shared_ptr<peer_connection>;
    struct peer;
    struct connect_result;

    void connect_to_peers();
    void note_settings(peer& other, std::string remote);
    runtime::awaitable<void> keep_connected(peer* target);
    runtime::awaitable<connect_result> connect_to(peer& target, std::size_t host);
    runtime::awaitable<void> serve_incoming(connection_ptr connection, std::string address);
    runtime::awaitable<void> receive_from(const peer& from, connection_ptr connection);
    runtime::awaitable<void> keep_alive();
    void dispatch(const peer& from, std::span<const std::byte> bytes);
    runtime::awaitable<bool> compare_settings_with(peer& other, connection_ptr connection);
    peer_connection_tls connection_tls() const;
    void log_throttled(log_throttle& limiter, config::message_level level, const std::string& text);
    void warn(const std::string& text);
    void warn_about_peer(int peer_id, const std::string& cause, log_throttle& limiter,
                         const std::string& text);
    peer* find(int peer_id) const;

    runtime::executor home_;
    int self_;
    /// The shared key, derived from wd_authkey.
    protocol::scram_key key_;
    std::uint64_t key_change_count_ = 0;
    bool has_authkey_;
    std::string settings_;
    int announcements_left_ = 0;  // of settings_; repeated, because a text may be dropped
    runtime::tls_context_ptr tls_;
    std::uint64_t cluster_ = 0;  // the cluster ID in the last message that was sent
    std::vector<std::unique_ptr<peer>> peers_;
    std::function<void(watchdog_message)> receive_;
    std::vector<std::function<void(int, std::string_view)>> listeners_;
    std::list<connection_ptr> unauthenticated_;  // the oldest first
    log_throttle peer_log_;                      // for messages about peers
    log_throttle unauthenticated_log_;  // separate, so that it cannot crowd out those about peers
    std::minstd_rand random_{std::random_device{}()};
    runtime::task_group tasks_;
};

}  // namespace pgtorii::ha
