#pragma once

#include "config/parameters/settings.hpp"
#include "config/text/secret.hpp"
#include "core/runtime/descriptor.hpp"
#include "core/runtime/executor.hpp"
#include "core/runtime/task_group.hpp"
#include "core/runtime/tls_context.hpp"
#include "ha/consensus/member_message.hpp"
#include "ha/peers/complaint_list.hpp"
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

/// Where a member is reached.
struct member_place {
    int id = 0;                      ///< The N of hostnameN.
    std::vector<std::string> hosts;  ///< Tried in turn: hostnameN, then those of its heartbeat.
    std::uint16_t port = 0;          ///< wd_portN.
};

struct member_network_config {
    int self = 0;
    std::vector<member_place> members;  ///< May name `self`, too.
    config::secret key;                 ///< wd_authkey; empty: everyone is believed.
    std::string settings{};             ///< See shared_settings_of().
};

/// Brings messages between the members of a watchdog: control thread only. A message may get lost;
/// of heartbeats that wait for a slow member the newest is kept.
///
/// Each member connects to all others, and both ends speak on every connection: two members talk as
/// long as one of them reaches the other. Nothing is believed before member_handshake is over, and
/// nothing else is said before both have compared their settings.
class member_network {
public:
    /// Strangers that may try to prove themselves at a time. With one more, the oldest has to go.
    static constexpr std::size_t stranger_count_max = 32;

    /// `receive` gets messages whose sender has proven that he is message.from. It may call send()
    /// and stop(). Throws std::runtime_error if the cryptographic library has no SHA-256.
    member_network(boost::asio::io_context& control, member_network_config config,
                   std::function<void(member_message)> receive);
    ~member_network();
    member_network(const member_network&) = delete;
    member_network& operator=(const member_network&) = delete;

    /// wd_ssl: for new connections. Null, or never called: they are plain text.
    void use_tls(runtime::tls_context_ptr tls) { tls_ = std::move(tls); }
    /// After a reload: for new connections.
    void set_settings(std::string shared) { settings_ = std::move(shared); }
    /// After a reload: new connections need this wd_authkey. An open connection stays until one
    /// with the new key replaces it, so the nodes can change their keys one after another.
    void set_key(const config::secret& authkey);

    /// Begins to connect to the others, and never gives up.
    void start();
    /// A connection to wd_port, as core::accept_from() hands it over.
    void take_in(runtime::descriptor socket);

    /// To message.to; never blocks. Lost while there is no connection.
    void send(const member_message& message);
    /// A few words besides, for who listens there; lost also while the connection is busy.
    void say(int member, std::string_view words);
    /// `hear` gets the words of others from now on, as do the earlier listeners.
    void listen(std::function<void(int member, std::string_view words)> hear)
    {
        listeners_.push_back(std::move(hear));
    }
    /// Why a member is not connected; empty: it is. For SHOW, REST and the log.
    std::string trouble_with(int member) const;

    /// Ends all connections. What was sent before, a farewell for example, still goes out, unless
    /// the other end is slow. Then join(), before the network is destroyed.
    void stop();
    runtime::awaitable<void> join() { return tasks_.join(); }

private:
    using line_ptr = std::shared_ptr<peer_connection>;
    struct peer;
    struct call_outcome;

    void connect_to_peers();
    runtime::awaitable<void> reach(peer* at);
    runtime::awaitable<call_outcome> call(peer& at, std::size_t host);
    runtime::awaitable<void> serve_stranger(line_ptr line, std::string address);
    runtime::awaitable<void> listen_to(const peer& from, line_ptr line);
    runtime::awaitable<void> keep_alive();
    void take(const peer& from, std::span<const std::byte> bytes);
    runtime::awaitable<bool> compare_settings_with(peer& other, line_ptr line);
    peer_connection_tls line_tls() const;
    void tell(complaint_list& told, config::message_level level, const std::string& text);
    void complain(const std::string& text);
    void complain_of(int member, const std::string& cause, complaint_list& told,
                     const std::string& text);
    peer* find(int member) const;

    runtime::executor home_;
    int self_;
    protocol::scram_key key_;
    std::uint64_t key_change_count_ = 0;
    bool has_authkey_;
    std::string settings_;
    runtime::tls_context_ptr tls_;
    std::uint64_t cluster_ = 0;  // of the last message that was sent
    std::vector<std::unique_ptr<peer>> peers_;
    std::function<void(member_message)> receive_;
    std::vector<std::function<void(int, std::string_view)>> listeners_;
    std::list<line_ptr> strangers_;     // the oldest first
    complaint_list told_;               // of members
    complaint_list told_of_strangers_;  // apart, so that they can't keep the others out of the log
    std::minstd_rand random_{std::random_device{}()};
    runtime::task_group tasks_;
};

}  // namespace pgtorii::ha
