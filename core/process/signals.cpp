#include "core/process/signals.hpp"

#include "core/runtime/log/log.hpp"

#include <cerrno>
#include <csignal>
#include <sys/signalfd.h>
#include <system_error>
#include <unistd.h>
#include <utility>

namespace pgtorii::core {
namespace {

sigset_t reload_signal_set()
{
    sigset_t signals;
    ::sigemptyset(&signals);
    ::sigaddset(&signals, SIGHUP);
    return signals;
}

int open_reload_signals()
{
    block_reload_signal();
    const auto signals = reload_signal_set();
    const int opened = ::signalfd(-1, &signals, SFD_NONBLOCK | SFD_CLOEXEC);
    if (opened < 0) throw std::system_error{errno, std::generic_category(), "signalfd"};
    return opened;
}

}  // namespace

signal_request request_of(int signal_number, signal_dialect dialect)
{
    const bool is_pgbouncer = dialect == signal_dialect::pgbouncer;
    switch (signal_number) {
    case SIGTERM: return signal_request::stop_smart;
    case SIGINT: return signal_request::stop_fast;
    case SIGQUIT: return signal_request::stop_immediate;
    case SIGHUP: return signal_request::reload;
    case SIGUSR1: return is_pgbouncer ? signal_request::pause : signal_request::report_usr1;
    case SIGUSR2: return is_pgbouncer ? signal_request::resume : signal_request::none;
    default: return signal_request::none;
    }
}

void reset_inherited_signals()
{
    std::signal(SIGCHLD, SIG_DFL);
    sigset_t none;
    ::sigemptyset(&none);
    ::sigprocmask(SIG_SETMASK, &none, nullptr);
}

void block_reload_signal()
{
    const auto signals = reload_signal_set();
    ::pthread_sigmask(SIG_BLOCK, &signals, nullptr);
}

signal_watch::signal_watch(boost::asio::io_context& home, handler on_request,
                           signal_dialect dialect)
    : signals_(home, SIGTERM, SIGINT, SIGQUIT),
      reloads_(home, open_reload_signals()),
      on_request_(std::move(on_request)),
      dialect_(dialect)
{
    signals_.add(SIGUSR1);
    // Pgpool-II uses these inside; from outside they must not end the process.
    std::signal(SIGUSR2, SIG_IGN);
    std::signal(SIGPIPE, SIG_IGN);
    if (dialect == signal_dialect::pgbouncer) signals_.add(SIGUSR2);
    wait();
    wait_for_reload();
}

void signal_watch::take_reload()
{
    signalfd_siginfo taken{};
    if (!is_stopped_ && ::read(reloads_.native_handle(), &taken, sizeof taken) > 0)
        on_request_(request_of(SIGHUP, dialect_), SIGHUP);
}

void signal_watch::wait_for_reload()
{
    reloads_.async_wait(boost::asio::posix::stream_descriptor::wait_read,
                        [this](const boost::system::error_code& failure) {
                            if (failure || is_stopped_) return;
                            wait_for_reload();
                            take_reload();
                        });
}

void signal_watch::stop()
{
    is_stopped_ = true;
    signals_.cancel();
    reloads_.cancel();
}

void signal_watch::wait()
{
    signals_.async_wait([this](const boost::system::error_code& failure, int signal_number) {
        // cancel() does not reach a handler that is already queued.
        if (failure || is_stopped_) return;
        wait();
        on_request_(request_of(signal_number, dialect_), signal_number);
    });
}

}  // namespace pgtorii::core
