#pragma once

#include "core/base/result.hpp"
#include "core/runtime/loop/descriptor.hpp"
#include "core/runtime/loop/hang_up_check.hpp"
#include "core/runtime/loop/socket_watch.hpp"

#include <cstddef>
#include <cstdint>
#include <span>

namespace pgtorii::runtime {

class event_set;
class worker;

/// A non-blocking socket that a worker watches. An edge raises `in_bit` or `out_bit` of its target.
/// Readiness is sticky: it lasts until a call finds the socket empty or full. Only for that
/// worker, unless it is paused.
class watched_descriptor final : private socket_watch::listener,
                                 private hang_up_check::socket,
                                 private movable_socket {
public:
    watched_descriptor() = default;
    watched_descriptor(const watched_descriptor&) = delete;
    watched_descriptor& operator=(const watched_descriptor&) = delete;
    ~watched_descriptor() { close(); }

    /// Takes over `fd`, and watches it for input.
    error_code watch(worker& home, descriptor fd, event_set& target, std::uint32_t in_bit,
                     std::uint32_t out_bit);
    /// Ends the watch and keeps the descriptor. It can be read and written as before, and is not
    /// waited for.
    void pause();
    /// After pause(): goes on, perhaps on another worker.
    error_code resume(worker& home, event_set& target, std::uint32_t in_bit, std::uint32_t out_bit);
    void close();
    /// Changes the target. What has come already stays in is_readable().
    void tell(event_set& target, std::uint32_t in_bit, std::uint32_t out_bit)
    {
        target_ = &target;
        in_bit_ = in_bit;
        out_bit_ = out_bit;
    }

    int fd() const override { return fd_.get(); }
    bool is_open() const { return fd_.is_open(); }

    /// Returns true if there may be something to read.
    bool is_readable() const { return is_readable_; }
    bool is_writable() const { return is_writable_; }
    /// Returns true if the peer is known to have closed its side, or the connection to be broken.
    /// That may be known only after hang_up_check::delay.
    bool has_hung_up() const { return has_hung_up_; }

    /// Makes the socket count as readable, whether an edge has come or not.
    void expect_input() { is_readable_ = true; }
    /// Records that the socket has been emptied, for those that do not use receive().
    void note_empty();
    /// Asks to be told when the socket can be written again.
    void want_write();

    /// Takes what is there, at most `into`. Zero bytes: nothing there now. Errors: error::eof at
    /// the end of the stream, else the system's. A call that fills less than `into` has emptied the
    /// socket, unless the peer has hung up.
    [[nodiscard]] result<std::size_t> receive(std::span<std::byte> into);
    /// Writes what fits now; less than all has called want_write().
    [[nodiscard]] result<std::size_t> send(std::span<const std::byte> bytes);

private:
    void on_input() override;
    void on_output() override;
    bool has_unread_input() const override { return is_readable_; }
    void on_hang_up() override;
    void end_watch() override { watch_.reset(); }
    error_code begin_watch() override;

    worker* home_ = nullptr;
    event_set* target_ = nullptr;
    socket_watch::handle watch_;
    descriptor fd_;
    std::uint32_t in_bit_ = 0;
    std::uint32_t out_bit_ = 0;
    bool is_readable_ = false;
    bool is_writable_ = true;
    bool has_hung_up_ = false;
};

}  // namespace pgtorii::runtime
