#include "ha/peers/peer_network_io.hpp"

#include "core/base/always_assert.hpp"
#include "core/runtime/log/log.hpp"
#include "core/runtime/tls/tls_stream.hpp"
#include "ha/client/address_source_io.hpp"
#include "ha/peers/peer_connection_io.hpp"
#include "ha/peers/peer_settings.hpp"
#include "protocol/byte_reader.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <netdb.h>
#include <stdexcept>
#include <sys/random.h>
#include <sys/socket.h>
#include <utility>

namespace pgtorii::ha {
namespace {

using namespace std::chrono_literals;

/// The delay between rounds of connection attempts to a peer doubles within these bounds.
constexpr std::chrono::milliseconds reconnect_delay_min{100};
constexpr std::chrono::milliseconds reconnect_delay_max{2000};
/// A connection that has lasted this long resets the delay.
constexpr std::chrono::seconds stable_connection_age{10};
constexpr std::chrono::seconds peer_lookup_timeout{5};

void log_peer_network(config::message_level level, std::string_view message,
                      std::string_view hint = {})
{
    runtime::log::write(level, {.application = "watchdog", .process_kind = "WATCHDOG"},
                        {.message = message, .hint = hint});
}

peer_handshake::nonce fresh_nonce()
{
    peer_handshake::nonce generated;
    if (::getrandom(generated.data(), generated.size(), 0) !=
        static_cast<ssize_t>(generated.size()))
        throw std::runtime_error{"could not generate random nonce"};
    return generated;
}

// The first byte of payloads that are not consensus messages, which begin with a different byte.
constexpr char settings_mark = 's';
constexpr char text_mark = 'w';
/// Begins a text with the settings after a reload. Older versions ignore it.
constexpr std::string_view settings_topic = "settings ";

struct remote_end {
    std::string host;  // numeric; empty if the peer has already disconnected
    int family = 0;
};

remote_end remote_end_of(const runtime::descriptor& socket)
{
    sockaddr_storage address{};
    socklen_t length = sizeof address;
    auto* const plain = reinterpret_cast<sockaddr*>(&address);
    char host[NI_MAXHOST] = "";
    if (::getpeername(socket.get(), plain, &length) != 0 ||
        ::getnameinfo(plain, length, host, sizeof host, nullptr, 0, NI_NUMERICHOST) != 0)
        return {};
    return {.host = host, .family = address.ss_family};
}

}  // namespace

/// The connections to another watchdog node.
struct peer_network::peer {
    peer(runtime::executor home, const watchdog_node_address& where)
        : id(where.id),
          port(where.port),
          wake(home)
    {
        for (const auto& host : where.hosts)
            addresses.push_back(std::make_unique<address_source>(home, host, where.port));
        hosts = where.hosts;
    }

    int id;
    int port;
    std::vector<std::string> hosts;
    std::vector<std::unique_ptr<address_source>> addresses;  // one for each host
    runtime::timer wake;      // ends the delay before the next connection attempt
    connection_ptr outgoing;  // opened by this node; null until authenticated
    connection_ptr incoming;  // opened by the peer; null until authenticated
    std::string incoming_address;
    bool reads_extensions = false;  // it understands `status` and `succession` messages
    bool reads_availability = false;
    std::string settings;    // as it has last sent them
    std::string difference;  // between those and ours
    std::string last_error = "not connected yet";
};

/// The result of one attempt to connect to a peer.
struct peer_network::connect_result {
    bool was_connected = false;  ///< The peer authenticated, and its settings are compatible.
    std::string cause;           ///< Why the connection failed or ended.
};

peer_network::peer_network(boost::asio::io_context& control, peer_network_config config,
                           std::function<void(watchdog_message)> receive)
    : home_(control.get_executor()),
      self_(config.self),
      key_(derive_watchdog_key(config.key)),
      has_authkey_(!config.key.empty()),
      settings_(std::move(config.settings)),
      receive_(std::move(receive)),
      tasks_(home_)
{
    for (const auto& each : config.members) {
        if (each.id != self_) peers_.push_back(std::make_unique<peer>(home_, each));
    }
}

peer_network::~peer_network() = default;

void peer_network::start()
{
    connect_to_peers();
    tasks_.spawn([this] { return keep_alive(); });
}

void peer_network::set_key(const config::secret& authkey)
{
    const auto key = derive_watchdog_key(authkey);
    if (protocol::is_equal(key, key_)) return;
    key_ = key;
    has_authkey_ = !authkey.empty();
    ++key_change_count_;
    connect_to_peers();
}

void peer_network::connect_to_peers()
{
    if (!has_authkey_ && !tls_) {
        log_peer_network(
            config::message_level::warning,
            "wd_authkey is empty: any host that can reach wd_port can act as a watchdog node",
            "Set the same wd_authkey on all watchdog nodes, or enable wd_ssl.");
    }
    for (const auto& each : peers_) {
        if (each->hosts.empty()) continue;  // wait for the peer to connect
        tasks_.spawn([this, target = each.get()] { return keep_connected(target); });
    }
}

void peer_network::stop()
{
    tasks_.stop();
    for (const auto& each : peers_) {
        for (auto* const connection : {&each->outgoing, &each->incoming}) {
            if (const auto ended = std::exchange(*connection, nullptr))
                ended->end("this node is shutting down");
        }
    }
    unauthenticated_.clear();
}

void peer_network::accept_connection(runtime::descriptor socket)
{
    const auto from = remote_end_of(socket);
    // Evicted connections stay in the list until their tasks end, so the hard limit is higher.
    if (tasks_.is_stopped() || from.host.empty() ||
        unauthenticated_.size() >= 2 * unauthenticated_count_max)
        return;
    if (unauthenticated_.size() >= unauthenticated_count_max) {
        const auto oldest = std::ranges::find_if(
            unauthenticated_, [](const auto& each) { return !each->has_ended(); });
        if (oldest != unauthenticated_.end())
            (*oldest)->refuse(
                fmt::format("too many unauthenticated watchdog connections (limit {})",
                            unauthenticated_count_max));
    }
    std::vector<int> members;
    for (const auto& each : peers_) members.push_back(each->id);
    try {
        peer_connection::socket stream{home_};
        const boost::asio::generic::stream_protocol protocol{from.family, 0};
        stream.assign(protocol, socket.get());
        static_cast<void>(socket.release());
        auto handshake = peer_handshake::of_listener(key_, self_, std::move(members), fresh_nonce(),
                                                     tls_ != nullptr);
        const auto connection = std::make_shared<peer_connection>(
            std::move(stream), std::move(handshake), connection_tls());
        unauthenticated_.push_back(connection);
        tasks_.spawn(
            [this, connection, host = from.host] { return serve_incoming(connection, host); });
    } catch (const std::runtime_error& exception) {
        log_throttled(unauthenticated_log_, config::message_level::warning,
                      fmt::format("could not accept watchdog connection from {}: {}", from.host,
                                  exception.what()));
    }
}

void peer_network::send(const watchdog_message& message)
{
    const auto* const to = find(message.to);
    always_assert(to != nullptr && message.from == self_);
    cluster_ = message.cluster;
    if (is_extension(message) && !to->reads_extensions) return;
    for (const auto& connection : {to->outgoing, to->incoming}) {
        if (!connection || connection->has_ended()) continue;
        return to->reads_availability ? connection->send(message)
                                      : connection->send(without_availability(message));
    }
}

void peer_network::send_text(int peer_id, std::string_view text)
{
    const auto* const to = find(peer_id);
    always_assert(to != nullptr);
    for (const auto& connection : {to->outgoing, to->incoming}) {
        if (connection && !connection->has_ended())
            return connection->send_text(text_mark + std::string{text});
    }
}

void peer_network::set_settings(std::string shared)
{
    if (shared != settings_) announcements_left_ = 3;
    settings_ = std::move(shared);
    for (const auto& each : peers_) note_settings(*each, each->settings);
}

void peer_network::note_settings(peer& other, std::string remote)
{
    other.settings = std::move(remote);
    other.difference = compare_settings(settings_, other.settings).notice;
}

std::string peer_network::different_settings(int peer_id) const
{
    return connection_error(peer_id).empty() ? find(peer_id)->difference : std::string{};
}

std::string peer_network::connection_error(int peer_id) const
{
    const auto* const found = find(peer_id);
    if (!found) return "it is not configured";
    return found->outgoing || found->incoming ? "" : found->last_error;
}

peer_network::peer* peer_network::find(int peer_id) const
{
    const auto found =
        std::ranges::find_if(peers_, [peer_id](const auto& each) { return each->id == peer_id; });
    return found == peers_.end() ? nullptr : found->get();
}

/// Logs the same text at most once a minute.
void peer_network::log_throttled(log_throttle& limiter, config::message_level level,
                                 const std::string& text)
{
    if (limiter.should_log(text, clock::now())) log_peer_network(level, text);
}

void peer_network::warn(const std::string& text)
{
    log_throttled(peer_log_, config::message_level::warning, text);
}

/// Logs a cause once for each peer, although incompatible nodes find it in both directions.
/// Unauthenticated clients have their own `limiter`, so that they cannot suppress other messages.
void peer_network::warn_about_peer(int peer_id, const std::string& cause, log_throttle& limiter,
                                   const std::string& text)
{
    const auto now = clock::now();
    const auto what = fmt::format("{}: {}", peer_id, cause);
    if (peer_log_.has(what, now) || unauthenticated_log_.has(what, now)) return;
    if (limiter.should_log(what, now)) log_peer_network(config::message_level::warning, text);
}

peer_connection_tls peer_network::connection_tls() const
{
    if (!tls_) return {};
    return {.context = tls_, .name_of = [this](int peer_id) {
                const auto* const found = find(peer_id);
                return found && !found->hosts.empty() ? found->hosts.front() : std::string{};
            }};
}

/// Exchanges the settings, as the first signed message. Returns false if the connection has ended.
runtime::awaitable<bool> peer_network::compare_settings_with(peer& other, connection_ptr connection)
{
    connection->send_text(settings_mark + settings_);
    const auto first = co_await connection->receive();
    if (!first) co_return false;
    const auto remote = protocol::as_text(*first);
    if (!remote.starts_with(settings_mark)) {
        connection->refuse("remote node did not send its settings first");
        co_return false;
    }
    const auto found = compare_settings(settings_, remote.substr(1));
    if (!found.refusal.empty()) {
        connection->refuse(found.refusal);
        co_return false;
    }
    note_settings(other, std::string{remote.substr(1)});
    other.reads_extensions = reads_extensions(remote.substr(1));
    other.reads_availability = reads_availability(remote.substr(1));
    if (!found.notice.empty()) {
        warn_about_peer(
            other.id, found.notice, peer_log_,
            fmt::format("watchdog node {} has different settings, and the leader's apply: {}",
                        other.id, found.notice));
    }
    co_return true;
}

/// Keeps reconnecting to a peer, until set_key() starts a new task for that.
runtime::awaitable<void> peer_network::keep_connected(peer* target)
{
    clock::duration pause = reconnect_delay_min;
    const auto key_number = key_change_count_;
    while (!tasks_.is_stopped() && key_number == key_change_count_) {
        const auto begun = clock::now();
        std::string last_error;
        bool was_connected = false;
        for (std::size_t host = 0; host < target->hosts.size() && !was_connected; ++host) {
            const auto outcome = co_await connect_to(*target, host);
            if (key_number != key_change_count_) co_return;
            was_connected = outcome.was_connected;
            if (was_connected) last_error.clear();
            if (!last_error.empty()) last_error += "; ";
            last_error += outcome.cause;
        }
        target->last_error = std::move(last_error);
        if (was_connected && clock::now() - begun >= stable_connection_age)
            pause = reconnect_delay_min;
        // Jitter keeps nodes that were started together from retrying in lockstep.
        std::uniform_real_distribution<> jitter{0.5, 1};
        target->wake.expires_after(
            std::chrono::duration_cast<clock::duration>(pause * jitter(random_)));
        pause = std::min<clock::duration>(2 * pause, reconnect_delay_max);
        const auto woken = co_await target->wake.async_wait(runtime::tuple_token);
        static_cast<void>(woken);
    }
}

/// Connects to one host name of a peer, and receives messages until the connection ends.
runtime::awaitable<peer_network::connect_result> peer_network::connect_to(peer& target,
                                                                          std::size_t host)
{
    const auto name =
        fmt::format("watchdog node {} at {}:{}", target.id, target.hosts[host], target.port);
    const auto key_number = key_change_count_;
    const auto found = co_await target.addresses[host]->resolve(clock::now() + peer_lookup_timeout);
    connect_result outcome;
    if (!found) outcome.cause = found.error().message();
    const auto addresses = found ? *found : std::vector<socket_address>();
    bool has_answered = false;
    for (const auto& address : addresses) {
        auto handshake =
            peer_handshake::of_caller(key_, self_, target.id, fresh_nonce(), tls_ != nullptr);
        const auto connection = std::make_shared<peer_connection>(
            peer_connection::socket(home_), std::move(handshake), connection_tls());
        const bool answers = co_await connection->connect(address);
        if (answers) outcome.was_connected = co_await connection->shake_hands();
        if (outcome.was_connected)
            outcome.was_connected = co_await compare_settings_with(target, connection);
        if (outcome.was_connected) {
            log_throttled(peer_log_, config::message_level::log, "connected to " + name);
            if (const auto older = std::exchange(target.outgoing, connection))
                older->end("replaced by a newer connection");
            co_await receive_from(target, connection);
            if (target.outgoing == connection) target.outgoing = nullptr;
        }
        // An error from the peer itself is more useful than a failure to reach its other addresses.
        if (answers || !has_answered) outcome.cause = connection->cause();
        has_answered = has_answered || answers;
        if (outcome.was_connected) break;
    }
    if (tasks_.is_stopped() || key_number != key_change_count_) co_return outcome;
    const auto* const what = outcome.was_connected ? "lost connection to" : "could not connect to";
    warn_about_peer(target.id, outcome.cause, peer_log_,
                    fmt::format("{} {}: {}", what, name, outcome.cause));
    co_return outcome;
}

/// Authenticates an incoming connection, and then receives its messages until it ends.
runtime::awaitable<void> peer_network::serve_incoming(connection_ptr connection,
                                                      std::string address)
{
    const bool is_authenticated = co_await connection->shake_hands();
    unauthenticated_.remove(connection);
    auto* const from = find(connection->peer());
    always_assert(!is_authenticated || from != nullptr);
    const bool is_accepted = is_authenticated && co_await compare_settings_with(*from, connection);
    if (!is_accepted) {
        if (!connection->has_refused()) co_return;
        const auto name = from ? fmt::format("{} (watchdog node {})", address, from->id) : address;
        const auto text = fmt::format("rejected connection from {}: {}", name, connection->cause());
        if (from)
            warn_about_peer(from->id, connection->cause(), unauthenticated_log_, text);
        else
            log_throttled(unauthenticated_log_, config::message_level::warning, text);
        co_return;
    }
    if (from->incoming) {
        if (from->incoming_address != address) {
            warn(fmt::format("watchdog node {} connects from both {} and {}: two hosts may "
                             "have the same pgpool_node_id",
                             from->id, from->incoming_address, address));
        }
        from->incoming->end("replaced by a newer connection");
    }
    from->incoming = connection;
    from->incoming_address = address;
    from->wake.cancel();  // the peer is up, so connect to it now
    co_await receive_from(*from, connection);
    if (from->incoming == connection) from->incoming = nullptr;
    if (connection->has_refused()) {
        warn(fmt::format("closed connection of watchdog node {} from {}: {}", from->id, address,
                         connection->cause()));
    }
}

runtime::awaitable<void> peer_network::receive_from(const peer& from, connection_ptr connection)
{
    for (;;) {
        const auto bytes = co_await connection->receive();
        if (!bytes) co_return;
        dispatch(from, *bytes);
    }
}

/// Dispatches a payload that is verified to come from this peer.
void peer_network::dispatch(const peer& from, std::span<const std::byte> bytes)
{
    if (protocol::as_text(bytes).starts_with(text_mark)) {
        const auto text = protocol::as_text(bytes).substr(1);
        if (text.starts_with(settings_topic))
            return note_settings(*find(from.id), std::string{text.substr(settings_topic.size())});
        for (const auto& each : listeners_) each(from.id, text);
        return;
    }
    auto message = decode_watchdog_message(bytes);
    if (message.has_error()) {
        warn(fmt::format("ignoring message from watchdog node {}: {}", from.id,
                         message.error().cause));
    } else if (message->from != from.id || message->to != self_) {
        warn(fmt::format(
            "ignoring message from watchdog node {}: it is addressed from node {} to node {}",
            from.id, message->from, message->to));
    } else {
        if (cluster_ != 0 && message->cluster != 0 && message->cluster != cluster_) {
            warn(fmt::format("watchdog node {} belongs to another cluster: its state file "
                             "pgtorii_ha has a different cluster identifier",
                             from.id));
        }
        receive_(std::move(*message));
    }
}

runtime::awaitable<void> peer_network::keep_alive()
{
    runtime::timer beat{home_};
    for (;;) {
        beat.expires_after(peer_connection::keepalive_interval);
        const auto woken = co_await beat.async_wait(runtime::tuple_token);
        static_cast<void>(woken);
        for (const auto& each : peers_) {
            if (each->outgoing) each->outgoing->keep_alive();
            if (each->incoming) each->incoming->keep_alive();
            if (announcements_left_ > 0)
                send_text(each->id, std::string{settings_topic} + settings_);
        }
        if (announcements_left_ > 0) --announcements_left_;
    }
}

}  // namespace pgtorii::ha
