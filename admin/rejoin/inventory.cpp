#include "admin/rejoin/inventory.hpp"

#include "admin/pcp_client/pcp_client_record.hpp"
#include "admin/rejoin/cluster_files.hpp"
#include "admin/rejoin/rejoin_failure.hpp"
#include "admin/rejoin/wal_directory.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <ostream>
#include <sys/stat.h>
#include <unistd.h>

namespace pgtorii::admin::rejoin {
namespace {

using paths = std::vector<fs::path>;

/// Lists a directory, without the temporary files of `pgtorii rejoin`.
paths children_of(const action_context& context, const fs::path& parent)
{
    paths found;
    for (const auto& each : entries_of(context.server.directory() / parent)) {
        if (!each.filename().string().starts_with(temporary_prefix))
            found.push_back(parent / each.filename());
    }
    return found;
}

/// The WAL directory and the linked tablespaces, which may be anywhere.
paths storage_directories(const action_context& context)
{
    paths found{"pg_wal"};
    for (const auto& each : children_of(context, "pg_tblspc")) {
        const auto link = context.server.directory() / each;
        if (fs::is_symlink(link) && fs::is_directory(link)) found.push_back(each);
    }
    return found;
}

/// Adds the entries of `parent` that are not part of the database cluster. `alias` is the path,
/// possibly a symbolic link, through which PostgreSQL accesses `parent`.
void add_non_data_files(const action_context& context, const fs::path& parent,
                        const fs::path& alias, paths& found)
{
    const auto& root = context.server.directory();
    const auto storage = storage_directories(context);
    for (const auto& each : children_of(context, parent)) {
        if (each != "pg_wal" &&
            is_cluster_path(alias / each.filename(), context.primary.version_directory))
            continue;
        std::error_code ignored;
        const auto inner = std::ranges::find_if(storage, [&](const fs::path& link) {
            return fs::is_directory(root / each, ignored) && is_within(root / link, root / each);
        });
        if (inner == storage.end())
            found.push_back(each);
        else if (!fs::is_symlink(root / each))
            add_non_data_files(context, each, is_within(root / each, root / *inner) ? *inner : each,
                               found);
    }
}

void add_unknown_files(const action_context& context, const paths& storage, const fs::path& parent,
                       paths& found)
{
    for (const auto& each : children_of(context, parent)) {
        if (is_cluster_path(each, context.primary.version_directory))
            add_unknown_files(context, storage, each, found);
        else if (!parent.empty() && std::ranges::count(storage, parent) == 0)
            found.push_back(each);
    }
}

/// Throws `failure` if a directory at or below `path` cannot be removed, which would stop the
/// rejoin halfway.
void require_removable(const fs::path& path)
{
    struct stat path_status{};
    struct stat parent{};
    if (::lstat(path.c_str(), &path_status) != 0 || !S_ISDIR(path_status.st_mode)) return;
    if (::access(path.c_str(), R_OK | W_OK | X_OK) != 0 ||
        ::stat(path.parent_path().c_str(), &parent) != 0 || path_status.st_dev != parent.st_dev) {
        throw failure{
            fmt::format("directory \"{}\" is not writable, or is a mount point", path.c_str()),
            "Move it out of the data directory, and leave a symbolic link."};
    }
    for (const auto& each : entries_of(path)) require_removable(each);
}

/// Returns the files that the rejoin preserves. Throws `failure` if one of them cannot be moved out
/// of the data directory temporarily.
paths kept_files(const action_context& context)
{
    auto kept = non_data_files(context);
    for (const auto& each : kept) {
        const auto path = context.server.directory() / each;
        require_removable(path);
        if (each.has_parent_path() && each.filename().string().starts_with("PG_") &&
            fs::is_directory(path))
            throw failure{fmt::format("\"{}\" is a tablespace of another cluster", path.c_str()),
                          "Move it out of the data directory."};
    }
    for (const auto& link : external_directories(context)) {
        for (const auto& each : children_of(context, link)) {
            if (!is_cluster_path(each, context.primary.version_directory)) kept.push_back(each);
        }
    }
    return kept;
}

}  // namespace

paths external_directories(const action_context& context)
{
    const auto& root = context.server.directory();
    auto found = storage_directories(context);
    std::erase_if(found, [&](const fs::path& each) { return is_within(root / each, root); });
    return found;
}

paths non_data_files(const action_context& context)
{
    paths found;
    add_non_data_files(context, {}, {}, found);
    return found;
}

paths unknown_files(const action_context& context)
{
    paths found;
    add_unknown_files(context, storage_directories(context), {}, found);
    return found;
}

fs::path save_location(const action_context& context)
{
    const auto& root = context.server.directory();
    const auto& location = context.server.save_directory();
    const auto contains_location = [&](const fs::path& each) {
        return is_within(location, root / each);
    };
    if (contains_location({}) ||
        std::ranges::any_of(storage_directories(context), contains_location))
        throw failure{"--save-dir must be outside the data directory, pg_wal and the tablespaces",
                      "Specify another directory."};
    return location;
}

void review_inventory(const action_context& context, std::ostream& out)
{
    const auto& local = context.local;
    const auto& chosen = context.chosen;
    if (local.interrupted_run || chosen.what == action::nothing) return;
    const auto print = [&](std::string_view label, const fs::path& path) {
        out << label << ": " << pcp_client::escape_for_terminal(path.string()) << '\n';
    };
    if (chosen.copies_data() || local.has_wal_past_fork) {
        print("Directory for saved files", save_location(context));
        for (const auto& each : kept_files(context)) print("Keep", each);
        const wal_directory wal{context.server.directory(), local.control};
        for (const auto& name : wal.files_from(chosen.common_end())) {
            if (!is_common_wal(name, chosen.common, local.control.segment_bytes))
                print("Save", "pg_wal/" + name);
        }
    }
    if (chosen.copies_data()) {
        for (const auto& each : unknown_files(context)) print("Save", each);
    }
    if (chosen.copies_data() || local.control.state != server_state::in_recovery) {
        for (const auto& each : children_of(context, "pg_replslot"))
            print("Drop replication slot", each.stem());
    }
}

}  // namespace pgtorii::admin::rejoin
