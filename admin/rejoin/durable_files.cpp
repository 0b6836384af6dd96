#include "admin/rejoin/durable_files.hpp"

#include "admin/rejoin/rejoin_failure.hpp"
#include "config/text/secret_file.hpp"
#include "core/runtime/loop/descriptor.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <fcntl.h>
#include <unistd.h>

namespace pgtorii::admin::rejoin {
namespace {

[[noreturn]] void fail_to(std::string_view verb, const fs::path& path)
{
    throw failure{fmt::format("could not {} \"{}\": {}", verb, path.c_str(), std::strerror(errno))};
}

void link_or_copy(const fs::path& from, const fs::path& to, hard_links links)
{
    if (fs::is_symlink(from)) {
        fs::copy_symlink(from, to);
    } else if (fs::is_directory(from)) {
        fs::create_directory(to, from);
        for (const auto& each : entries_of(from)) link_or_copy(each, to / each.filename(), links);
        flush_path(to);
    } else if (fs::is_regular_file(from) &&
               (links == hard_links::never || ::link(from.c_str(), to.c_str()) != 0)) {
        copy_file_durably(from, to);
        fs::last_write_time(to, fs::last_write_time(from));
        // The copy of a root-owned key belongs to this user, so PostgreSQL forbids group access to
        // it.
        if (read_bytes(to, 0, 64 << 10).find("PRIVATE KEY") != std::string::npos)
            fs::permissions(to, fs::perms::group_all, fs::perm_options::remove);
    }
}

}  // namespace

std::string read_bytes(const fs::path& file, std::uint64_t offset, std::size_t size)
{
    const runtime::descriptor from{::open(file.c_str(), O_RDONLY | O_CLOEXEC)};
    if (!from.is_open() && errno == ENOENT) return {};
    if (!from.is_open()) fail_to("open", file);
    std::string bytes;
    std::array<char, 64 << 10> buffer;
    while (bytes.size() < size) {
        const auto count =
            ::pread(from.get(), buffer.data(), std::min(buffer.size(), size - bytes.size()),
                    static_cast<off_t>(offset + bytes.size()));
        if (count < 0) fail_to("read", file);
        if (count == 0) break;
        bytes.append(buffer.data(), static_cast<std::size_t>(count));
    }
    return bytes;
}

void replace_file(const fs::path& file, std::string_view contents)
{
    const auto target = fs::weakly_canonical(file);
    const auto temporary = target.parent_path() / fmt::format("{}.tmp", temporary_prefix);
    fs::remove(temporary);
    const runtime::descriptor to{
        ::open(temporary.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0640)};
    if (!to.is_open()) fail_to("create", temporary);
    if (fs::exists(target)) fs::permissions(temporary, fs::status(target).permissions());
    if (!config::write_and_flush(to.get(), contents)) fail_to("write", temporary);
    fs::rename(temporary, target);
    flush_path(target.parent_path());
}

void replace_link(const fs::path& link, const fs::path& target)
{
    const auto temporary = link.parent_path() / fmt::format("{}.tmp", temporary_prefix);
    fs::remove(temporary);
    fs::create_symlink(target, temporary);
    fs::rename(temporary, link);
    flush_path(link.parent_path());
}

void create_directory_durably(const fs::path& directory)
{
    if (fs::exists(directory)) return;
    create_directory_durably(directory.parent_path());
    fs::create_directory(directory);
    flush_path(directory.parent_path());
}

void flush_path(const fs::path& path)
{
    const runtime::descriptor file{::open(path.c_str(), O_RDONLY | O_CLOEXEC)};
    // Some file systems can't flush a directory.
    if (!file.is_open() || (::fsync(file.get()) != 0 && errno != EINVAL)) fail_to("flush", path);
}

std::vector<fs::path> entries_of(const fs::path& directory)
{
    if (!fs::is_directory(directory)) return {};
    std::vector<fs::path> entries{fs::directory_iterator{directory}, fs::directory_iterator{}};
    std::erase_if(entries, [](const fs::path& each) { return each.filename() == "lost+found"; });
    std::ranges::sort(entries);
    return entries;
}

void copy_file_durably(const fs::path& from, const fs::path& to)
{
    fs::copy_file(from, to, fs::copy_options::overwrite_existing);
    flush_path(to);
}

void duplicate(const fs::path& from, const fs::path& to, hard_links links)
{
    create_directory_durably(to.parent_path());
    link_or_copy(from, to, links);
    flush_path(to.parent_path());
}

bool is_within(const fs::path& path, const fs::path& directory)
{
    return (fs::weakly_canonical(path) / "")
        .string()
        .starts_with((fs::weakly_canonical(directory) / "").string());
}

}  // namespace pgtorii::admin::rejoin
