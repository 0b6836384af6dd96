#pragma once

#include "config/parameters/settings.hpp"
#include "core/runtime/executor.hpp"
#include "core/runtime/task_group.hpp"
#include "ha/view/status_file.hpp"

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::ha {

/// The absolute path of a file in work_dir. A relative work_dir counts from the present directory:
/// to be called before the process leaves it.
std::string work_file(const config::settings& settings, std::string_view name);

/// The bytes of a small file in work_dir. Empty where there is none, or none that can be used: the
/// log has been told why. The directory may be open to all, so that it must be an ordinary file of
/// this user, of root or of the directory's owner.
std::string read_work_file(const std::string& path, std::size_t bytes_max = status_file::bytes_max);

/// What the status file says of each server, by node id. Empty where there is none, or one that
/// can't be used; the log has been told why. Blocks: for the start.
std::vector<remembered_status> load_status_file(const std::string& path);

/// Removes the status file, so that all servers start afresh (the option -D).
void discard_status_file(const std::string& path);

/// Keeps the status file as the views are: writes on another thread, one after the other, and of
/// what comes meanwhile only the last. Belongs to the control thread.
class status_keeper {
public:
    status_keeper(runtime::executor home, std::string path);

    void start();
    /// What the file is to say from now on. Empty: as before.
    void keep(std::string text);
    /// Returns when all of it is written, or after two seconds with a disk that hangs.
    runtime::awaitable<void> finish();

private:
    runtime::awaitable<void> write();
    runtime::awaitable<void> write_now(std::string text);

    runtime::executor home_;
    std::string path_;
    std::string wanted_;
    std::string written_;
    bool has_failed_ = false;  // and the log has been told
    clock::time_point give_up_ = clock::time_point::max();
    runtime::timer wake_;
    runtime::task_group tasks_;
};

}  // namespace pgtorii::ha
