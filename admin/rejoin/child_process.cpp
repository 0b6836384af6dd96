#include "admin/rejoin/child_process.hpp"

#include "admin/pcp_client/pcp_client_record.hpp"
#include "admin/rejoin/rejoin_failure.hpp"

#include <fmt/format.h>

#include <array>
#include <cerrno>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <fcntl.h>
#include <filesystem>
#include <ostream>
#include <poll.h>
#include <sys/wait.h>
#include <unistd.h>
#include <utility>

namespace pgtorii::admin::rejoin {
namespace {

constexpr std::size_t output_bytes_max = 64 << 20;
constexpr std::size_t error_bytes_max = 4 << 10;  // only the last bytes are kept

struct pipe_ends {
    runtime::descriptor read;
    runtime::descriptor write;
};

pipe_ends open_pipe()
{
    std::array<int, 2> ends{};
    if (::pipe2(ends.data(), O_CLOEXEC) != 0)
        throw failure{fmt::format("could not create a pipe: {}", std::strerror(errno))};
    return {runtime::descriptor{ends[0]}, runtime::descriptor{ends[1]}};
}

/// Forks into the process group `group`, or into a new one if that is zero.
pid_t fork_into(pid_t group)
{
    const pid_t pid = ::fork();
    if (pid < 0) throw failure{fmt::format("could not fork: {}", std::strerror(errno))};
    // Both parent and child set the process group, because either may run first.
    if (::setpgid(pid, group) != 0 && pid == 0) ::_exit(127);
    return pid;
}

/// Kills the process group when the parent closes the pipe or dies. PR_SET_PDEATHSIG would not
/// reach grandchildren, such as the WAL receiver of pg_basebackup.
[[noreturn]] void kill_group_on_eof(pipe_ends& lifeline)
{
    lifeline.write.close();
    char ignored = 0;
    while (::read(lifeline.read.get(), &ignored, 1) < 0 && errno == EINTR) {
    }
    ::kill(0, SIGKILL);
    ::_exit(0);
}

[[noreturn]] void execute(command& cmd)
{
    ::unsetenv("LC_ALL");
    ::setenv("LC_MESSAGES", "C", 1);
    for (const auto& [name, value] : cmd.environment) ::setenv(name.c_str(), value.c_str(), 1);
    std::vector<char*> words;
    for (auto& each : cmd.words) words.push_back(each.data());
    words.push_back(nullptr);
    static_cast<void>(std::signal(SIGPIPE, SIG_DFL));
    if (::chdir(cmd.directory.c_str()) == 0) ::execv(words.front(), words.data());
    std::perror(words.front());
    ::_exit(127);
}

bool reap(pid_t& pid)
{
    int status = -1;
    while (pid > 0 && ::waitpid(pid, &status, 0) < 0 && errno == EINTR) {
    }
    pid = -1;
    return status == 0;
}

/// Reads once from the pipe, and closes it at end of file.
std::string read_available(runtime::descriptor& from)
{
    std::array<char, 16 << 10> buffer{};
    const auto count = ::read(from.get(), buffer.data(), buffer.size());
    if (count > 0) return {buffer.data(), static_cast<std::size_t>(count)};
    if (count == 0 || errno != EINTR) from.close();
    return {};
}

std::string program_name(const command& cmd)
{
    if (!cmd.name.empty()) return cmd.name;
    return std::filesystem::path{cmd.words.front()}.filename();
}

}  // namespace

child_process::child_process(command cmd) : command_(std::move(cmd))
{
    auto lifeline = open_pipe();
    supervisor_ = fork_into(0);
    if (supervisor_ == 0) kill_group_on_eof(lifeline);
    lifeline_ = std::move(lifeline.write);
    auto input = open_pipe();
    auto output = open_pipe();
    auto errors = open_pipe();
    program_ = fork_into(supervisor_);
    if (program_ == 0) {
        ::dup2(input.read.get(), STDIN_FILENO);
        ::dup2(output.write.get(), STDOUT_FILENO);
        ::dup2(errors.write.get(), STDERR_FILENO);
        execute(command_);
    }
    input_ = std::move(input.write);
    output_ = std::move(output.read);
    errors_ = std::move(errors.read);
}

child_process::~child_process()
{
    ::kill(-supervisor_, SIGKILL);
    reap(program_);
    reap(supervisor_);
}

bool child_process::read_until(std::string_view marker)
{
    const auto limit = static_cast<int>(std::chrono::milliseconds{command_.idle_timeout}.count());
    while (output_.is_open() || errors_.is_open()) {
        std::array<pollfd, 2> pipes{{{output_.get(), POLLIN, 0}, {errors_.get(), POLLIN, 0}}};
        if (::poll(pipes.data(), pipes.size(), limit == 0 ? -1 : limit) == 0)
            throw failure{program_name(command_) + " timed out"};
        if (pipes[0].revents != 0) result_.output += read_available(output_);
        if (result_.output.size() > output_bytes_max)
            throw failure{program_name(command_) + " wrote too much output"};
        if (pipes[1].revents != 0) {
            const auto text = read_available(errors_);
            if (command_.progress)
                *command_.progress << pcp_client::escape_for_terminal(text) << std::flush;
            result_.errors += text;
            if (result_.errors.size() > error_bytes_max)
                result_.errors.erase(0, result_.errors.size() - error_bytes_max);
        }
        if (!marker.empty() && result_.output.ends_with(marker)) return true;
    }
    return false;
}

command_result child_process::finish()
{
    input_.close();
    read_until({});
    result_.succeeded = reap(program_);
    if (result_.output.ends_with('\n')) result_.output.pop_back();
    if (result_.errors.ends_with('\n')) result_.errors.pop_back();
    return std::move(result_);
}

command_result run_checked(const command& cmd)
{
    auto result = child_process{cmd}.finish();
    if (result.succeeded) return result;
    const bool is_shown = cmd.progress || result.errors.empty();
    throw failure{program_name(cmd) + " failed" + (is_shown ? "" : ": " + result.errors)};
}

}  // namespace pgtorii::admin::rejoin
