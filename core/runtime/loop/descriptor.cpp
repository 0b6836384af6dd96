#include "core/runtime/loop/descriptor.hpp"

#include <boost/asio/error.hpp>

#include <cerrno>
#include <poll.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

namespace pgtorii::runtime {

namespace {

/// Of a call that has failed: nothing moved, or why not.
result<std::size_t> nothing_or_failure()
{
    if (errno == EAGAIN || errno == EWOULDBLOCK) return std::size_t{0};
    return last_error();
}

/// recv() and send() of the C library prepare each call for the end of their thread in the middle
/// of it, which costs more than all else that they do.
template <class Byte>
long call(long number, int fd, Byte* bytes, std::size_t count, int flags)
{
    return ::syscall(number, fd, bytes, count, flags, nullptr, nullptr);
}

}  // namespace

error_code last_error()
{
    return {errno, boost::system::system_category()};
}

void descriptor::close()
{
    if (fd_ >= 0) ::close(std::exchange(fd_, -1));
}

result<std::size_t> receive_some(int fd, std::span<std::byte> into)
{
    for (;;) {
        const auto got = call(SYS_recvfrom, fd, into.data(), into.size(), MSG_DONTWAIT);
        if (got > 0) return static_cast<std::size_t>(got);
        if (got == 0) return error_code{boost::asio::error::eof};
        if (errno != EINTR) return nothing_or_failure();
    }
}

result<std::size_t> send_some(int fd, std::span<const std::byte> bytes)
{
    for (;;) {
        const auto sent =
            call(SYS_sendto, fd, bytes.data(), bytes.size(), MSG_NOSIGNAL | MSG_DONTWAIT);
        if (sent >= 0) return static_cast<std::size_t>(sent);
        if (errno != EINTR) return nothing_or_failure();
    }
}

bool has_input(int fd)
{
    pollfd asked{.fd = fd, .events = POLLIN, .revents = 0};
    return ::poll(&asked, 1, 0) > 0;
}

}  // namespace pgtorii::runtime
