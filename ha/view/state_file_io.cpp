#include "ha/view/state_file_io.hpp"

#include "config/text/secret_file.hpp"
#include "core/runtime/loop/descriptor.hpp"

#include <fcntl.h>
#include <filesystem>
#include <linux/fs.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

namespace pgtorii::ha {
namespace {

/// The directory may be world-writable, so the name may lead to another user's choice of file.
bool is_own_file(const struct stat& file)
{
    return S_ISREG(file.st_mode) && file.st_uid == ::geteuid() && file.st_nlink == 1;
}

/// Makes the spare at least as long as the text. Its content is never read.
void reserve_spare(const std::string& spare, std::size_t bytes)
{
    struct stat status{};
    if (::lstat(spare.c_str(), &status) == 0 && is_own_file(status) &&
        static_cast<std::size_t>(status.st_size) >= bytes)
        return;
    static_cast<void>(config::replace_own_file(spare, std::string(2 * bytes, '\n')));
}

bool exchange_with_spare(const std::string& path, const std::string& spare, std::string_view text)
{
    const auto parent = std::filesystem::path{path}.parent_path();
    const runtime::descriptor directory{::open(parent.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
    const runtime::descriptor file{
        ::open(spare.c_str(), O_WRONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY)};
    struct stat status{};
    if (::lstat(path.c_str(), &status) != 0 || !is_own_file(status)) return false;
    // Until the last exchange is durable, a crash could make this spare the state file again.
    return directory.is_open() && ::fsync(directory.get()) == 0 && file.is_open() &&
           ::fstat(file.get(), &status) == 0 && is_own_file(status) &&
           ::ftruncate(file.get(), static_cast<off_t>(text.size())) == 0 &&
           config::write_and_flush(file.get(), text) &&
           ::syscall(SYS_renameat2, AT_FDCWD, spare.c_str(), AT_FDCWD, path.c_str(),
                     RENAME_EXCHANGE) == 0 &&
           ::fsync(directory.get()) == 0;
}

}  // namespace

std::optional<config::problem> write_state_file(const std::string& path, std::string_view text)
{
    const auto spare = path + ".spare";
    auto problem = config::replace_own_file(path, text);
    if (!problem)
        reserve_spare(spare, text.size());
    else if (exchange_with_spare(path, spare, text))
        problem.reset();
    return problem;
}

}  // namespace pgtorii::ha
