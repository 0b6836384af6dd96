#include "admin/rejoin/storage_map.hpp"

#include "admin/rejoin/cluster_files.hpp"
#include "admin/rejoin/rejoin_failure.hpp"
#include "admin/rejoin/standby_settings.hpp"
#include "config/text/text.hpp"

#include <fmt/format.h>

#include <fstream>
#include <iterator>
#include <utility>

namespace pgtorii::admin::rejoin {
namespace {

constexpr std::string_view mount_prefix = "mount:";
constexpr std::string_view link_prefix = "link:";

std::string present_mount_of(const fs::path& path)
{
    std::ifstream file{"/proc/self/mounts"};
    return mount_of(std::string{std::istreambuf_iterator<char>{file}, {}},
                    fs::weakly_canonical(path));
}

}  // namespace

std::string mount_of(std::string_view mount_table, const fs::path& path)
{
    std::string escaped;
    for (const char each : (path / "").string()) {
        escaped += std::string_view{" \t\n\\"}.contains(each) ? fmt::format("\\{:03o}", int{each})
                                                              : std::string{each};
    }
    std::string found;
    std::size_t longest = 0;
    for (const auto line : config::split_list(mount_table, '\n')) {
        const auto fields = config::split_list(line, ' ');
        if (fields.size() < 3 || fields[1].size() < longest ||
            (fields[1] != "/" && !escaped.starts_with(fmt::format("{}/", fields[1]))))
            continue;
        longest = fields[1].size();
        found = fmt::format("{} ({})", fields[1], fields[2]);
    }
    return found;
}

storage_map::storage_map(fs::path data_directory, const fs::path& save_directory)
    : directory_(std::move(data_directory)),
      file_(save_directory / "storage")
{
    // The save directory need not be accessible unless something is saved.
    if (std::error_code inaccessible; fs::exists(file_, inaccessible))
        entries_ = ha::read_conninfo(read_bytes(file_)).value_or(ha::conninfo_options{});
}

void storage_map::update()
{
    std::vector<std::string> names{".", "pg_wal"};
    for (const auto& each : entries_of(directory_ / "pg_tblspc"))
        names.push_back("pg_tblspc" / each.filename());
    ha::conninfo_options present;
    for (const auto& name : names) {
        const auto path = directory_ / name;
        present[std::string{mount_prefix} + name] = present_mount_of(path);
        if (fs::is_symlink(path)) present[std::string{link_prefix} + name] = fs::read_symlink(path);
    }
    if (present == entries_) return;
    create_directory_durably(file_.parent_path());
    replace_file(file_, format_conninfo(present));
    entries_ = std::move(present);
}

/// A link that exists now prevails, because a person may have moved the directory.
fs::path storage_map::location_of(const std::string& name) const
{
    const auto path = directory_ / name;
    if (fs::is_symlink(path)) return path.parent_path() / fs::read_symlink(path);
    const auto link = entries_.find(std::string{link_prefix} + name);
    return link == entries_.end() ? path : path.parent_path() / link->second;
}

void storage_map::require_mounts() const
{
    for (const auto& [key, recorded] : entries_) {
        if (!key.starts_with(mount_prefix)) continue;
        const auto location = fs::weakly_canonical(location_of(key.substr(mount_prefix.size())));
        if (const auto present = present_mount_of(location); present != recorded)
            throw refusal{
                fmt::format("\"{}\" was on the file system {}, but is now on {}", location.c_str(),
                            recorded, present),
                fmt::format("Mount it. If the change is intended, remove \"{}\".", file_.c_str())};
    }
}

void storage_map::require_unused_targets() const
{
    for (const auto& entry : entries_) {
        if (!entry.first.starts_with(link_prefix)) continue;
        const auto location = location_of(entry.first.substr(link_prefix.size()));
        for (const auto& each : entries_of(location)) {
            if (each.filename().string().starts_with("PG_") ||
                is_cluster_path("pg_wal" / each.filename(), {}))
                throw refusal{
                    fmt::format("the data directory is empty, but \"{}\" is not", location.c_str()),
                    "If nobody needs those files, use --rebuild --discard-data."};
        }
    }
}

void storage_map::restore_links() const
{
    for (const auto& [key, target] : entries_) {
        if (!key.starts_with(link_prefix)) continue;
        const auto link = directory_ / key.substr(link_prefix.size());
        if (fs::exists(fs::symlink_status(link))) continue;
        create_directory_durably(link.parent_path());
        create_directory_durably(link.parent_path() / target);
        replace_link(link, target);
    }
}

}  // namespace pgtorii::admin::rejoin
