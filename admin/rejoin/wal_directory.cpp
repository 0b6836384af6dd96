#include "admin/rejoin/wal_directory.hpp"

#include <algorithm>
#include <cstring>

namespace pgtorii::admin::rejoin {

fs::path wal_directory::file_of(wal_segment segment) const
{
    return path_ / segment_name(segment, control_.segment_bytes);
}

wal_segments wal_directory::segments() const
{
    wal_segments found;
    for (const auto& each : entries_of(path_)) {
        const auto segment = parse_segment_name(each.filename().string(), control_.segment_bytes);
        if (segment && has_page(segment->timeline_id, segment->start)) found.insert(*segment);
    }
    return found;
}

timeline_history wal_directory::history() const
{
    const auto history_of = [this](std::uint32_t id) {
        return parse_history(read_bytes(path_ / history_file_name(id)), id);
    };
    const auto all = segments();
    if (all.empty() || control_.state != server_state::in_recovery)
        return history_of(control_.timeline_id);
    const auto newest = history_of(all.rbegin()->timeline_id);
    const auto control_timeline = std::ranges::find(newest, control_.timeline_id, &timeline::id);
    // A diverged standby receives the new timeline, too, but can't replay it.
    const bool can_replay =
        control_timeline != newest.end() && control_timeline->end >= control_.position &&
        all.contains(segment_at(newest, control_timeline->end, control_.segment_bytes));
    return can_replay ? newest : history_of(control_.timeline_id);
}

bool wal_directory::has_page(std::uint32_t timeline_id, std::uint64_t lsn) const
{
    // The header of a page has its LSN at offset 8 (xlp_pageaddr). A reused file has older ones.
    const auto page = lsn - lsn % control_.page_bytes;
    const auto address = read(timeline_id, page + 8, sizeof page);
    return address.size() == sizeof page && std::memcmp(address.data(), &page, sizeof page) == 0;
}

bool wal_directory::continues_past(timeline fork) const
{
    if (fork.end == no_end) return false;
    if (fork.end % control_.page_bytes == 0) return has_page(fork.id, fork.end);
    // A record begins with its length, and a primary fills the rest of a page with zeroes.
    return has_page(fork.id, fork.end) &&
           read(fork.id, fork.end, 4).find_first_not_of('\0') != std::string::npos;
}

std::string wal_directory::read(std::uint32_t timeline_id, std::uint64_t lsn,
                                std::size_t size) const
{
    const auto offset = lsn % control_.segment_bytes;
    return read_bytes(file_of({timeline_id, lsn - offset}), offset, size);
}

fs::path wal_directory::status_of(const std::string& name, const char* extension) const
{
    return path_ / "archive_status" / (name + extension);
}

std::set<std::string> wal_directory::unarchived_files(bool archives) const
{
    std::set<std::string> names;
    for (const auto& each : entries_of(path_)) {
        if (fs::exists(status_of(each.filename(), ".ready"))) names.insert(each.filename());
    }
    // A standby's base backup has the primary's state until its first start. The primary archives
    // its segments, of which the last may be incomplete here.
    const bool is_copy = fs::exists(path_.parent_path() / "backup_label") &&
                         fs::exists(path_.parent_path() / "standby.signal");
    if (!archives || is_copy || control_.state == server_state::in_recovery) return names;
    for (const auto& each : segments()) {
        const auto name = file_of(each).filename();
        if (each.timeline_id == control_.timeline_id && !fs::exists(status_of(name, ".done")))
            names.insert(name);
    }
    return names;
}

void wal_directory::mark_archived(const std::string& name) const
{
    const auto ready = status_of(name, ".ready");
    const auto done = status_of(name, ".done");
    if (fs::exists(ready)) {
        fs::rename(ready, done);
        flush_path(done.parent_path());
    } else if (!fs::exists(done)) {
        create_directory_durably(done.parent_path());
        replace_file(done, {});
    }
}

std::set<std::string> wal_directory::files_from(std::uint64_t from) const
{
    auto names = from == no_end ? std::set<std::string>{} : unarchived_files(false);
    for (const auto& each : entries_of(path_)) {
        if (each.extension() == ".history") names.insert(each.filename());
    }
    for (const auto& each : segments()) {
        if (each.start + control_.segment_bytes > from) names.insert(file_of(each).filename());
    }
    return names;
}

void wal_directory::save(std::uint64_t from, const fs::path& root) const
{
    const auto to = root / "pg_wal";
    fs::create_directories(to);
    for (const auto& name : files_from(from)) copy_file_durably(path_ / name, to / name);
    flush_path(to);
    flush_path(root);
}

void wal_directory::truncate(timeline fork) const
{
    const auto offset = fork.end % control_.segment_bytes;
    const wal_segment last{fork.id, fork.end - offset};
    // Remove the newest files first, so that the next run still finds the diverged WAL if this one
    // is interrupted.
    auto files = entries_of(path_);
    std::ranges::reverse(files);
    for (const auto& each : files) {
        const auto name = each.filename().string();
        const auto segment = parse_segment_name(name, control_.segment_bytes);
        if (segment ? *segment > last
                    : each.extension() == ".history" && name > history_file_name(fork.id))
            fs::remove(each);
    }
    flush_path(path_);
    if (!fs::exists(file_of(last))) return;
    fs::remove(status_of(file_of(last).filename(), ".ready"));
    auto contents = read_bytes(file_of(last), 0, offset);
    contents.resize(control_.segment_bytes);
    replace_file(file_of(last), contents);
}

}  // namespace pgtorii::admin::rejoin
