#include "ha/causal/causal_board.hpp"

#include <algorithm>

namespace pgtorii::ha {

bool causal_board::raise(number& known, std::uint64_t ticket)
{
    auto before = known.load();
    while (before < ticket && !known.compare_exchange_weak(before, ticket)) {
    }
    return before < ticket;
}

// request(), want() and fall_asleep() are sequentially consistent: either the sampler sees who has
// come, or who comes sees that it sleeps.
std::uint64_t causal_board::request()
{
    // A read-modify-write: what happened before this call happened before the sampler's load that
    // sees the ticket, and so before the question that it sends after that.
    const auto ticket = add_ticket();
    wake_if_asleep();
    return ticket;
}

std::uint64_t causal_board::request_for_notification()
{
    const auto ticket = request();
    note_write_of_all(ticket);
    raise(notified_, ticket);
    return ticket;
}

void causal_board::issue(std::uint64_t ticket)
{
    if (raise(requested_, ticket)) wake_if_asleep();
}

void causal_board::hurry(std::uint64_t ticket)
{
    raise(requested_, ticket);
    if (raise(hurried_, ticket)) wake_();
}

void causal_board::want()
{
    if (!wanted_.load()) wanted_.store(true);
    wake_if_asleep();
}

void causal_board::wake_if_asleep()
{
    if (is_asleep_.load() && is_asleep_.exchange(false)) wake_();
}

void causal_board::add_waiter()
{
    has_waiters_.store(true);
    want();
    if (!is_hurried_.exchange(true)) wake_();
}

void causal_board::end_ddl()
{
    widen_writes();
    --ddl_count_;
}

std::uint64_t causal_board::last_write(std::size_t database,
                                       std::span<const std::uint32_t> tables) const
{
    if (ddl_count_.load() > 0) return last_ticket();
    auto last = all_tables_.load();
    for (const auto each : tables)
        last = std::max(last, buckets_[bucket_of(database, each)].load());
    return last;
}

bool causal_board::has_replayed(int node, std::uint64_t ticket)
{
    if (static_cast<std::size_t>(node) >= node_count_max) return false;
    auto& cell = nodes_[static_cast<std::size_t>(node)];
    if (!cell.is_used.load()) cell.is_used.store(true);
    return cell.replayed.load() >= ticket;
}

bool causal_board::speaks_for(int node, std::uint64_t server) const
{
    const auto reporter = reporter_of(node);
    return reporter == server || reporter == 0 || server == 0;
}

causal_board::progress causal_board::progress_of(int node) const
{
    const auto& cell = nodes_.at(static_cast<std::size_t>(node));
    return {cell.replayed.load(), cell.sampled.load(), cell.lsn.load(), cell.lag.load(),
            cell.previous_lag.load()};
}

// The order is the reverse of that in progress_of(), so that `lsn` is never older than `sampled`.
void causal_board::publish(int node, const progress& made)
{
    auto& cell = nodes_.at(static_cast<std::size_t>(node));
    cell.previous_lag = made.previous_lag;
    cell.lag = made.lag;
    cell.lsn = made.lsn;
    cell.sampled = made.sampled;
    cell.replayed = made.replayed;
}

causal_board::primary_sample causal_board::primary() const
{
    return {primary_.ticket.load(), primary_.snapshot.load(), primary_.first_ticket.load(),
            primary_.is_available.load()};
}

// The order is the reverse of that in primary().
void causal_board::publish(const primary_sample& newest)
{
    primary_.is_available = newest.is_available;
    primary_.first_ticket = newest.first_ticket;
    primary_.snapshot = newest.snapshot;
    primary_.ticket = newest.ticket;
}

bool causal_board::fall_asleep(std::uint64_t requested_before)
{
    is_asleep_.store(true);
    if (requested_.load() == requested_before && !wanted_.load()) return true;
    // Whoever came may have woken us already: then this changes nothing, and a wake-up that is
    // under way finds us awake.
    is_asleep_.store(false);
    return false;
}

}  // namespace pgtorii::ha
