#include "core/process/signal_queue.hpp"

#include <array>
#include <cerrno>
#include <csignal>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/signalfd.h>
#include <system_error>
#include <unistd.h>
#include <utility>

namespace pgtorii::core {
namespace {

sigset_t command_signal_set()
{
    sigset_t signals;
    ::sigemptyset(&signals);
    for (const int each : {SIGHUP, SIGUSR1, SIGUSR2}) ::sigaddset(&signals, each);
    return signals;
}

int checked_descriptor(int opened, const char* function)
{
    if (opened < 0) throw std::system_error{errno, std::generic_category(), function};
    return opened;
}

int open_command_signals()
{
    block_command_signals();
    const auto signals = command_signal_set();
    return checked_descriptor(::signalfd(-1, &signals, SFD_NONBLOCK | SFD_CLOEXEC), "signalfd");
}

}  // namespace

void block_command_signals()
{
    const auto signals = command_signal_set();
    ::pthread_sigmask(SIG_BLOCK, &signals, nullptr);
}

signal_queue::signal_queue(std::function<void()> on_arrival)
    : signals_(open_command_signals()),
      closing_(checked_descriptor(::eventfd(0, EFD_CLOEXEC), "eventfd")),
      reader_([this, notify = std::move(on_arrival)] { read_until_closed(notify); })
{
}

signal_queue::~signal_queue()
{
    ::eventfd_write(closing_.get(), 1);
}

signal_queue::group signal_queue::take()
{
    record_pending();
    const std::scoped_lock lock{mutex_};
    if (arrived_.empty()) return {};
    auto oldest = std::move(arrived_.front());
    arrived_.pop_front();
    return oldest;
}

void signal_queue::record_pending()
{
    const std::scoped_lock lock{mutex_};
    // One call: a signal that a later call returns has arrived later.
    std::array<signalfd_siginfo, 3> pending{};
    const auto bytes = ::read(signals_.get(), pending.data(), sizeof pending);
    if (bytes <= 0) return;
    group numbers;
    for (std::size_t i = 0; i < static_cast<std::size_t>(bytes) / sizeof pending[0]; ++i)
        numbers.insert(static_cast<int>(pending[i].ssi_signo));
    // A repetition adds nothing to signals that have not been acted on yet.
    if (arrived_.empty() || arrived_.back() != numbers) arrived_.push_back(std::move(numbers));
}

void signal_queue::read_until_closed(const std::function<void()>& on_arrival)
{
    std::array watched{pollfd{.fd = signals_.get(), .events = POLLIN, .revents = 0},
                       pollfd{.fd = closing_.get(), .events = POLLIN, .revents = 0}};
    for (;;) {
        if (::poll(watched.data(), watched.size(), -1) <= 0) continue;
        if (watched[1].revents != 0) return;
        record_pending();
        on_arrival();
    }
}

}  // namespace pgtorii::core
