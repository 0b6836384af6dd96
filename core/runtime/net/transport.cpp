#include "core/runtime/net/transport.hpp"

#include "core/runtime/tls/tls_stream.hpp"

#include "core/base/always_assert.hpp"

#include <cerrno>
#include <sys/socket.h>

namespace pgtorii::runtime {

transport::transport() = default;
transport::~transport() = default;

void transport::close()
{
    if (tls_) tls_->shut_down();
    tls_.reset();
    holds_more_ = false;
    watch_.close();
}

error_code transport::accept_tls(const tls_context& context, std::span<const std::byte> early)
{
    always_assert(!tls_);
    tls_ = std::make_unique<tls_stream>(watch_);
    return tls_->accept(context, early);
}

error_code transport::connect_tls(const tls_context& context, const std::string& host)
{
    always_assert(!tls_);
    tls_ = std::make_unique<tls_stream>(watch_);
    return tls_->connect(context, host);
}

result<handshake> transport::shake_hands()
{
    const auto reached = tls_->shake_hands();
    // The peer's first words may have come with the end of its handshake.
    if (reached && *reached == handshake::done) holds_more_ = true;
    return reached;
}

result<std::size_t> transport::read_tls(std::span<std::byte> into)
{
    const auto got = tls_->read(into);
    holds_more_ = tls_->may_have_more();
    return got;
}

error_code transport::connect_outcome() const
{
    int code = 0;
    socklen_t length = sizeof code;
    if (::getsockopt(watch_.fd(), SOL_SOCKET, SO_ERROR, &code, &length) != 0) return last_error();
    return {code, boost::system::system_category()};
}

bool transport::is_silent() const
{
    if (tls_ && !tls_->is_empty()) return false;
    std::byte probe;
    const auto got = ::recv(watch_.fd(), &probe, 1, MSG_PEEK | MSG_DONTWAIT);
    return got < 0 && (errno == EAGAIN || errno == EWOULDBLOCK);
}

result<std::size_t> transport::write_tls(std::span<const std::byte> bytes)
{
    return tls_->write(bytes);
}

}  // namespace pgtorii::runtime
