#include "core/process/signals.hpp"

#include "core/runtime/log/log.hpp"

#include <cerrno>
#include <csignal>
#include <set>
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

int open_command_signals()
{
    block_command_signals();
    const auto signals = command_signal_set();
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

void block_command_signals()
{
    const auto signals = command_signal_set();
    ::pthread_sigmask(SIG_BLOCK, &signals, nullptr);
}

signal_watch::signal_watch(boost::asio::io_context& home, handler on_request,
                           signal_dialect dialect, std::function<bool()> is_paused)
    : signals_(home, SIGTERM, SIGINT, SIGQUIT),
      commands_(home, open_command_signals()),
      on_request_(std::move(on_request)),
      is_paused_(std::move(is_paused)),
      dialect_(dialect)
{
    std::signal(SIGPIPE, SIG_IGN);
    wait();
    wait_for_commands();
}

void signal_watch::take_commands()
{
    std::set<int> pending;
    for (signalfd_siginfo each{}; ::read(commands_.native_handle(), &each, sizeof each) > 0;)
        pending.insert(static_cast<int>(each.ssi_signo));
    // The kernel keeps no order. Of a pause and a resume, assume that both were meant to act.
    const bool resumes_first = is_paused_();
    for (const int number :
         {SIGHUP, resumes_first ? SIGUSR2 : SIGUSR1, resumes_first ? SIGUSR1 : SIGUSR2}) {
        const auto request = request_of(number, dialect_);
        if (pending.contains(number) && request != signal_request::none && !is_stopped_)
            on_request_(request, number);
    }
}

void signal_watch::wait_for_commands()
{
    commands_.async_wait(boost::asio::posix::stream_descriptor::wait_read,
                         [this](const boost::system::error_code& failure) {
                             if (failure || is_stopped_) return;
                             wait_for_commands();
                             take_commands();
                         });
}

void signal_watch::stop()
{
    is_stopped_ = true;
    signals_.cancel();
    commands_.cancel();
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
