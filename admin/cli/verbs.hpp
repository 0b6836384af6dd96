#pragma once

#include "core/options/command_line.hpp"

#include <chrono>
#include <filesystem>
#include <iosfwd>
#include <optional>
#include <sys/types.h>

/// The verbs that talk to a running process by signals. They print on `terminal`
/// (standard error) and return the exit code.
namespace pgtorii::admin {

/// Sends the signal of `mode`, again with every fifth dot, prints a dot each `dot_interval` until
/// the process has ended, and removes its PID file if that is still there. Waits without limit.
int stop_running(const std::filesystem::path& pid_file, core::stop_mode mode,
                 std::ostream& terminal,
                 std::chrono::milliseconds dot_interval = std::chrono::seconds{1});

/// As stop_running(), without a PID file.
int stop_process(pid_t pid, core::stop_mode mode, std::ostream& terminal,
                 std::chrono::milliseconds dot_interval = std::chrono::seconds{1});

/// Finds the process by its control socket, even if the file no longer names its PID file.
std::optional<pid_t> find_process(const std::filesystem::path& config_file);

/// Sends SIGHUP and returns at once.
int reload_running(const std::filesystem::path& pid_file, std::ostream& terminal);

}  // namespace pgtorii::admin
