#pragma once

#include "config/text/secret.hpp"
#include "ha/consensus/watchdog_message.hpp"
#include "protocol/scram_keys.hpp"

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

/// Mutual authentication of watchdog nodes, and the integrity of their later messages. No I/O.
///
///     caller                              listener
///     hello: both ids, a nonce    ->
///                                 <-      challenge: its nonce
///     proof                       ->
///                                 <-      acceptance: its proof
///     signed messages            <->      signed messages
///
/// With wd_ssl, both ends first exchange the IDs in one plain message each (tls). The handshake
/// above then runs inside TLS, and each end checks that the peer's certificate matches its host
/// name. The plain message lets nodes with different wd_ssl settings report the mismatch.
///
/// A proof is an HMAC-SHA-256 with the shared key over the version, the sender's role, both IDs and
/// both nonces, so it cannot be replayed on another connection or in the other direction. The
/// caller authenticates first, so that an unauthenticated client gets nothing for an offline attack
/// on the key. The signing key of each direction is derived from the same values.
namespace pgtorii::ha {

/// Derives the shared key from wd_authkey. Throws std::runtime_error if the cryptographic library
/// has no SHA-256.
protocol::scram_key derive_watchdog_key(const config::secret& authkey);

/// Signs the messages of one direction of a connection. A signed message consists of the length (4
/// bytes), a sequence number (8 bytes), the payload, and an HMAC-SHA-256 over all of these.
class message_signer {
public:
    explicit message_signer(const protocol::scram_key& key) : key_(key) {}

    /// Appends a signed message to `out`. The payload has at most watchdog_message::bytes_max
    /// bytes; an empty one is a keepalive.
    void sign(std::span<const std::byte> message, std::string& out);

private:
    protocol::scram_key key_;
    std::uint64_t count_ = 0;
};

/// Verifies the output of a message_signer that has the same key.
class message_verifier {
public:
    explicit message_verifier(const protocol::scram_key& key) : key_(key) {}

    /// Consumes the next message from `input`. Returns nullopt if it is incomplete. After an error
    /// the connection must be closed.
    boost::system::result<std::optional<std::vector<std::byte>>, decode_error>
    open(std::string& input);

private:
    protocol::scram_key key_;
    std::uint64_t count_ = 0;
};

/// The state machine of one end of the handshake.
class peer_handshake {
public:
    static constexpr std::uint8_t version = 1;
    /// The longest handshake message; parsing never needs more input than this.
    static constexpr std::size_t message_bytes_max = 64;
    using nonce = std::array<char, 16>;  ///< Random, and never used twice.

    /// Creates the end that has opened a connection to `peer`.
    static peer_handshake of_caller(const protocol::scram_key& key, int self, int peer,
                                    const nonce& random, bool uses_tls = false);
    /// Creates the end that has accepted a connection. It admits only the IDs in `members`.
    static peer_handshake of_listener(const protocol::scram_key& key, int self,
                                      std::vector<int> members, const nonce& random,
                                      bool uses_tls = false);

    /// Consumes complete handshake messages from `input`. Signed messages that follow them are left
    /// there.
    void take(std::string& input);
    /// Returns the bytes to send now, if any. A failed handshake can have output too.
    std::string take_output() { return std::exchange(output_, {}); }

    enum class state : std::uint8_t {
        in_progress,    ///< It waits for the other end.
        starting_tls,   ///< Send take_output(), start TLS, and then call on_encrypted().
        authenticated,  ///< peer() is authenticated, and our own proof is sent or pending.
        refused,        ///< One end has rejected the other; see cause().
    };
    state current_state() const { return state_; }
    /// Continues the handshake inside TLS. `check_certificate` returns why the peer's certificate
    /// does not belong to the given node, or an empty string if it does.
    void on_encrypted(std::function<std::string(int peer_id)> check_certificate);
    bool is_caller() const { return is_caller_; }
    /// Returns the peer's ID, or -1 if it has sent none. The ID is unverified until the handshake
    /// has succeeded.
    int peer() const { return peer_; }
    /// Returns the error for the log. A mismatch has the same text for incoming and outgoing
    /// connections.
    const std::string& cause() const { return cause_; }

    /// These protect the later messages. Call them only after a successful handshake.
    message_signer signer() const;
    message_verifier verifier() const;

private:
    enum class kind : char;
    enum class refusal : char;
    enum class purpose : char;

    peer_handshake(const protocol::scram_key& key, int self, const nonce& random, bool uses_tls);

    void send_hello();

    bool take_message(std::string& input);
    bool read_caller_id(std::string_view input, kind what);
    void on_other_version(std::uint8_t peer_version);
    void on_other_kind(kind what);
    bool accepts_ids(std::string_view ids);
    void on_tls(std::string_view ids);
    void on_hello(std::string_view body);
    void on_challenge(std::string_view body);
    void on_proof(std::string_view body);
    void on_acceptance(std::string_view body);
    void on_refusal(refusal why, int peer_version);
    void send(kind what, std::string_view body);
    void refuse(refusal why, std::string cause);
    void fail(std::string cause);
    protocol::scram_key derive(purpose what) const;

    protocol::scram_key key_;
    int self_;
    int peer_ = -1;
    bool is_caller_ = false;
    bool uses_tls_;
    std::function<std::string(int)> check_certificate_;  // with TLS only
    std::vector<int> members_;
    nonce nonce_;
    std::string transcript_;  // both ids and both nonces, the caller's first
    /// The type of message that must arrive next.
    kind awaited_;
    state state_ = state::in_progress;
    std::string output_;
    std::string cause_;
};

}  // namespace pgtorii::ha
