#pragma once

#include "core/base/result.hpp"

#include <cstddef>
#include <span>
#include <utility>

namespace pgtorii::runtime {

/// Returns errno as an error_code: call it first behind the call that has failed.
error_code last_error();

/// Owns one file descriptor. Closing is all that it does: see also watched_descriptor.
class descriptor {
public:
    descriptor() = default;
    explicit descriptor(int fd) : fd_(fd) {}
    descriptor(descriptor&& other) noexcept : fd_(std::exchange(other.fd_, -1)) {}
    descriptor& operator=(descriptor&& other) noexcept
    {
        if (this != &other) {
            close();
            fd_ = std::exchange(other.fd_, -1);
        }
        return *this;
    }
    ~descriptor() { close(); }

    int get() const { return fd_; }
    bool is_open() const { return fd_ >= 0; }
    void close();
    int release() { return std::exchange(fd_, -1); }

private:
    int fd_ = -1;
};

/// Of a socket: takes what is there now, without waiting. Zero bytes: nothing. Errors: error::eof
/// at the end of the stream, else the system's.
[[nodiscard]] result<std::size_t> receive_some(int fd, std::span<std::byte> into);
/// Writes what fits now.
[[nodiscard]] result<std::size_t> send_some(int fd, std::span<const std::byte> bytes);

/// Returns true if a read or accept on `fd` would not block.
bool has_input(int fd);

}  // namespace pgtorii::runtime
