#pragma once

#include "core/cache/query_cache.hpp"
#include "core/links/link_home.hpp"
#include "core/links/server_link.hpp"
#include "ha/causal/causal_board.hpp"

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <list>
#include <memory>

namespace pgtorii::core {

class catalog_service;

/// Tracks writes that a server may still commit after their connection is gone, since a server
/// notices the loss only when it sends. Only the owning worker may use it, except for count().
///
/// Invariant: results that depend on their tables are not cached until the server process has
/// exited, or another server is the primary. Causal reads treat that moment as a write, and until
/// then treat every write as a write to all tables.
class unfinished_writes {
public:
    unfinished_writes(const link_home& home, ha::causal_board& causal, catalog_service& catalog)
        : home_(home),
          causal_(causal),
          catalog_(catalog)
    {
    }

    /// `writes` is null if no cached result depends on the writes.
    void keep(std::unique_ptr<pending_writes> writes, const server_link& link);
    /// Asks the servers whether those processes still run. Call it each second while count() > 0.
    void poll();
    std::size_t count() const { return count_.load(std::memory_order_relaxed); }

private:
    struct entry {
        std::unique_ptr<pending_writes> writes;
        std::shared_ptr<pool> of;
        int node;
        std::uint32_t backend_pid;
        bool is_check_running = false;
        int failure_count = 0;
    };
    using place = std::list<entry>::iterator;

    void end(place which);

    const link_home& home_;
    ha::causal_board& causal_;
    catalog_service& catalog_;
    std::list<entry> entries_;
    std::atomic<std::size_t> count_{0};
};

}  // namespace pgtorii::core
