#pragma once

#include "admin/rejoin/durable_files.hpp"
#include "admin/rejoin/file_formats.hpp"
#include "admin/rejoin/timelines.hpp"

#include <cstdint>
#include <set>
#include <string>

namespace pgtorii::admin::rejoin {

/// The directory pg_wal of a stopped server, or a saved copy of it.
class wal_directory {
public:
    wal_directory(const fs::path& root, const control_data& control)
        : path_(root / "pg_wal"),
          control_(control)
    {
    }

    fs::path file_of(wal_segment segment) const;
    /// Returns the segments that contain WAL, excluding recycled ones.
    wal_segments segments() const;
    /// Returns the timeline history of the newest WAL that continues the control file's timeline.
    timeline_history history() const;
    /// Whether the page with this LSN has been written on this timeline.
    bool has_page(std::uint32_t timeline_id, std::uint64_t lsn) const;
    /// Whether a record, or a part of one, follows the end of `fork` on that timeline.
    bool continues_past(timeline fork) const;
    /// Returns bytes from a single segment; none if the file does not exist.
    std::string read(std::uint32_t timeline_id, std::uint64_t lsn, std::size_t size) const;

    /// Returns the files that are marked as ready for archiving. If the server `archives`, this
    /// includes the unmarked segments that it wrote as a primary: a crash can lose the mark.
    std::set<std::string> unarchived_files(bool archives) const;
    void mark_archived(const std::string& name) const;

    /// Returns the history files. Unless `from` is no_end, it adds the segments with the WAL from
    /// there on, and all files that are ready for archiving.
    std::set<std::string> files_from(std::uint64_t from) const;
    /// Copies the history files and the WAL from the LSN `from` on (see files_from()) to
    /// `root`/pg_wal.
    void save(std::uint64_t from, const fs::path& root) const;
    /// Removes the WAL after the point of divergence, so that recovery can't replay it.
    void truncate(timeline fork) const;

private:
    fs::path status_of(const std::string& name, const char* extension) const;

    fs::path path_;
    control_data control_;
};

}  // namespace pgtorii::admin::rejoin
