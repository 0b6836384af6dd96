#include "ha/causal/ticket_history.hpp"

#include "core/base/always_assert.hpp"

#include <algorithm>
#include <iterator>

namespace pgtorii::ha {

void ticket_history::add(const sample& newest, std::span<const std::uint64_t> in_use)
{
    always_assert(newest.ticket >= newest_ticket() && 2 * in_use.size() < sample_count_max);
    if (newest.position.timeline != timeline()) clear();
    // Nothing has committed since the last sample, so its LSN also covers the new ticket.
    if (!samples_.empty() && newest.position.snapshot != 0 &&
        newest.position.snapshot == samples_.back().position.snapshot) {
        samples_.back().ticket = newest.ticket;
        return;
    }
    auto added = newest;
    // Keep the LSNs ascending. They can go back when a crash of the primary loses unflushed WAL.
    while (!samples_.empty() && samples_.back().position.lsn >= added.position.lsn) {
        added.time = samples_.back().time;
        samples_.pop_back();
    }
    samples_.push_back(added);
    if (samples_.size() <= sample_count_max) return;
    std::uint64_t previous = 0;
    auto dropped = samples_.begin();
    const auto is_needed_by = [&](std::uint64_t ticket) {
        return previous <= ticket && ticket <= dropped->ticket;
    };
    while (std::ranges::any_of(in_use, is_needed_by)) previous = (dropped++)->ticket;
    samples_.erase(dropped);
}

std::uint64_t ticket_history::ticket_at(const wal_position& replayed) const
{
    if (replayed.timeline != timeline()) return 0;
    auto next = std::ranges::upper_bound(samples_, replayed.lsn, {},
                                         [](const sample& each) { return each.position.lsn; });
    while (next != samples_.end() && next->position.xid != 0 && next->position.xid <= replayed.xid)
        ++next;
    return next == samples_.begin() ? 0 : std::prev(next)->ticket;
}

clock::duration ticket_history::lag_of(std::uint64_t ticket, clock::time_point now) const
{
    const auto next = std::ranges::upper_bound(samples_, ticket, {}, &sample::ticket);
    return next == samples_.end() || now < next->time ? clock::duration::zero() : now - next->time;
}

}  // namespace pgtorii::ha
