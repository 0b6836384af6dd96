#include "admin/rejoin/directory_change.hpp"

#include "admin/rejoin/rejoin_failure.hpp"
#include "admin/rejoin/wal_directory.hpp"

#include <fmt/chrono.h>
#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <ctime>
#include <ostream>
#include <sys/stat.h>
#include <unistd.h>

namespace pgtorii::admin::rejoin {
namespace {

/// The WAL directory and the tablespaces, which may be anywhere.
std::vector<fs::path> linked_directories(const fs::path& directory)
{
    auto links = entries_of(directory / "pg_tblspc");
    links.push_back(directory / "pg_wal");
    return links;
}

/// A directory that can't be removed would stop the change halfway.
void require_removable(const fs::path& path)
{
    struct stat own{};
    struct stat parent{};
    if (::lstat(path.c_str(), &own) != 0 || !S_ISDIR(own.st_mode)) return;
    if (::access(path.c_str(), R_OK | W_OK | X_OK) != 0 ||
        ::stat(path.parent_path().c_str(), &parent) != 0 || own.st_dev != parent.st_dev) {
        throw failure{
            fmt::format("directory \"{}\" is not writable, or is a mount point", path.c_str()),
            "Move it out of the data directory, and leave a symbolic link."};
    }
    for (const auto& each : entries_of(path)) require_removable(each);
}

}  // namespace

fs::path make_save_directory(const action_context& context)
{
    const auto& directory = context.server.directory();
    const auto parent = context.asked.save_directory.empty()
                            ? fs::path{directory.string() + ".rejoin"}
                            : context.asked.save_directory;
    const auto contains_parent = [&](const fs::path& each) { return is_within(parent, each); };
    if (contains_parent(directory) ||
        std::ranges::any_of(linked_directories(directory), contains_parent))
        throw failure{"--save-dir must be outside the data directory, pg_wal and the tablespaces",
                      "Specify another directory."};
    std::error_code cause;
    fs::create_directories(parent, cause);
    auto name =
        fmt::format("{}/{:%Y%m%dT%H%M%SZ}-XXXXXX", parent.c_str(), fmt::gmtime(std::time(nullptr)));
    if (cause || !::mkdtemp(name.data())) {
        throw failure{fmt::format("could not create a directory in \"{}\": {}", parent.c_str(),
                                  cause ? cause.message() : std::strerror(errno)),
                      "Specify another place with --save-dir."};
    }
    flush_path(parent);
    flush_path(parent.parent_path());
    return name;
}

void configure_standby(const action_context& context)
{
    const auto& directory = context.server.directory();
    const auto file = directory / "postgresql.auto.conf";
    replace_file(directory / "standby.signal", {});
    replace_file(
        file, with_settings(read_bytes(file), context.standby.changes(context.server.settings())));
}

directory_change::directory_change(const action_context& context)
    : context_(context),
      directory_(context.server.directory())
{
    if (context.local.unfinished) {
        journal_ = *context.local.unfinished;
        return;
    }
    const auto& server = context.server;
    server.require_stopped();
    for (const auto& each : own_files()) require_removable(each);
    journal_ = {.major = server.major(),
                .saved = make_save_directory(context),
                .source = context.primary.identity(),
                .boot_id = context.local.boot_id};
    const auto version = read_bytes(directory_ / "PG_VERSION");
    try {
        fs::create_directory(saved() / "files");
        for (const auto& each : own_files())
            link_or_copy(each, saved() / "files" / each.filename());
        flush_path(saved() / "files");
        replace_file(saved() / "settings", format_conninfo(server.settings()));
        save_wal(no_end);
        set_condition(data_condition::intact);
        server.require_stopped();
        if (server.read_control(directory_) != context.local.control)
            throw failure{"the server was started in the meantime"};
    } catch (const std::exception&) {
        if (server.unfinished()) replace_file(directory_ / "PG_VERSION", version);
        fs::remove_all(saved());
        throw;
    }
}

void directory_change::set_condition(data_condition next)
{
    journal_.condition = next;
    replace_file(directory_ / "PG_VERSION", format_journal(journal_));
}

void directory_change::save_wal(std::uint64_t from) const
{
    fs::create_directory(saved() / "global");
    replace_file(saved() / "global/pg_control", read_bytes(directory_ / "global/pg_control"));
    wal_directory{directory_, context_.local.control}.save(from, saved());
}

std::vector<fs::path> directory_change::own_files() const
{
    const auto links = linked_directories(directory_);
    auto files = entries_of(directory_);
    std::erase_if(files, [&](const fs::path& each) {
        const auto name = each.filename().string();
        std::error_code ignored;
        const bool is_directory = fs::is_directory(each, ignored);
        const auto is_below = [&](const fs::path& link) { return is_within(link, each); };
        return is_cluster_entry(name, is_directory) || name.starts_with(temporary_prefix) ||
               (is_directory && std::ranges::any_of(links, is_below));
    });
    return files;
}

void directory_change::remove_own_files() const
{
    for (const auto& each : own_files()) fs::remove_all(each);
}

void directory_change::finish()
{
    set_condition(data_condition::intact);
    remove_own_files();
    for (const auto& each : entries_of(saved() / "files"))
        link_or_copy(each, directory_ / each.filename());
    configure_standby(context_);
    replace_file(directory_ / "PG_VERSION", fmt::format("{}\n", journal_.major));
    for (const auto* const name : {"settings", "files", "recovery"}) fs::remove_all(saved() / name);
    if (wal_directory{saved(), context_.local.control}.segments().empty())
        fs::remove_all(saved());
    else
        context_.terminal << fmt::format("The diverged WAL is in {}/pg_wal.\n", journal_.saved);
}

}  // namespace pgtorii::admin::rejoin
