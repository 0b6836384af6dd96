#include "core/process/signals.hpp"

#include "core/runtime/log/log.hpp"

#include <boost/asio/post.hpp>

#include <csignal>
#include <utility>

namespace pgtorii::core {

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

signal_watch::signal_watch(boost::asio::io_context& home, handler on_request,
                           signal_dialect dialect, std::function<bool()> is_paused)
    : signals_(home, SIGTERM, SIGINT, SIGQUIT),
      on_request_(std::move(on_request)),
      is_paused_(std::move(is_paused)),
      dialect_(dialect),
      commands_([this, &home] { boost::asio::post(home, [this] { take_commands(); }); })
{
    std::signal(SIGPIPE, SIG_IGN);
    wait();
}

void signal_watch::take_commands()
{
    for (auto pending = commands_.take(); !pending.empty(); pending = commands_.take()) {
        // Of a pause and a resume at the same moment, assume that both were meant to act.
        const bool resumes_first = !is_stopped_ && is_paused_();
        for (const int number :
             {SIGHUP, resumes_first ? SIGUSR2 : SIGUSR1, resumes_first ? SIGUSR1 : SIGUSR2}) {
            const auto request = request_of(number, dialect_);
            if (pending.contains(number) && request != signal_request::none && !is_stopped_)
                on_request_(request, number);
        }
    }
}

void signal_watch::stop()
{
    is_stopped_ = true;
    signals_.cancel();
}

void signal_watch::wait()
{
    signals_.async_wait([this](const boost::system::error_code& failure, int signal_number) {
        // cancel() does not reach a handler that is already queued.
        if (failure || is_stopped_) return;
        wait();
        take_commands();
        if (!is_stopped_) on_request_(request_of(signal_number, dialect_), signal_number);
    });
}

}  // namespace pgtorii::core
