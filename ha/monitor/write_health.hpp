#pragma once

#include "core/base/clock.hpp"
#include "ha/view/observation.hpp"

#include <cstdint>
#include <optional>
#include <string>

namespace pgtorii::ha {

/// Whether a server that answers can also write, judged by its WAL positions and by test writes.
class write_health {
public:
    /// Records a successful replication check that ran from `begun` to `ended`.
    void on_facts(const server_facts& facts, clock::time_point begun, clock::time_point ended);
    /// Records the result of a probe with a test write.
    void on_test(const observation& observed);
    /// A session has received SQLSTATE 53100. Any client can raise that, so a test must confirm it.
    void on_disk_full() { is_disk_suspect_ = true; }

    bool has_test_failed() const { return !test_failure_.empty(); }
    bool needs_test() const { return is_disk_suspect_ || has_test_failed(); }
    /// Whether two probes in a row have found the same WAL waiting to be flushed.
    bool is_wal_pending() const { return is_wal_pending_; }
    /// A sentence with the cause; empty if writes are not known to fail.
    std::string failure() const;

private:
    std::uint64_t flushed_lsn_ = 0;
    /// Since when WAL is due to be flushed, and since when a process waits for that.
    std::optional<clock::time_point> pending_since_;
    std::optional<clock::time_point> waiting_since_;
    bool is_wal_pending_ = false;
    bool is_wal_stalled_ = false;
    bool is_disk_suspect_ = false;
    std::string test_failure_;
};

}  // namespace pgtorii::ha
