#include "admin/server/admin_connection.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <sys/socket.h>
#include <utility>

namespace pgtorii::admin {

namespace {

using boost::asio::posix::descriptor_base;
using runtime::awaitable;
using runtime::tuple_token;

/// A client that does not take its answer for so long is gone.
constexpr std::chrono::seconds send_limit{30};

}  // namespace

guest_line::guest_line(runtime::descriptor from, core::peer_address where,
                       const runtime::executor& home)
    : socket_(std::move(from)),
      address_(std::move(where)),
      watched_(home, socket_.get()),
      timer_(home)
{
}

guest_line::~guest_line()
{
    if (tls_) tls_->shut_down();
    watched_.release();
}

void guest_line::arm(clock::duration limit)
{
    until_ = clock::now() + limit;
    timer_.expires_at(until_);
    timer_.async_wait([who = shared_from_this()](const boost::system::error_code& cancelled) {
        if (!cancelled && clock::now() >= who->until_) who->end();
    });
}

void guest_line::disarm()
{
    until_ = clock::time_point::max();
    timer_.cancel();
}

void guest_line::end()
{
    is_leaving_ = true;
    ::shutdown(socket_.get(), SHUT_RDWR);
}

awaitable<bool> guest_line::wait(bool for_writing)
{
    const auto [failure] = co_await watched_.async_wait(
        for_writing ? descriptor_base::wait_write : descriptor_base::wait_read, tuple_token);
    co_return !failure;
}

awaitable<bool> guest_line::encrypt(runtime::tls_context_ptr context)
{
    tls_ = std::make_unique<runtime::tls_stream>(socket_.get());
    if (tls_->accept(*context, {}, runtime::tls_protocol::http)) co_return false;
    for (;;) {
        const auto reached = tls_->shake_hands();
        if (reached.has_error()) co_return false;
        if (*reached == runtime::handshake::done) co_return true;
        if (!co_await wait(tls_->wants_write())) co_return false;
    }
}

result<std::size_t> guest_line::read_some(std::span<std::byte> into)
{
    return tls_ ? tls_->read(into) : runtime::receive_some(socket_.get(), into);
}

result<std::size_t> guest_line::write_some(std::span<const std::byte> bytes)
{
    return tls_ ? tls_->write(bytes) : runtime::send_some(socket_.get(), bytes);
}

awaitable<bool> guest_line::receive(std::string& input)
{
    for (;;) {
        std::array<std::byte, 4096> part;
        const auto got = read_some(part);
        if (got.has_error()) co_return false;
        if (*got > 0) {
            input.append(reinterpret_cast<const char*>(part.data()), *got);
            co_return true;
        }
        if (!co_await wait(tls_ && tls_->wants_write())) co_return false;
    }
}

awaitable<bool> guest_line::send(std::string& out)
{
    std::size_t sent_count = 0;
    while (sent_count < out.size()) {
        const auto sent = write_some(std::as_bytes(std::span{out}).subspan(sent_count));
        if (sent.has_error()) co_return false;
        sent_count += *sent;
        if (*sent > 0) continue;
        if (is_known) arm(send_limit);
        if (!co_await wait(!tls_ || tls_->wants_write())) co_return false;
    }
    out.clear();
    co_return true;
}

bool guest_list::has_room()
{
    if (guests_.size() < count_max) return true;
    // Those who have to make room are gone in a moment.
    if (guests_.size() >= 2 * count_max) return false;
    const auto is_stranger = [](const guest_ptr& each) {
        return !each->is_leaving() && !each->is_known;
    };
    const auto is_idle = [](const guest_ptr& each) {
        return !each->is_leaving() && !each->is_served;
    };
    auto found = std::ranges::find_if(guests_, is_stranger);
    if (found == guests_.end()) found = std::ranges::find_if(guests_, is_idle);
    if (found == guests_.end()) return false;
    (*found)->end();
    return true;
}

guest_list::stay::stay(guest_list& at, guest_ptr who)
    : at_(at),
      place_(at.guests_.insert(at.guests_.end(), std::move(who)))
{
}

guest_list::stay::~stay()
{
    (*place_)->disarm();
    at_.guests_.erase(place_);
}

void guest_list::stay::refresh()
{
    at_.guests_.splice(at_.guests_.end(), at_.guests_, place_);
}

}  // namespace pgtorii::admin
