// The backup is taken beside the old data, on the same file systems, and replaces it when complete.

#include "admin/rejoin/cluster_files.hpp"
#include "admin/rejoin/rebuild.hpp"
#include "admin/rejoin/rejoin_actions.hpp"
#include "admin/rejoin/rejoin_failure.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <sys/stat.h>

namespace pgtorii::admin::rejoin {
namespace {

fs::path staging_directory_in(const fs::path& directory)
{
    return directory / fmt::format("{}.new", temporary_prefix);
}

/// Returns the local directory of each tablespace of the primary, by OID.
std::map<std::string, fs::path> tablespace_locations(const action_context& context)
{
    std::map<std::string, fs::path> locations;
    for (const auto& [oid, location] : context.primary.tablespaces) {
        const auto link = context.server.directory() / "pg_tblspc" / oid;
        locations[oid] =
            fs::is_symlink(link) ? link.parent_path() / fs::read_symlink(link) : fs::path{location};
    }
    return locations;
}

std::string escape_mapping(std::string_view path)
{
    std::string escaped;
    for (const char each : path) escaped += each == '=' ? "\\=" : std::string{each};
    return escaped;
}

command pg_basebackup(const action_context& context)
{
    const auto& server = context.server;
    auto cmd = with_connection(
        {server.program("pg_basebackup"), "-D", staging_directory_in(server.directory()),
         "--waldir", staging_directory_in(server.directory() / "pg_wal"), "--checkpoint=fast",
         "--progress", "--no-password", "--no-manifest", "-d"},
        context.standby.conninfo);
    cmd.environment.try_emplace("PGPASSWORD");  // do not inherit PGPASSWORD
    for (const auto& [oid, location] : tablespace_locations(context)) {
        cmd.words.push_back(fmt::format("--tablespace-mapping={}={}",
                                        escape_mapping(context.primary.tablespaces.at(oid)),
                                        escape_mapping(staging_directory_in(location).string())));
    }
    if (server.setting("fsync") == "off") cmd.words.emplace_back("--no-sync");
    cmd.progress = &context.terminal;
    return cmd;
}

/// Replaces the contents of `to` with those of `from`. Keeps `to` itself, which may be a link or a
/// mount point, and any files in pg_wal that are not PostgreSQL's.
void replace_contents(const fs::path& from, const fs::path& to)
{
    fs::create_directories(to);
    for (const auto& each : entries_of(to)) {
        if (to.filename() != "pg_wal" || is_cluster_path("pg_wal" / each.filename(), {}))
            fs::remove_all(each);
    }
    for (const auto& each : entries_of(from)) fs::rename(each, to / each.filename());
    flush_path(to);
}

void install_tablespaces(const action_context& context)
{
    const auto links = context.server.directory() / "pg_tblspc";
    const auto locations = tablespace_locations(context);
    for (const auto& link : entries_of(links)) {
        if (fs::is_directory(link)) fs::remove_all(link / context.primary.version_directory);
        if (!locations.contains(link.filename())) fs::remove_all(link);
    }
    for (const auto& staged :
         entries_of(staging_directory_in(context.server.directory()) / "pg_tblspc")) {
        const auto link = links / staged.filename();
        const auto location = locations.find(staged.filename());
        // The tablespace is in-place, or was created during the backup.
        if (location == locations.end()) {
            fs::rename(staged, link);
            continue;
        }
        if (!fs::is_symlink(link)) fs::create_directory_symlink(location->second, link);
        for (const auto& each : entries_of(staged)) fs::rename(each, link / each.filename());
        flush_path(link);
    }
    flush_path(links);
}

void install_backup(const action_context& context)
{
    const auto& directory = context.server.directory();
    install_tablespaces(context);
    replace_contents(staging_directory_in(directory / "pg_wal"), directory / "pg_wal");
    for (const auto* const name : {"tablespace_map", "backup_manifest", "postmaster.pid"})
        fs::remove(directory / name);
    for (const auto& each : entries_of(staging_directory_in(directory))) {
        const auto name = each.filename().string();
        if (name == "backup_label")
            fs::rename(each, directory / name);
        else if (fs::is_directory(each) && is_cluster_path(name, {}) && name != "pg_wal" &&
                 name != "pg_tblspc")
            replace_contents(each, directory / name);
    }
    flush_path(directory);
}

std::uint64_t bytes_below(const fs::path& directory)
{
    std::uint64_t bytes = 0;
    std::error_code missing;
    for (const auto& each : fs::recursive_directory_iterator{directory, missing})
        bytes += each.is_regular_file() ? each.file_size() : 0;
    return bytes;
}

}  // namespace

void check_disk_space(const action_context& context)
{
    struct demand {
        fs::path place;
        std::uint64_t needed = 0;
        std::uint64_t released = 0;
    };
    constexpr std::uint64_t megabyte = 1 << 20;
    const auto& directory = context.server.directory();
    const auto locations = tablespace_locations(context);
    std::map<dev_t, demand> by_file_system;
    for (const auto& [name, bytes] : context.source.data_sizes()) {
        const auto tablespace = locations.find(fs::path{name}.filename());
        const bool is_external = tablespace != locations.end();
        const auto place = is_external ? tablespace->second : directory;
        struct stat status{};
        if (::stat(place.c_str(), &status) != 0) continue;
        auto& sum = by_file_system.try_emplace(status.st_dev, place).first->second;
        sum.needed += bytes;
        if (is_external || name == "base") sum.released += bytes_below(staging_directory_in(place));
        if (context.opts.discards_data)
            sum.released +=
                bytes_below(is_external ? place / context.primary.version_directory : place / name);
    }
    for (const auto& [device, sum] : by_file_system) {
        const auto available = fs::space(sum.place).available + sum.released;
        if (available >= sum.needed) continue;
        throw failure{
            fmt::format("the copy needs {} MB on the file system of \"{}\", which has {} MB",
                        sum.needed / megabyte + 1, sum.place.c_str(), available / megabyte),
            context.opts.discards_data ? "" : "If old data takes the space, use --discard-data."};
    }
}

void check_tablespaces(const action_context& context)
{
    const auto links = context.server.directory() / "pg_tblspc";
    const auto is_free = [](const fs::path& location) {
        return std::ranges::all_of(entries_of(location), [&](const fs::path& each) {
            return each == staging_directory_in(location);
        });
    };
    for (const auto& [oid, location] : tablespace_locations(context)) {
        if (fs::is_directory(location) && (fs::is_symlink(links / oid) || is_free(location)))
            continue;
        throw failure{
            fmt::format("location \"{}\" of tablespace {} is missing on this host, or is in use",
                        location.c_str(), oid),
            fmt::format("Create an empty directory there, or link \"{}/{}\" to one.", links.c_str(),
                        oid)};
    }
}

void remove_partial_backup(const action_context& context)
{
    const auto& directory = context.server.directory();
    if (!fs::exists(staging_directory_in(directory))) return;
    for (const auto& each : tablespace_locations(context))
        fs::remove_all(staging_directory_in(each.second));
    fs::remove_all(staging_directory_in(directory / "pg_wal"));
    fs::remove_all(staging_directory_in(directory));
}

void take_base_backup(const action_context& context)
{
    directory_change change{context};
    if (context.opts.discards_data) {
        change.set_condition(data_condition::unusable);
        remove_data_files(context.server.directory(), context.primary.version_directory);
    }
    try {
        fs::create_directory(staging_directory_in(context.server.directory()));
        run_checked(pg_basebackup(context));
    } catch (const std::exception&) {
        remove_partial_backup(context);
        change.save_new_files();
        if (change.condition() == data_condition::intact) change.abandon();
        throw;
    }
    change.save_new_files();
    if (change.condition() == data_condition::intact) change.save_wal(context.chosen.common_end());
    change.set_condition(data_condition::unusable);
    install_backup(context);
    remove_partial_backup(context);
    change.finish();
}

}  // namespace pgtorii::admin::rejoin
