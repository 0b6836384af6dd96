#pragma once

#include "core/base/clock.hpp"
#include "ha/view/cluster_config.hpp"

#include <cstdint>
#include <vector>

namespace pgtorii::ha {

/// What is known of one server where it is decided who becomes the primary.
struct server_evidence {
    node_config config;
    bool is_usable = false;          ///< Clients may use it.
    bool is_lost = false;            ///< Nobody answers there, or an administrator detached it.
    bool is_detached = false;        ///< By an administrator.
    bool answers = false;            ///< At the last look at its role ...
    clock::time_point looked_at{};   ///< ... which began then; the epoch: there was none.
    bool in_recovery = false;        ///< As it has said last.
    bool is_receiving = false;       ///< It streams from a server.
    std::uint64_t received_lsn = 0;  ///< The end of the WAL that it has.
    std::uint32_t timeline = 0;
    bool confirms_commits = false;  ///< The last primary has waited for it: "sync", "quorum".
};

struct cluster_evidence {
    std::vector<server_evidence> servers;  ///< Index is the node id.
    int primary = -1;
    std::uint32_t timeline = 0;  ///< Of the newest primary that there was.
    /// Of those that confirm commits, so many have each one that a client was told of. Zero: none
    /// has to.
    int confirmation_count = 0;
};

}  // namespace pgtorii::ha
