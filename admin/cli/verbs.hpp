#pragma once

#include "core/options/command_line.hpp"
#include "core/process/signals.hpp"

#include <chrono>
#include <filesystem>
#include <iosfwd>
#include <optional>
#include <sys/types.h>

/// The verbs that talk to a running process by signals. They print on `terminal`
/// (standard error) and return the exit code.
namespace pgtorii::admin {

inline constexpr std::chrono::seconds stop_dot_interval{1};

/// Sends the signal of `mode`, prints a dot each `dot_interval` until the process has ended, and
/// removes its PID file if that is still there. Waits without limit. The signal is repeated with
/// every fifth dot, except in PgBouncer's dialect, where that would end the wait for clients.
int stop_running(const std::filesystem::path& pid_file, core::stop_mode mode,
                 std::ostream& terminal, std::chrono::milliseconds dot_interval = stop_dot_interval,
                 core::signal_dialect dialect = core::signal_dialect::pgpool);

/// As stop_running(), without a PID file.
int stop_process(pid_t pid, core::stop_mode mode, std::ostream& terminal,
                 std::chrono::milliseconds dot_interval = stop_dot_interval,
                 core::signal_dialect dialect = core::signal_dialect::pgpool);

/// Finds the process by its control socket, even if the file no longer names its PID file.
std::optional<pid_t> find_process(const std::filesystem::path& config_file);

/// Sends SIGHUP and returns at once.
int reload_running(const std::filesystem::path& pid_file, std::ostream& terminal);

}  // namespace pgtorii::admin
