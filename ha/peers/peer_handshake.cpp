#include "ha/peers/peer_handshake.hpp"

#include "core/base/always_assert.hpp"
#include "core/runtime/tls/tls_stream.hpp"
#include "ha/consensus/watchdog_node_list.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cstring>
#include <stdexcept>
#include <utility>

namespace pgtorii::ha {

/// The message type, which follows the version byte. These values, the format of a refusal, and the
/// two IDs that begin the caller's first message are the same in all versions.
enum class peer_handshake::kind : char {
    tls = 't',
    hello = 'h',
    challenge = 'c',
    proof = 'p',
    acceptance = 'w',
    refusal = 'r',
};

enum class peer_handshake::refusal : char {
    other_version = 'v',
    wrong_node_id = 'o',      // the caller expects a different node
    duplicate_node_id = 's',  // the caller has the id of the listener
    unknown_node_id = 'u',    // the caller is not in the listener's configuration
    wrong_key = 'k',
    no_tls = 't',      // wd_ssl is off at the listener, and on at the caller
    no_plain = 'p',    // wd_ssl is on at the listener, and off at the caller
    other_name = 'n',  // the caller's certificate does not match its host name
};

enum class peer_handshake::purpose : char {
    proof_of_caller = 1,
    proof_of_listener = 2,
    messages_of_caller = 3,
    messages_of_listener = 4,
};

namespace {

using protocol::scram_key;

// Each message of the handshake begins with these four bytes, its version and its kind.
constexpr std::string_view handshake_mark = "pgtM";
constexpr std::size_t handshake_head_bytes = 6;
constexpr std::size_t handshake_ids_bytes = 2;

// A mismatch fails both the incoming and the outgoing connection. They share these texts, so that
// it is logged once.
constexpr auto other_key_text = "wd_authkey does not match";
constexpr auto other_tls_text = "wd_ssl differs: remote node has {}, this node has {}";

std::string other_version_text(int peer_version)
{
    return fmt::format("watchdog protocol version is {} on the remote node, but {} on this node",
                       peer_version, peer_handshake::version);
}
static_assert(watchdog_node_count_max <= 256, "an id is one byte");

// The header of a signed message has its length and its sequence number.
constexpr std::size_t signed_header_bytes = 12;
constexpr std::size_t signed_length_bytes = 4;

/// HMAC fails only if SHA-256 is unavailable, which derive_watchdog_key() has ruled out.
scram_key mac_of(const scram_key& key, std::string_view text)
{
    const auto made = protocol::hmac_sha_256(key.bytes(), text);
    always_assert(made.has_value());
    return *made;
}

std::string_view chars_of(const scram_key& key)
{
    return {reinterpret_cast<const char*>(key.bytes().data()), scram_key::size};
}

/// Compares in constant time. `given` must have the size of a key.
bool is_same_mac(const scram_key& made, std::string_view given)
{
    scram_key other;
    always_assert(given.size() == scram_key::size);
    std::memcpy(other.bytes().data(), given.data(), given.size());
    return protocol::is_equal(made, other);
}

}  // namespace

scram_key derive_watchdog_key(const config::secret& authkey)
{
    constexpr std::string_view purpose = "pgtorii: members of a watchdog";
    const std::span salt{reinterpret_cast<const unsigned char*>(purpose.data()), purpose.size()};
    const auto made = protocol::hmac_sha_256(salt, authkey.view());
    if (!made) throw std::runtime_error{"could not compute HMAC-SHA-256"};
    return *made;
}

void message_signer::sign(std::span<const std::byte> message, std::string& out)
{
    always_assert(message.size() <= watchdog_message::bytes_max);
    const auto begin = out.size();
    const auto length = static_cast<std::uint32_t>(message.size());
    const auto number = count_++;
    out.append(reinterpret_cast<const char*>(&length), sizeof length);
    out.append(reinterpret_cast<const char*>(&number), sizeof number);
    out.append(reinterpret_cast<const char*>(message.data()), message.size());
    const auto mac = mac_of(key_, std::string_view{out}.substr(begin));
    out += chars_of(mac);
}

boost::system::result<std::optional<std::vector<std::byte>>, decode_error>
message_verifier::open(std::string& input)
{
    using found = std::optional<std::vector<std::byte>>;
    std::uint32_t length = 0;
    std::uint64_t number = 0;
    if (input.size() < sizeof length) return found{};
    std::memcpy(&length, input.data(), sizeof length);
    if (length > watchdog_message::bytes_max) return decode_error{"message is too long"};
    const auto protected_bytes = signed_header_bytes + length;
    if (input.size() < protected_bytes + scram_key::size) return found{};
    const std::string_view all{input};
    if (!is_same_mac(mac_of(key_, all.substr(0, protected_bytes)),
                     all.substr(protected_bytes, scram_key::size)))
        return decode_error{"message was altered in transit, or belongs to another connection"};
    std::memcpy(&number, input.data() + signed_length_bytes, sizeof number);
    if (number != count_) return decode_error{"message is out of sequence"};
    ++count_;
    const auto body = std::as_bytes(std::span{input}).subspan(signed_header_bytes, length);
    found message{std::in_place, body.begin(), body.end()};
    input.erase(0, protected_bytes + scram_key::size);
    return message;
}

peer_handshake::peer_handshake(const scram_key& key, int self, const nonce& random, bool uses_tls)
    : key_(key),
      self_(self),
      uses_tls_(uses_tls),
      nonce_(random),
      awaited_(uses_tls ? kind::tls : kind::hello)
{
    always_assert(self >= 0 && self < static_cast<int>(watchdog_node_count_max));
}

peer_handshake peer_handshake::of_caller(const scram_key& key, int self, int peer,
                                         const nonce& random, bool uses_tls)
{
    always_assert(peer >= 0 && peer < static_cast<int>(watchdog_node_count_max) && peer != self);
    peer_handshake made{key, self, random, uses_tls};
    made.is_caller_ = true;
    made.peer_ = peer;
    made.transcript_ = {static_cast<char>(self), static_cast<char>(peer)};
    if (uses_tls)
        made.send(kind::tls, made.transcript_);
    else
        made.send_hello();
    return made;
}

void peer_handshake::send_hello()
{
    transcript_.append(nonce_.begin(), nonce_.end());
    send(kind::hello, transcript_);
    awaited_ = kind::challenge;
}

peer_handshake peer_handshake::of_listener(const scram_key& key, int self, std::vector<int> members,
                                           const nonce& random, bool uses_tls)
{
    peer_handshake made{key, self, random, uses_tls};
    made.members_ = std::move(members);
    return made;
}

void peer_handshake::take(std::string& input)
{
    while (state_ == state::in_progress && take_message(input)) {
    }
}

/// Consumes one handshake message. Returns false if it is incomplete or unexpected.
bool peer_handshake::take_message(std::string& input)
{
    const auto marked = std::min(input.size(), handshake_mark.size());
    if (input.compare(0, marked, handshake_mark, 0, marked) != 0) {
        fail("remote host does not use pgtorii's watchdog protocol");
        return false;
    }
    if (input.size() < handshake_head_bytes) return false;
    const auto peer_version = static_cast<std::uint8_t>(input[handshake_mark.size()]);
    const auto what = static_cast<kind>(input[handshake_mark.size() + 1]);
    const bool is_refusal = is_caller_ && what == kind::refusal;
    if (!is_refusal && (peer_version != version || what != awaited_)) {
        // Read the caller's ID first, so that the log can name it.
        if (!read_caller_id(input, what)) return false;
        if (peer_version != version)
            on_other_version(peer_version);
        else
            on_other_kind(what);
        return false;
    }
    std::size_t body_bytes = scram_key::size;
    if (what == kind::tls) body_bytes = handshake_ids_bytes;
    if (what == kind::hello) body_bytes = handshake_ids_bytes + nonce_.size();
    if (what == kind::challenge) body_bytes = nonce_.size();
    if (is_refusal) body_bytes = 1;
    static_assert(handshake_head_bytes + scram_key::size <= message_bytes_max);
    if (input.size() < handshake_head_bytes + body_bytes) return false;
    const auto body = input.substr(handshake_head_bytes, body_bytes);
    input.erase(0, handshake_head_bytes + body_bytes);
    switch (what) {
    case kind::tls: on_tls(body); break;
    case kind::hello: on_hello(body); break;
    case kind::challenge: on_challenge(body); break;
    case kind::proof: on_proof(body); break;
    case kind::acceptance: on_acceptance(body); break;
    case kind::refusal: on_refusal(static_cast<refusal>(body.front()), peer_version); break;
    }
    return true;
}

/// Reads the caller's ID from its first message. Returns false if more input is needed.
bool peer_handshake::read_caller_id(std::string_view input, kind what)
{
    if (is_caller_ || peer_ >= 0 || (what != kind::hello && what != kind::tls)) return true;
    if (input.size() < handshake_head_bytes + handshake_ids_bytes) return false;
    peer_ = static_cast<std::uint8_t>(input[handshake_head_bytes]);
    return true;
}

void peer_handshake::on_other_version(std::uint8_t peer_version)
{
    refuse(refusal::other_version, other_version_text(peer_version));
}

void peer_handshake::on_other_kind(kind what)
{
    if (!is_caller_ && awaited_ == kind::tls && what == kind::hello)
        return refuse(refusal::no_plain, fmt::format(other_tls_text, "off", "on"));
    if (!is_caller_ && !uses_tls_ && what == kind::tls)
        return refuse(refusal::no_tls, fmt::format(other_tls_text, "on", "off"));
    fail(fmt::format(
        "unexpected message in watchdog handshake: got type 0x{:02x}, expected 0x{:02x}",
        static_cast<std::uint8_t>(what), static_cast<std::uint8_t>(awaited_)));
}

/// Validates the caller's ID, and the ID that it expects this node to have.
bool peer_handshake::accepts_ids(std::string_view ids)
{
    peer_ = static_cast<std::uint8_t>(ids[0]);
    const int wanted = static_cast<std::uint8_t>(ids[1]);
    if (wanted != self_) {
        refuse(
            refusal::wrong_node_id,
            fmt::format("remote node expects watchdog node {} at this address, but this is node {}",
                        wanted, self_));
    } else if (peer_ == self_) {
        refuse(refusal::duplicate_node_id,
               fmt::format("remote node has the same pgpool_node_id {} as this node", peer_));
    } else if (!std::ranges::contains(members_, peer_)) {
        refuse(
            refusal::unknown_node_id,
            fmt::format("remote node has pgpool_node_id {}, which is not configured on this node",
                        peer_));
    }
    return state_ == state::in_progress;
}

void peer_handshake::on_tls(std::string_view ids)
{
    if (!is_caller_) {
        if (!accepts_ids(ids)) return;
        send(kind::tls, ids);
    }
    state_ = state::starting_tls;
}

void peer_handshake::on_encrypted(std::function<std::string(int peer_id)> check_certificate)
{
    always_assert(state_ == state::starting_tls);
    state_ = state::in_progress;
    if (!is_caller_) {
        check_certificate_ = std::move(check_certificate);
        awaited_ = kind::hello;
        return;
    }
    auto mismatch = check_certificate(peer_);
    if (!mismatch.empty()) return fail(std::move(mismatch));
    send_hello();
}

void peer_handshake::on_hello(std::string_view body)
{
    if (!accepts_ids(body)) return;
    if (auto mismatch = check_certificate_ ? check_certificate_(peer_) : std::string{};
        !mismatch.empty())
        return refuse(refusal::other_name, std::move(mismatch));
    transcript_ = body;
    transcript_.append(nonce_.begin(), nonce_.end());
    send(kind::challenge, {nonce_.data(), nonce_.size()});
    awaited_ = kind::proof;
}

void peer_handshake::on_challenge(std::string_view body)
{
    transcript_ += body;
    send(kind::proof, chars_of(derive(purpose::proof_of_caller)));
    awaited_ = kind::acceptance;
}

void peer_handshake::on_proof(std::string_view body)
{
    if (!is_same_mac(derive(purpose::proof_of_caller), body))
        return refuse(refusal::wrong_key, other_key_text);
    send(kind::acceptance, chars_of(derive(purpose::proof_of_listener)));
    state_ = state::authenticated;
}

void peer_handshake::on_acceptance(std::string_view body)
{
    if (!is_same_mac(derive(purpose::proof_of_listener), body)) return fail(other_key_text);
    state_ = state::authenticated;
}

/// A refusal is not authenticated, so it only selects the message for the log.
void peer_handshake::on_refusal(refusal why, int peer_version)
{
    switch (why) {
    case refusal::other_version: return fail(other_version_text(peer_version));
    case refusal::wrong_node_id:
        return fail(fmt::format("remote node is not watchdog node {}", peer_));
    case refusal::duplicate_node_id:
        return fail(fmt::format("remote node has the same pgpool_node_id {} as this node", self_));
    case refusal::unknown_node_id:
        return fail(fmt::format("watchdog node {} is not configured on the remote node", self_));
    case refusal::wrong_key: return fail(other_key_text);
    case refusal::no_tls: return fail(fmt::format(other_tls_text, "off", "on"));
    case refusal::no_plain: return fail(fmt::format(other_tls_text, "on", "off"));
    case refusal::other_name:
        return fail(
            "remote node reports that this node's certificate does not match its host name");
    }
    fail("remote node rejected the connection");
}

void peer_handshake::send(kind what, std::string_view body)
{
    output_ += handshake_mark;
    output_ += static_cast<char>(version);
    output_ += static_cast<char>(what);
    output_ += body;
}

void peer_handshake::refuse(refusal why, std::string cause)
{
    // Only the listener sends a refusal, because only the caller expects one.
    const char code = static_cast<char>(why);
    if (!is_caller_) send(kind::refusal, {&code, 1});
    fail(std::move(cause));
}

void peer_handshake::fail(std::string cause)
{
    state_ = state::refused;
    cause_ = std::move(cause);
}

scram_key peer_handshake::derive(purpose what) const
{
    std::string text{handshake_mark};
    text += static_cast<char>(version);
    text += static_cast<char>(what);
    text += transcript_;
    return mac_of(key_, text);
}

message_signer peer_handshake::signer() const
{
    always_assert(state_ == state::authenticated);
    return message_signer{
        derive(is_caller_ ? purpose::messages_of_caller : purpose::messages_of_listener)};
}

message_verifier peer_handshake::verifier() const
{
    always_assert(state_ == state::authenticated);
    return message_verifier{
        derive(is_caller_ ? purpose::messages_of_listener : purpose::messages_of_caller)};
}

}  // namespace pgtorii::ha
