#pragma once

#include "config/text/secret.hpp"
#include "ha/consensus/member_message.hpp"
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

/// How members of a watchdog prove themselves to each other, and protect what they say after it.
/// Pure: bytes in, bytes out.
///
///     caller                              listener
///     hello: both ids, a nonce    ->
///                                 <-      challenge: its nonce
///     proof                       ->
///                                 <-      welcome: its proof
///     sealed messages            <->      sealed messages
///
/// With wd_ssl both ends first say who they are in one plain message each (tls); all that follows,
/// the same words as without it, is inside of TLS, and the listener looks whether the caller's
/// certificate names that member. One without TLS and one with it so learn why they can't talk.
///
/// A proof is HMAC-SHA-256 with the members' key over the version, the role of who proves himself,
/// both ids and both nonces: it fits no other connection, and not the other direction. The caller
/// proves himself first, so that strangers get nothing by which they could try keys. The keys that
/// seal messages follow from the same, one for each direction.
namespace pgtorii::ha {

/// The key that all members have, made from wd_authkey. Throws std::runtime_error if the
/// cryptographic library has no SHA-256.
protocol::scram_key member_key_of(const config::secret& authkey);

/// Protects the messages of one direction of one connection. A sealed message: its length (4
/// bytes), its number in the connection (8), itself, and an HMAC-SHA-256 over all that.
class message_sealer {
public:
    explicit message_sealer(const protocol::scram_key& key) : key_(key) {}

    /// Appends a message, of member_message::bytes_max at most, to what will be sent. An empty one
    /// says that its sender lives.
    void seal(std::span<const std::byte> message, std::string& out);

private:
    protocol::scram_key key_;
    std::uint64_t count_ = 0;
};

/// Reads what a message_sealer with the same key has made.
class message_opener {
public:
    explicit message_opener(const protocol::scram_key& key) : key_(key) {}

    /// Takes the next message off the head of `input`; nullopt: more of it has to come. After an
    /// error the connection is of no use any more.
    boost::system::result<std::optional<std::vector<std::byte>>, unreadable>
    open(std::string& input);

private:
    protocol::scram_key key_;
    std::uint64_t count_ = 0;
};

/// One end of the conversation until both have proven themselves.
class member_handshake {
public:
    static constexpr std::uint8_t version = 1;
    /// No message is longer, and no more of `input` is ever needed to understand it.
    static constexpr std::size_t message_bytes_max = 64;
    using nonce = std::array<char, 16>;  ///< Random, and never used twice.

    /// The end that has connected, and wants to talk with `peer`.
    static member_handshake of_caller(const protocol::scram_key& key, int self, int peer,
                                      const nonce& random, bool uses_tls = false);
    /// The end that was called; it talks with `members` only.
    static member_handshake of_listener(const protocol::scram_key& key, int self,
                                        std::vector<int> members, const nonce& random,
                                        bool uses_tls = false);

    /// Takes what it understands off the head of `input`. Behind the last message there may be
    /// sealed ones.
    void take(std::string& input);
    /// What has to be sent now, also after a refusal. Empty: nothing.
    std::string take_output() { return std::exchange(output_, {}); }

    enum class state : std::uint8_t {
        talks,     ///< It waits for the other end.
        encrypts,  ///< TLS begins behind take_output(): on_encrypted() is to follow.
        proven,    ///< peer() is who it says, and has got, or will get, our proof.
        refused,   ///< One end doesn't want the other; cause() is why.
    };
    state present() const { return state_; }
    /// From now on all words are inside of TLS. `doubt_of`: why the certificate that
    /// the other end has shown is not this member's; empty: it is.
    void on_encrypted(std::function<std::string(int member)> doubt_of);
    bool is_caller() const { return is_caller_; }
    /// -1: it hasn't said who it is. Before `proven` anyone may say anything.
    int peer() const { return peer_; }
    /// For the log, about the other end. Where both ends see the same difference, each of them has
    /// the same words for it, whoever has called.
    const std::string& cause() const { return cause_; }

    /// For the messages that follow. Only when `proven`.
    message_sealer sealer() const;
    message_opener opener() const;

private:
    enum class kind : char;
    enum class refusal : char;
    enum class purpose : char;

    member_handshake(const protocol::scram_key& key, int self, const nonce& random, bool uses_tls);

    void say_hello();

    bool take_message(std::string& input);
    bool reads_caller(std::string_view input, kind what);
    void on_other_version(std::uint8_t its_version);
    void on_other_kind(kind what);
    bool accepts_ids(std::string_view ids);
    void on_tls(std::string_view ids);
    void on_hello(std::string_view body);
    void on_challenge(std::string_view body);
    void on_proof(std::string_view body);
    void on_welcome(std::string_view body);
    void on_refusal(refusal why, int its_version);
    void say(kind what, std::string_view body);
    void refuse(refusal why, std::string cause);
    void give_up(std::string cause);
    protocol::scram_key derive(purpose what) const;

    protocol::scram_key key_;
    int self_;
    int peer_ = -1;
    bool is_caller_ = false;
    bool uses_tls_;
    std::function<std::string(int)> doubt_of_;  // with TLS only
    std::vector<int> members_;
    nonce nonce_;
    std::string agreed_;  // both ids and both nonces, the caller's first
    kind awaited_;
    state state_ = state::talks;
    std::string output_;
    std::string cause_;
};

}  // namespace pgtorii::ha
