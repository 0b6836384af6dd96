#pragma once

#include "ha/view/cluster_view.hpp"

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::ha {

/// The status of a server in pgpool_status.
enum class remembered_status : std::uint8_t {
    usable,       ///< Also the default for a missing or invalid line.
    down,         ///< "down": written by Pgpool-II, or the server was replaced as primary.
    unreachable,  ///< "down u": the server did not respond.
    detached,     ///< "down a": by an administrator.
    rejoining,    ///< "down s": a standby that does not stream from the primary yet.
};

/// The contents of the file "pgpool_status".
///
/// The format is Pgpool-II's: one line for each node, with "up", "down" or "unused". pgtorii
/// appends a letter for the reason why a server is down. Pgpool-II matches only the beginning of a
/// line and reads at most eight bytes of it, so each program can read the other's file. An unknown
/// letter is ignored.
struct status_file {
    static constexpr std::string_view name = "pgpool_status";  ///< In work_dir.
    static constexpr std::size_t bytes_max = 4096;

    std::vector<remembered_status> nodes;  ///< Index is the node id; may be shorter or longer.
    int unreadable_line = 0;               ///< The number of the first invalid line, or 0.
    /// The file marks no node as up. Such a file is ignored, as in Pgpool-II.
    bool has_no_node_up = true;
};

/// Reads the file's bytes; also the old binary form, which has a number for each node.
status_file read_status_file(std::string_view bytes);

/// Returns the contents of the file for a view. If all nodes are down, returns an empty string and
/// the file is kept, as in Pgpool-II: after a total outage it shows which servers have the newest
/// data.
std::string status_file_text(const cluster_view& view);

}  // namespace pgtorii::ha
