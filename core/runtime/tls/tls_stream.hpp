#pragma once

#include "core/base/result.hpp"
#include "core/runtime/tls/certificate_validity.hpp"
#include "core/runtime/tls/tls_context.hpp"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

struct ssl_st;  // OpenSSL's SSL

namespace pgtorii::runtime {

class watched_descriptor;  // NOLINT(cppcoreguidelines-virtual-class-destructor): it is final

/// Whom a certificate names. It was verified.
struct tls_certificate {
    std::string common_name;         ///< Empty when there is none, or one with a zero byte in it.
    std::string distinguished_name;  ///< As RFC 2253 writes it: "CN=alice,O=Example".
};

enum class handshake : std::uint8_t { under_way, done };

/// TLS on a non-blocking socket, the state of one connection: it never waits. Between calls it
/// holds no buffer unless a record has come in part. Moves between threads as a whole.
class tls_stream {
public:
    /// On a watched descriptor, whose flags save system calls, or on any non-blocking socket. Both
    /// must outlive it.
    explicit tls_stream(watched_descriptor& below) : watch_(&below) {}
    explicit tls_stream(int fd) : fd_(fd) {}
    ~tls_stream();
    tls_stream(const tls_stream&) = delete;
    tls_stream& operator=(const tls_stream&) = delete;

    /// For a client's connection. `early`: what has been read of its handshake already.
    error_code accept(const tls_context& context, std::span<const std::byte> early,
                      tls_protocol inside = tls_protocol::postgresql);
    /// For a connection to a server. `host`: its name or address as configured.
    error_code connect(const tls_context& context, const std::string& host);

    /// Goes on with the handshake as far as it can. `under_way`: call again when the socket is
    /// ready (see wants_write). An error ends the connection.
    [[nodiscard]] result<handshake> shake_hands();
    /// The last call stopped because the socket is full; else because it is empty.
    bool wants_write() const { return wants_write_; }

    /// As watched_descriptor::receive.
    [[nodiscard]] result<std::size_t> read(std::span<std::byte> into);
    /// The last read has perhaps left something that no event will tell of.
    bool may_have_more() const { return may_have_more_; }
    /// As watched_descriptor::send. What it did not take must be offered again, with or without
    /// more behind it: a part of it may be under way.
    [[nodiscard]] result<std::size_t> write(std::span<const std::byte> bytes);
    /// Says goodbye as far as the socket takes it now.
    void shut_down();
    /// Nothing is held that has not been read.
    bool is_empty() const;

    std::string_view version() const;  ///< "TLSv1.3"
    /// The peer has asked for PostgreSQL's protocol by name (ALPN).
    bool has_protocol_name() const;
    /// The channel binding tls-server-end-point (RFC 5929): the hash of the certificate that the
    /// server's side has shown, ours towards clients. Empty: its kind of signature has none.
    std::vector<std::byte> server_end_point() const;
    /// Of the client that has shown one; none: it has not, or was not asked (ssl_ca_cert is empty).
    std::optional<tls_certificate> client_certificate() const;
    /// The peer has shown a certificate, which was verified and is made out to this host: a name or
    /// an address.
    bool names_peer(const std::string& host) const;
    /// Returns the validity of the peer's chain; nullopt if this side does not verify it.
    std::optional<certificate_validity> peer_validity() const;

    // For the BIO below OpenSSL's stream.
    result<std::size_t> receive(std::span<std::byte> into);
    result<std::size_t> send(std::span<const std::byte> bytes);

private:
    error_code open(const tls_context& context);
    error_code failure_of(int outcome);

    watched_descriptor* watch_ = nullptr;
    int fd_ = -1;
    ssl_st* ssl_ = nullptr;
    std::vector<std::byte> early_;  // to be read before anything from the socket
    std::size_t early_used_ = 0;
    error_code socket_failure_;
    bool wants_write_ = false;
    bool may_have_more_ = false;
    bool is_established_ = false;
    bool is_writing_ = false;  // a record is under way in part
    bool has_failed_ = false;
};

}  // namespace pgtorii::runtime
