#include "core/session/parts/causal_reads.hpp"

#include "core/session/parts/lease.hpp"
#include "core/session/parts/scoped_timeout.hpp"
#include "core/session/worker/cluster_context.hpp"

#include <algorithm>

namespace pgtorii::core {

using config::causality;
using runtime::task;

bool causal_reads::may_read_elsewhere() const
{
    return !lease_.is_exclusive;
}

void causal_reads::note_touched()
{
    if (client_.settings->causal_reads == causality::off) return;
    ticket_ = client_.cluster().causal.request();
    floor_.reset();
}

void causal_reads::take_newest_ticket()
{
    const auto newest = client_.cluster().causal.last_ticket();
    if (newest == ticket_) return;
    ticket_ = newest;
    floor_.reset();
}

void causal_reads::take_notified_ticket()
{
    const auto notified = client_.cluster().causal.notified_ticket();
    if (notified <= ticket_) return;
    ticket_ = notified;
    floor_.reset();
}

bool causal_reads::has_replayed(int node)
{
    auto& board = client_.cluster().causal;
    if (ticket_ == 0) return true;
    // The server that has told of itself may be another one than this session reads from.
    const auto& view = *client_.cluster().view;
    if (view.is_valid(node) && view.nodes[static_cast<std::size_t>(node)].may_be_several)
        return false;
    if (!floor_ || !board.is_current(*floor_)) {
        const auto found = board.floor_for(ticket_);
        floor_ = found ? std::make_unique<const ha::causal_board::floor>(*found) : nullptr;
        if (!floor_) return false;
    }
    // While a connection lives its server has not crashed, and replay does not go back: what was
    // there once needs no newer position.
    auto* const link = lease_.link_to(node);
    const bool is_known =
        link && link->replayed_ticket >= ticket_ && link->replayed_timeline == floor_->timeline;
    if (is_known) return true;
    if (!board.has_replayed(node, *floor_)) return false;
    if (link) {
        link->replayed_ticket = ticket_;
        link->replayed_timeline = floor_->timeline;
    }
    return true;
}

bool causal_reads::can_wait() const
{
    return std::ranges::any_of(client_.cluster().view->nodes, [this](const ha::node_view& node) {
        return node.is_valid() && node.id != client_.cluster().view->primary &&
               !node.may_be_several && node.replay_lsn != 0;
    });
}

task<> causal_reads::wait_for_sample(int node, clock::time_point until)
{
    auto& board = client_.cluster().causal;
    const auto left = until - client_.home.loop.now();
    if (left <= clock::duration::zero()) {
        board.want();
        co_return;
    }
    client_.cluster().causal_waiters.push_back(client_.id);
    board.want();
    // A sample may have come just before this session was listed.
    if (has_replayed(node)) co_return;
    (void)co_await wait_for_event(client_, event_causal, left);
}

}  // namespace pgtorii::core
