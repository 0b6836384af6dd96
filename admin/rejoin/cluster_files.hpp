#pragma once

#include "admin/rejoin/timelines.hpp"

#include <cstdint>
#include <string>
#include <string_view>

/// Recognizes PostgreSQL's files by their names. No I/O.
namespace pgtorii::admin::rejoin {

/// Whether a file or directory belongs to the database cluster, provided that its parent does.
/// `path` is relative to the data directory. `version_directory` is the cluster's subdirectory in
/// the location of a tablespace, which clusters of other versions can share.
bool is_cluster_path(const std::string& path, std::string_view version_directory);

/// Whether a file of pg_wal is part of `common`, the history that the server shares with the
/// primary. In the archive, any other file could lead a recovery onto the abandoned branch.
bool is_common_wal(std::string_view name, const timeline_history& common,
                   std::uint64_t segment_bytes);

}  // namespace pgtorii::admin::rejoin
