#include "core/statistics/statement_timer.hpp"

#include "core/prepared/portals.hpp"

#include <algorithm>
#include <utility>

namespace pgtorii::core {

bool statement_timer::statement::may_be_slow() const
{
    using enum routing::statement_kind;
    return kind != empty && kind != begin && kind != savepoint && kind != release_savepoint &&
           kind != set && kind != set_transaction && kind != show && kind != deallocate;
}

void statement_timer::leave_shortcut(clock::time_point now)
{
    if (!sole_) return;
    statements_.push_back(
        {.entry = std::move(sole_), .counts_as = sole_kind_, .account = sole_account_});
    if (sole_rows_ != unanswered) complete(sole_rows_, now);
}

void statement_timer::absorb_preparations()
{
    while (pending().size() > 1) {
        const auto before = statements_.end() - 2;
        if (before->part != part::parse && before->part != part::bind) return;
        statements_.erase(before);
    }
}

statement_timer::part statement_timer::part_of_execute(std::uint32_t portal, bool has_row_limit)
{
    if (std::ranges::count(fetched_portals_, portal, &fetched_portal::name) > 0)
        return part::later_fetch;
    if (!has_row_limit) return part::whole;
    // Bound the list: a portal that ends with its transaction gets no Close that would remove it.
    if (fetched_portals_.size() == kept_count_max) fetched_portals_.erase(fetched_portals_.begin());
    fetched_portals_.push_back({.name = portal});
    return part::first_fetch;
}

void statement_timer::forget_portal(std::uint32_t portal)
{
    std::erase_if(fetched_portals_, [portal](const auto& each) { return each.name == portal; });
}

bool statement_timer::is_batch_over(clock::time_point now) const
{
    // The completion of a BEGIN arrives with the first rows of the next statement, and the time
    // belongs to that statement. But a pipeline of only fast statements must not grow the batch
    // forever.
    constexpr std::size_t fast_statement_count_max = 16;
    return now != answered_at_ && (batch().size() > fast_statement_count_max ||
                                   std::ranges::any_of(batch(), &statement::may_be_slow));
}

void statement_timer::complete(std::uint64_t rows, clock::time_point now)
{
    answered_at_ = now;
    if (next())
        statements_[answered_count_++].rows = rows;
    else if (!batch().empty())
        statements_.back().rows += rows;
}

void statement_timer::fail(clock::time_point now)
{
    answered_at_ = now;
    if (next()) ++answered_count_;
    statements_.resize(answered_count_);
    if (batch().empty()) return;
    statements_.back().counts_as = execution_kind::error;
    statements_.back().rows = 0;
}

void statement_timer::abandon(clock::time_point now)
{
    for (; pending().size() > 1; ++answered_count_) {
        auto& each = statements_[answered_count_];
        if (each.part != part::parse && each.part != part::bind)
            each.counts_as = execution_kind::error;
        each.rows = 0;
    }
    fail(now);
}

void statement_timer::retry(clock::time_point now)
{
    leave_shortcut(now);
    if (!statements_.empty()) wait_time += now - began_at_;
    statements_.resize(answered_count_);
}

time_account statement_timer::account_of(const statement& done)
{
    if (done.part != part::first_fetch && done.part != part::later_fetch) return done.account;
    const auto portal = std::ranges::find(fetched_portals_, done.portal, &fetched_portal::name);
    if (portal == fetched_portals_.end()) return done.account;
    if (done.part == part::first_fetch) portal->account = done.account;
    return portal->account.value_or(done.account);
}

void statement_timer::record_one(const statement& done, clock::duration time, clock::duration wait)
{
    if (!done.entry) return;
    auto& counts = done.entry->row.counts;
    counts.wait_time += wait;
    const bool has_failed = done.counts_as == execution_kind::error;
    const bool is_fetch = done.part == part::first_fetch || done.part == part::later_fetch;
    if (!is_fetch && done.part != part::whole && !has_failed) return counts.add_preparation(time);
    const auto portal =
        is_fetch ? std::ranges::find(fetched_portals_, done.portal, &fetched_portal::name)
                 : fetched_portals_.end();
    if (done.part != part::later_fetch) {
        counts.add(done.counts_as, done.rows, time);
        if (portal != fetched_portals_.end()) *portal = {done.portal, done.counts_as, time};
    } else if (portal != fetched_portals_.end() && portal->counted_as != execution_kind::local) {
        counts.extend(portal->counted_as, portal->time, done.rows, time, has_failed);
        portal->time += time;
    } else {  // a later Bind of the pipeline has replaced the portal
        counts.add_preparation(time);
        counts.rows += done.rows;
    }
}

void statement_timer::record(server_time_counters& totals)
{
    const auto answered = batch();
    const auto slow_count = std::ranges::count_if(answered, &statement::may_be_slow);
    const auto share_count = slow_count > 0 ? slow_count : std::ssize(answered);
    for (const auto& each : answered) {
        const bool has_share = slow_count == 0 || each.may_be_slow();
        const auto time = has_share ? batch_time() / share_count : clock::duration{};
        record_one(each, time, has_share ? wait_time / share_count : clock::duration{});
        totals.add(account_of(each), time);
    }
    if (!answered.empty()) {
        wait_time = {};
        began_at_ = answered_at_;
    }
    recorded_count_ = answered_count_;
    // Erase the recorded statements once they fill half the list, so that an endless pipeline does
    // not grow it.
    if (2 * recorded_count_ < statements_.size()) return;
    statements_.erase(statements_.begin(),
                      statements_.begin() + static_cast<std::ptrdiff_t>(recorded_count_));
    recorded_count_ = answered_count_ = 0;
}

void statement_timer::discard()
{
    sole_.reset();
    statements_.clear();
    recorded_count_ = answered_count_ = 0;
}

void statement_timer::clear()
{
    constexpr std::size_t kept_text_bytes_max = 4096;
    discard();
    fetched_portals_.clear();
    if (statements_.capacity() > kept_count_max) statements_.shrink_to_fit();
    query_text.clear();
    if (query_text.capacity() > kept_text_bytes_max) query_text.shrink_to_fit();
}

}  // namespace pgtorii::core
