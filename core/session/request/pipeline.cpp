#include "core/session/request/pipeline.hpp"

#include "core/base/always_assert.hpp"

#include <algorithm>

namespace pgtorii::core {

void pipeline::note_sent(request_effect effect, bool replaces_unnamed, bool forces_primary_reads)
{
    using enum request_effect;
    if (effect != read) has_only_read_ = effect == begin && !is_in_block_;
    if (effect == begin || effect == commit || effect == rollback) is_in_block_ = effect == begin;
    has_replaced_unnamed_ |= replaces_unnamed;
    forces_primary_reads_ |= forces_primary_reads;
}

void pipeline::push(queued_request request)
{
    always_assert(has_room());
    // The COMMIT of a read-only block changes nothing, so the whole block can be retried.
    if (request.effect == request_effect::commit && has_only_read_)
        request.effect = request_effect::rollback;
    bytes_ += request.messages.size();
    queued_.push_back(std::move(request));
}

queued_request& pipeline::advance()
{
    always_assert(!queued_.empty());
    current_ = std::move(queued_.front());
    queued_.pop_front();
    bytes_ -= current_->messages.size();
    return *current_;
}

std::string pipeline::take_retryable()
{
    using enum request_effect;
    const auto is_retryable = [](const queued_request& each) {
        return each.effect == read || each.effect == begin || each.effect == rollback;
    };
    const auto first = std::find_if_not(queued_.rbegin(), queued_.rend(), is_retryable).base();
    std::string messages;
    for (auto each = first; each != queued_.end(); ++each) messages += each->messages;
    queued_.erase(first, queued_.end());
    bytes_ -= messages.size();
    close();
    return messages;
}

bool pipeline::commits_block() const
{
    const auto end = std::ranges::find_if(queued_, [](const queued_request& each) {
        return each.effect == request_effect::commit || each.effect == request_effect::rollback;
    });
    return end != queued_.end() && end->effect == request_effect::commit;
}

bool pipeline::has_writes() const
{
    return std::ranges::any_of(queued_, [](const queued_request& each) {
        return each.effect == request_effect::write || each.effect == request_effect::commit;
    });
}

}  // namespace pgtorii::core
