#include "ha/monitor/write_health.hpp"

#include <fmt/format.h>

#include <chrono>
#include <utility>

namespace pgtorii::ha {

void write_health::on_facts(const server_facts& facts, clock::time_point begun,
                            clock::time_point ended)
{
    constexpr std::chrono::seconds wait_limit{5};
    // Without pg_monitor no wait event is visible, so a stall is also inferred from unflushed WAL.
    // A full page is flushed even if no commit waits for it, at the latest after the background
    // writer's next record (15 s) and wal_writer_delay (10 s).
    constexpr std::chrono::seconds page_limit{30};
    constexpr std::uint64_t page_bytes = 8192;

    const bool has_moved = std::exchange(flushed_lsn_, facts.flushed_lsn) != facts.flushed_lsn;
    const bool waits = facts.waits_for_wal_write && facts.inserted_lsn > facts.flushed_lsn;
    const bool is_pending = waits || facts.inserted_lsn > facts.flushed_lsn + page_bytes;
    if (has_moved || !waits) waiting_since_.reset();
    if (has_moved || !is_pending) pending_since_.reset();
    is_wal_pending_ = pending_since_.has_value();
    is_wal_stalled_ = (waiting_since_ && begun >= *waiting_since_ + wait_limit) ||
                      (pending_since_ && begun >= *pending_since_ + page_limit);
    if (waits && !waiting_since_) waiting_since_ = ended;
    if (is_pending && !pending_since_) pending_since_ = ended;
}

void write_health::on_test(const observation& observed)
{
    // too_many_connections proves nothing: sessions with hung commits soon use up all connections.
    const bool is_inconclusive =
        observed.verdict == verdict::absent || observed.sqlstate == "53300";
    if (observed.has_write_failed) {
        test_failure_ = fmt::format("A test write failed: {}.",
                                    observed.message.empty() ? observed.failure.message()
                                                             : observed.message.substr(0, 200));
    } else if (!is_inconclusive) {
        test_failure_.clear();
    }
    is_disk_suspect_ = false;
}

std::string write_health::failure() const
{
    if (has_test_failed() || !is_wal_stalled_) return test_failure_;
    return fmt::format("WAL writes hang: nothing is flushed past {:X}/{:X}.", flushed_lsn_ >> 32,
                       flushed_lsn_ & 0xffff'ffff);
}

}  // namespace pgtorii::ha
