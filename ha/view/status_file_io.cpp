#include "ha/view/status_file_io.hpp"

#include "config/text/secret_file.hpp"
#include "core/runtime/control/background_job.hpp"
#include "core/runtime/log/log.hpp"
#include "core/runtime/loop/descriptor.hpp"

#include <fmt/format.h>

#include <cerrno>
#include <cstring>
#include <fcntl.h>
#include <filesystem>
#include <optional>
#include <sys/stat.h>
#include <unistd.h>
#include <utility>

namespace pgtorii::ha {
namespace {

using config::message_level;

constexpr std::chrono::seconds final_write_timeout{2};
/// How often the wait for a hung write checks the shutdown deadline.
constexpr std::chrono::seconds write_poll_period{1};

void log_status_file(message_level level, const std::string& message, const std::string& detail,
                     const std::string& hint = {})
{
    runtime::log::write(level, {}, {.message = message, .detail = detail, .hint = hint});
}

bool is_trusted(const struct stat& file, const std::string& path)
{
    if (file.st_uid == ::geteuid() || file.st_uid == 0) return true;
    struct stat directory{};
    const auto parent = std::filesystem::path{path}.parent_path();
    return ::stat(parent.c_str(), &directory) == 0 && directory.st_uid == file.st_uid;
}

/// The contents of a file, or the reason why it is unusable. Both are empty for a missing file.
struct file_content {
    std::string bytes;
    std::string problem;
};

file_content read_bytes(const std::string& path, std::size_t bytes_max)
{
    constexpr int flags = O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY;
    const runtime::descriptor file{::open(path.c_str(), flags)};
    struct stat status{};
    if (!file.is_open() || ::fstat(file.get(), &status) != 0)
        return {.bytes = {}, .problem = errno == ENOENT ? "" : std::strerror(errno)};
    if (!S_ISREG(status.st_mode)) return {.bytes = {}, .problem = "It is not a regular file."};
    if (!is_trusted(status, path)) {
        return {.bytes = {},
                .problem = fmt::format(
                    "It is owned by user ID {}, which owns neither this process nor the directory.",
                    status.st_uid)};
    }
    std::string bytes(bytes_max + 1, '\0');
    const auto count = ::read(file.get(), bytes.data(), bytes.size());
    if (count < 0) return {.bytes = {}, .problem = std::strerror(errno)};
    if (static_cast<std::size_t>(count) == bytes.size())
        return {.bytes = {}, .problem = fmt::format("It is larger than {} bytes.", bytes_max)};
    bytes.resize(static_cast<std::size_t>(count));
    return {.bytes = std::move(bytes), .problem = {}};
}

}  // namespace

std::string work_file(const config::settings& settings, std::string_view name)
{
    return std::filesystem::absolute(std::filesystem::path{settings.work_dir} / name).string();
}

std::string read_work_file(const std::string& path, std::size_t bytes_max)
{
    auto content = read_bytes(path, bytes_max);
    if (!content.problem.empty())
        log_status_file(message_level::warning, fmt::format("ignoring file \"{}\"", path),
                        content.problem);
    return std::move(content.bytes);
}

std::vector<remembered_status> load_status_file(const std::string& path)
{
    const auto bytes = read_work_file(path);
    if (bytes.empty()) return {};
    auto read = read_status_file(bytes);
    if (read.unreadable_line > 0) {
        log_status_file(message_level::warning, "invalid data in status file, ignoring...",
                        fmt::format("Line {} of \"{}\" must be \"up\", \"down\" or \"unused\".",
                                    read.unreadable_line, path));
    }
    if (read.has_no_node_up) {
        log_status_file(message_level::log, fmt::format("ignoring file \"{}\"", path),
                        "It marks no server as up.");
        return {};
    }
    return std::move(read.nodes);
}

void discard_status_file(const std::string& path)
{
    if (::unlink(path.c_str()) == 0) {
        log_status_file(message_level::log, fmt::format("Backend status file {} discarded", path),
                        {});
    } else if (errno != ENOENT) {
        log_status_file(message_level::warning,
                        fmt::format("failed to discard backend status file: \"{}\"", path),
                        std::strerror(errno));
    }
}

status_file_writer::status_file_writer(runtime::executor home, std::string path)
    : home_(home),
      path_(std::move(path)),
      wake_(home),
      tasks_(home)
{
}

void status_file_writer::start()
{
    tasks_.spawn([this] { return write(); });
}

void status_file_writer::keep(std::string text)
{
    if (text.empty() || text == wanted_) return;
    wanted_ = std::move(text);
    wake_.cancel();
}

runtime::awaitable<void> status_file_writer::finish()
{
    shutdown_deadline_ = clock::now() + final_write_timeout;
    wake_.cancel();
    co_await tasks_.join();
}

runtime::awaitable<void> status_file_writer::write()
{
    for (;;) {
        if (written_ != wanted_) {
            written_ = wanted_;
            co_await write_now(written_);
        } else if (shutdown_deadline_ != clock::time_point::max()) {
            co_return;
        } else {
            wake_.expires_at(clock::time_point::max());
            const auto woken = co_await wake_.async_wait(runtime::tuple_token);
            static_cast<void>(woken);
        }
    }
}

/// Writes must not overlap, or an older text could replace a newer one.
runtime::awaitable<void> status_file_writer::write_now(std::string text)
{
    using outcome = std::optional<config::problem>;
    runtime::background_job<outcome> writing{
        home_, [path = path_, text] { return config::replace_own_file(path, text); }};
    while (!writing.is_over() && clock::now() < shutdown_deadline_) {
        co_await writing.wait(clock::now() + write_poll_period);
    }
    const auto result = writing.take();
    const bool is_written = result && !*result;
    if (std::exchange(has_failed_, !is_written) || is_written) co_return;
    log_status_file(message_level::warning, "could not write status file for the next start",
                    result ? (*result)->message : "The disk does not respond.",
                    "Set work_dir to a directory that this process may write to.");
}

}  // namespace pgtorii::ha
