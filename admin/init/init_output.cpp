#include "admin/init/init_output.hpp"

#include "admin/init/init_target.hpp"
#include "config/text/text.hpp"
#include "core/options/command_line.hpp"
#include "core/runtime/loop/descriptor.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <cerrno>
#include <cstring>
#include <fcntl.h>
#include <pwd.h>
#include <set>
#include <sys/stat.h>
#include <unistd.h>

namespace pgtorii::admin::init {
namespace {

namespace fs = std::filesystem;

[[noreturn]] void fail_to_create(const fs::path& path, int cause)
{
    throw failure{fmt::format("could not create {}: {}", config::printable(path.string()),
                              std::strerror(cause))};
}

void refuse_existing_files(const fs::path& directory, const std::vector<new_file>& files)
{
    std::set<std::string> existing;
    for (const auto& each : files) {
        const auto name = each.name.substr(0, each.name.find('/'));
        std::error_code ignored;
        if (fs::exists(fs::symlink_status(directory / name, ignored))) existing.insert(name);
    }
    if (existing.empty()) return;
    throw failure{fmt::format("directory {} already contains {}: remove these files, or specify "
                              "another directory with -D",
                              config::printable(directory.string()), fmt::join(existing, ", "))};
}

}  // namespace

created_files::~created_files()
{
    std::error_code ignored;
    for (auto each = paths_.rbegin(); each != paths_.rend(); ++each) fs::remove(*each, ignored);
}

void created_files::write(const std::vector<new_file>& files)
{
    refuse_existing_files(directory_, files);
    std::error_code failed;
    fs::create_directories(directory_, failed);
    if (failed) fail_to_create(directory_, failed.value());
    // The service runs as postgres, and its files belong to root.
    const bool is_for_service = ::geteuid() == 0 && directory_ == core::own_directory;
    const auto* const service = is_for_service ? ::getpwnam("postgres") : nullptr;
    const auto group = service ? std::optional{service->pw_gid} : std::nullopt;
    for (const auto& each : files) add(each, group);
}

void created_files::add(const new_file& spec, std::optional<gid_t> service_group)
{
    const auto path = directory_ / spec.name;
    if (::mkdir(path.parent_path().c_str(), 0700) == 0) paths_.push_back(path.parent_path());
    const runtime::descriptor file{
        ::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600)};
    if (!file.is_open()) fail_to_create(path, errno);
    paths_.push_back(path);
    const bool is_shared = service_group && spec.access != file_access::owner;
    mode_t mode = is_shared ? 0640 : 0600;
    if (spec.access == file_access::world_readable) mode = 0644;
    if (spec.access == file_access::script) mode = 0755;
    const auto bytes = spec.content.view();
    errno = ENOSPC;  // reported after a short write, which does not set errno
    if (::write(file.get(), bytes.data(), bytes.size()) != std::ssize(bytes) ||
        (is_shared && ::fchown(file.get(), 0, *service_group) != 0) ||
        ::fchmod(file.get(), mode) != 0 || ::fsync(file.get()) != 0)
        fail_to_create(path, errno);
}

}  // namespace pgtorii::admin::init
