#pragma once

#include "config/parameters/settings.hpp"
#include "core/runtime/control/executor.hpp"
#include "core/runtime/control/task_group.hpp"
#include "ha/view/status_file.hpp"

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::ha {

/// Returns the absolute path of a file in work_dir. A relative work_dir is resolved against the
/// current directory, so call this before the process changes that.
std::string work_file(const config::settings& settings, std::string_view name);

/// Reads a small file in work_dir. Returns an empty string if the file is missing or unusable, and
/// logs the latter. The directory may be world-writable, so the file must be a regular file that is
/// owned by this user, by root or by the directory's owner.
std::string read_work_file(const std::string& path, std::size_t bytes_max = status_file::bytes_max);

/// Returns the stored status of each server, by node ID. The result is empty if the file is missing
/// or unusable; the latter is logged. It blocks, so call it only at startup.
std::vector<remembered_status> load_status_file(const std::string& path);

/// Removes the status file, so that all servers start afresh (the option -D).
void discard_status_file(const std::string& path);

/// Keeps the status file up to date. Writes run one at a time on another thread, and only the
/// latest pending text is written. Control thread only.
class status_file_writer {
public:
    status_file_writer(runtime::executor home, std::string path);

    void start();
    /// Schedules a write of `text`. An empty text leaves the file unchanged.
    void keep(std::string text);
    /// Waits for pending writes, but only for two seconds if the disk hangs.
    runtime::awaitable<void> finish();

private:
    runtime::awaitable<void> write();
    runtime::awaitable<void> write_now(std::string text);

    runtime::executor home_;
    std::string path_;
    /// The latest text for the file, and the last one whose write was started.
    std::string wanted_;
    std::string written_;
    bool has_failed_ = false;  // the failure has been logged
    clock::time_point shutdown_deadline_ = clock::time_point::max();
    runtime::timer wake_;
    runtime::task_group tasks_;
};

}  // namespace pgtorii::ha
