#include "core/runtime/loop/watched_descriptor.hpp"

#include "core/base/always_assert.hpp"
#include "core/runtime/loop/event_set.hpp"
#include "core/runtime/loop/worker.hpp"

#include <utility>

namespace pgtorii::runtime {

error_code watched_descriptor::watch(worker& home, descriptor fd, event_set& target,
                                     std::uint32_t in_bit, std::uint32_t out_bit)
{
    always_assert(!is_open() && fd.is_open());
    auto started = home.watch(fd.get(), *this);
    if (started.has_error()) return started.error();
    watch_ = std::move(*started);
    home_ = &home;
    home.add(*this);
    fd_ = std::move(fd);
    tell(target, in_bit, out_bit);
    is_readable_ = has_hung_up_ = false;
    is_writable_ = true;
    return {};
}

error_code watched_descriptor::begin_watch()
{
    if (watch_) return {};
    auto started = home_->watch(fd_.get(), *this);
    if (started.has_error()) return started.error();
    watch_ = std::move(*started);
    if (!is_writable_) watch_->await_output();
    return {};
}

void watched_descriptor::pause()
{
    hang_up_check::socket::unlink();
    movable_socket::unlink();
    watch_.reset();
    home_ = nullptr;
    target_ = nullptr;
}

error_code watched_descriptor::resume(worker& home, event_set& target, std::uint32_t in_bit,
                                      std::uint32_t out_bit)
{
    always_assert(!watch_);
    return watch(home, std::move(fd_), target, in_bit, out_bit);
}

void watched_descriptor::close()
{
    pause();
    fd_.close();
}

void watched_descriptor::note_empty()
{
    is_readable_ = false;
    if (watch_) watch_->await_input();
}

void watched_descriptor::want_write()
{
    is_writable_ = false;
    if (watch_) watch_->await_output();
}

result<std::size_t> watched_descriptor::receive(std::span<std::byte> into)
{
    const auto got = receive_some(fd_.get(), into);
    if (got && (*got == 0 || (*got < into.size() && !has_hung_up_))) note_empty();
    return got;
}

result<std::size_t> watched_descriptor::send(std::span<const std::byte> bytes)
{
    const auto sent = send_some(fd_.get(), bytes);
    if (sent && *sent < bytes.size()) want_write();
    return sent;
}

void watched_descriptor::on_input()
{
    home_->take_turn([this] {
        is_readable_ = true;
        if (!has_hung_up_) home_->check_for_hang_up(*this);
        target_->raise(in_bit_);
    });
}

void watched_descriptor::on_output()
{
    home_->take_turn([this] {
        is_writable_ = true;
        if (out_bit_ != 0) target_->raise(out_bit_);
    });
}

void watched_descriptor::on_hang_up()
{
    has_hung_up_ = is_readable_ = true;
    target_->raise(in_bit_);
}

}  // namespace pgtorii::runtime
