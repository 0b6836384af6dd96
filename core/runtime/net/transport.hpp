#pragma once

#include "core/base/result.hpp"
#include "core/runtime/loop/watched_descriptor.hpp"

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>

namespace pgtorii::runtime {

class tls_context;
class tls_stream;
enum class handshake : std::uint8_t;

/// The byte stream under a client or a link: a TCP or Unix socket, with or without TLS, so that
/// those who read and write never learn the difference. Non-blocking and readiness-based: no buffer
/// is ever lent to a pending operation, so an idle connection holds none. Home worker only.
class transport {
public:
    transport();
    ~transport();
    transport(const transport&) = delete;
    transport& operator=(const transport&) = delete;

    /// Takes a connected (or connecting) non-blocking socket and watches it on `home`.
    error_code open(worker& home, descriptor socket, event_set& target, std::uint32_t in_bit,
                    std::uint32_t out_bit)
    {
        return watch_.watch(home, std::move(socket), target, in_bit, out_bit);
    }
    /// From now on another one on the same worker is told.
    void watch_for(event_set& target, std::uint32_t in_bit, std::uint32_t out_bit)
    {
        watch_.tell(target, in_bit, out_bit);
    }
    bool is_open() const { return watch_.is_open(); }
    /// With TLS, the peer is told as far as the socket takes it now.
    void close();
    /// Ends the watch and keeps the connection: it belongs to no worker until resume().
    void pause() { watch_.pause(); }
    error_code resume(worker& home, event_set& target, std::uint32_t in_bit, std::uint32_t out_bit)
    {
        return watch_.resume(home, target, in_bit, out_bit);
    }

    /// From here on the stream is TLS. Towards a client; `early`: what was read of its handshake.
    error_code accept_tls(const tls_context& context, std::span<const std::byte> early);
    /// Towards the server `host` (as configured).
    error_code connect_tls(const tls_context& context, const std::string& host);
    /// Goes on with the handshake: again after each in or out bit. Until it is done, nothing may be
    /// read or written.
    [[nodiscard]] result<handshake> shake_hands();
    /// The TLS of the stream, with its certificates and channel binding; null: plain text.
    const tls_stream* tls() const { return tls_.get(); }

    /// Makes the next read try, whether an edge has told of something to read or not.
    void expect_input() { watch_.expect_input(); }
    /// There may be something to read: an edge came and no read has found the stream empty since.
    bool is_readable() const { return watch_.is_readable() || holds_more_; }
    /// The peer is known to have closed its side, or the connection to be broken.
    bool has_hung_up() const { return watch_.has_hung_up(); }
    bool is_writable() const { return watch_.is_writable(); }

    /// Reads what is there, at most `into`. Zero bytes: nothing there now. Errors: error::eof at
    /// the end of the stream, else the system's. A read that fills less than `into` clears
    /// is_readable, unless the peer hung up.
    [[nodiscard]] result<std::size_t> read(std::span<std::byte> into)
    {
        return tls_ ? read_tls(into) : watch_.receive(into);
    }

    /// Writes what fits now of `bytes`; less than all means that is_writable is false until the out
    /// bit is raised. What was not taken is to be offered again, before anything else.
    [[nodiscard]] result<std::size_t> write(std::span<const std::byte> bytes)
    {
        return tls_ ? write_tls(bytes) : watch_.send(bytes);
    }

    /// For a socket in non-blocking connect: asks for the out bit; then the outcome.
    void want_connected() { watch_.want_write(); }
    error_code connect_outcome() const;

    /// For one poll() over many paused connections.
    int fd() const { return watch_.fd(); }
    /// Whether a paused connection is alive and has nothing to say. A pooled link that has (a
    /// FATAL, the end) is of no use to anybody.
    bool is_silent() const;

private:
    result<std::size_t> read_tls(std::span<std::byte> into);
    result<std::size_t> write_tls(std::span<const std::byte> bytes);

    watched_descriptor watch_;
    std::unique_ptr<tls_stream> tls_;
    bool holds_more_ = false;  // of what was decrypted, or a failure that was not told yet
};

}  // namespace pgtorii::runtime
