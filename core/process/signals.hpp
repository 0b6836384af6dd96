#pragma once

#include "config/parameters/settings.hpp"
#include "core/process/signal_queue.hpp"

#include <boost/asio/io_context.hpp>
#include <boost/asio/signal_set.hpp>

#include <cstdint>
#include <functional>

namespace pgtorii::core {

/// The program whose signals the process follows: PgBouncer if it runs from a pgbouncer.ini.
enum class signal_dialect : std::uint8_t { pgpool, pgbouncer };

inline signal_dialect signal_dialect_of(const config::settings& settings)
{
    return settings.is_from_pgbouncer_ini ? signal_dialect::pgbouncer : signal_dialect::pgpool;
}

/// What a signal to the process asks for.
enum class signal_request : std::uint8_t {
    none,
    stop_smart,      // SIGTERM: wait for all sessions to end
    stop_fast,       // SIGINT: after open transactions; a second one does not wait for them
    stop_immediate,  // SIGQUIT
    reload,          // SIGHUP
    report_usr1,     // SIGUSR1: only logged
    pause,           // PgBouncer's SIGUSR1
    resume,          // PgBouncer's SIGUSR2
};

signal_request request_of(int signal_number, signal_dialect dialect = signal_dialect::pgpool);

/// Undoes what a parent has done to our signals: one that ignores SIGCHLD leaves us with children
/// whose end can't be learned, and one that blocks SIGTERM with a process that can't be stopped.
/// For the beginning of main.
void reset_inherited_signals();

/// Catches the signals of signal_request, ignores SIGPIPE, and makes SIGUSR2 harmless. `on_request`
/// runs on the context's thread, with the signal's number. Only one may exist.
class signal_watch {
public:
    using handler = std::function<void(signal_request, int signal_number)>;

    signal_watch(
        boost::asio::io_context& home, handler on_request,
        signal_dialect dialect = signal_dialect::pgpool,
        std::function<bool()> is_paused = [] { return false; });
    /// Handles the SIGHUP, SIGUSR1 and SIGUSR2 that have been sent by now, so that no later command
    /// overtakes them. A signal handler could not ensure that, because it may run on any thread.
    void take_commands();
    /// No call comes after it. On the context's thread, or when that does not run.
    void stop();

private:
    void wait();

    boost::asio::signal_set signals_;
    handler on_request_;
    std::function<bool()> is_paused_;
    signal_dialect dialect_;
    bool is_stopped_ = false;
    signal_queue commands_;
};

}  // namespace pgtorii::core
