#pragma once

#include "core/runtime/loop/descriptor.hpp"

#include <chrono>
#include <iosfwd>
#include <map>
#include <string>
#include <string_view>
#include <sys/types.h>
#include <vector>

namespace pgtorii::admin::rejoin {

struct command {
    std::vector<std::string> words;                    ///< The first is the path of the program.
    std::map<std::string, std::string> environment{};  ///< Added to the inherited environment.
    std::ostream* progress = nullptr;      ///< Gets the program's standard error as it arrives.
    std::chrono::seconds idle_timeout{0};  ///< The longest time without output; zero for no limit.
    /// The program's working directory. The owner of the data directory may have no access to the
    /// caller's.
    std::string directory = "/";
    std::string name{};  ///< If set, replaces the program name in messages.
};

struct command_result {
    bool succeeded = false;
    std::string output;
    std::string errors;
};

/// A running program, with untranslated messages. It and its children are killed when this object
/// is destroyed or this process dies, even by SIGKILL. Requires a process without other threads.
class child_process {
public:
    explicit child_process(command cmd);
    ~child_process();
    child_process(const child_process&) = delete;
    child_process& operator=(const child_process&) = delete;

    /// Reads until standard output ends with `marker`; an empty one never matches. Returns false if
    /// the program has exited first. Throws `failure` after command::idle_timeout.
    bool read_until(std::string_view marker);
    /// Closes the program's standard input, and waits for its exit.
    command_result finish();

private:
    command command_;
    runtime::descriptor lifeline_;  // a pipe to the supervisor, closed when this process dies
    runtime::descriptor input_;
    runtime::descriptor output_;
    runtime::descriptor errors_;
    pid_t supervisor_ = -1;  // kills the program's process group when that pipe closes
    pid_t program_ = -1;
    command_result result_;
};

/// Runs a program to its end. Throws `failure` unless it succeeds.
command_result run_checked(const command& cmd);

}  // namespace pgtorii::admin::rejoin
