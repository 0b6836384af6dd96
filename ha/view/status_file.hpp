#pragma once

#include "ha/view/cluster_view.hpp"

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::ha {

/// What the status file says of a server.
enum class remembered_status : std::uint8_t {
    usable,       ///< Also where the file says nothing, or nothing that can be read.
    down,         ///< Not why: written by Pgpool-II, or another server had taken its place.
    unreachable,  ///< "down u": nobody had answered there.
    detached,     ///< "down a": by an administrator.
    rejoining,    ///< "down s": a standby that does not stream from the primary yet.
};

/// The content of the file "pgpool_status".
///
/// It has Pgpool-II's form: a line for each node, "up", "down" or "unused". Pgpool-II looks at the
/// beginning of a line, and at no more than eight bytes of it; so the letter that tells pgtorii why
/// a server was down changes nothing for it, in either direction. An unknown letter counts as none.
struct status_file {
    static constexpr std::string_view name = "pgpool_status";  ///< In work_dir.
    static constexpr std::size_t bytes_max = 4096;

    std::vector<remembered_status> nodes;  ///< Index is the node id; may be shorter or longer.
    int unreadable_line = 0;               ///< The first one that is none of those; 0: none.
    /// No node is up there. Pgpool-II takes such a file for a broken one, and so do we.
    bool is_useless = true;
};

/// Reads the file's bytes; also the old binary form, which has a number for each node.
status_file read_status_file(std::string_view bytes);

/// What the file is to say of a view. Empty: it stays as it is, since all nodes are down. So it
/// tells after an outage of all who has the newest data, as Pgpool-II does it.
std::string status_file_text(const cluster_view& view);

}  // namespace pgtorii::ha
