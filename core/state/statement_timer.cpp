#include "core/state/statement_timer.hpp"

#include "core/state/portals.hpp"

#include <algorithm>
#include <utility>

namespace pgtorii::core {

bool statement_timer::statement::may_be_slow() const
{
    using enum routing::statement_kind;
    return kind != empty && kind != begin && kind != savepoint && kind != release_savepoint &&
           kind != set && kind != set_transaction && kind != show && kind != deallocate;
}

bool statement_timer::continues_portal(std::uint32_t portal, bool has_row_limit)
{
    if (std::ranges::find(fetched_portals_, portal) != fetched_portals_.end()) return true;
    if (!has_row_limit) return false;
    // Portals that end with their transaction are never closed.
    if (fetched_portals_.size() == kept_count_max) fetched_portals_.erase(fetched_portals_.begin());
    fetched_portals_.push_back(portal);
    return false;
}

/// The completion of a BEGIN arrives with the first rows of the next statement, whose time it is.
bool statement_timer::is_batch_timed() const
{
    return std::ranges::any_of(batch(), &statement::may_be_slow);
}

void statement_timer::fail(clock::time_point now)
{
    answered_at_ = now;
    if (has_unanswered()) ++answered_count_;
    statements_.resize(answered_count_);
    if (batch().empty()) return;
    statements_.back().counts_as = execution_kind::error;
    statements_.back().rows = 0;
}

void statement_timer::retry(clock::time_point now)
{
    if (!statements_.empty()) wait_time += now - began_at_;
    statements_.resize(answered_count_);
}

void statement_timer::record_several()
{
    const auto answered = batch();
    const auto slow_count = std::ranges::count_if(answered, &statement::may_be_slow);
    const auto share_count = slow_count > 0 ? slow_count : std::ssize(answered);
    for (const auto& each : answered) {
        const bool has_share = slow_count == 0 || each.may_be_slow();
        record_one(each, has_share ? batch_time() / share_count : clock::duration{},
                   has_share ? wait_time / share_count : clock::duration{});
    }
    if (!answered.empty()) {
        wait_time = {};
        began_at_ = answered_at_;
    }
    recorded_count_ = answered_count_;
    // A pipeline without an end must not grow the list.
    if (2 * recorded_count_ < statements_.size()) return;
    statements_.erase(statements_.begin(),
                      statements_.begin() + static_cast<std::ptrdiff_t>(recorded_count_));
    recorded_count_ = answered_count_ = 0;
}

void statement_timer::discard()
{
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
