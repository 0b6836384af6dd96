#include "core/links/login_queue.hpp"

#include <utility>

namespace pgtorii::core {

login_queue::entry::entry(std::shared_ptr<login_queue> queue, std::function<void()> wake)
    : queue_(std::move(queue)),
      wake_(std::move(wake))
{
    const std::lock_guard guard{queue_->mutex_};
    if (!queue_->is_shared_) return;
    round_ = queue_->round_;
    state_ = std::exchange(queue_->has_leader_, true) ? state::waiting : state::leading;
    if (state_ == state::waiting) position_ = queue_->waiters_.insert(queue_->waiters_.end(), this);
}

login_queue::entry::~entry()
{
    const std::lock_guard guard{queue_->mutex_};
    if (state_ == state::waiting) queue_->waiters_.erase(position_);
    if (state_ == state::leading) queue_->choose_leader();
}

login_queue::state login_queue::entry::current() const
{
    const std::lock_guard guard{queue_->mutex_};
    return state_;
}

std::shared_ptr<const opening> login_queue::entry::rejection() const
{
    const std::lock_guard guard{queue_->mutex_};
    return rejection_;
}

void login_queue::entry::finish()
{
    const std::lock_guard guard{queue_->mutex_};
    if (state_ != state::leading) return;
    while (!queue_->waiters_.empty()) queue_->wake_first(state::released);
    state_ = state::released;
    queue_->has_leader_ = false;
}

void login_queue::entry::reject(const opening& outcome)
{
    const auto shared = std::make_shared<const opening>(outcome);
    const std::lock_guard guard{queue_->mutex_};
    if (state_ != state::leading) return;
    // A later client may have created the role or the database after the server rejected the
    // leader.
    while (!queue_->waiters_.empty() && queue_->waiters_.front()->round_ < queue_->round_) {
        queue_->waiters_.front()->rejection_ = shared;
        queue_->wake_first(state::released);
    }
    state_ = state::released;
    queue_->choose_leader();
}

void login_queue::set_shared(bool is_shared)
{
    const std::lock_guard guard{mutex_};
    is_shared_ = is_shared;
}

void login_queue::wake_first(state next)
{
    auto& first = *waiters_.front();
    waiters_.pop_front();
    first.state_ = next;
    first.wake_();
}

void login_queue::choose_leader()
{
    has_leader_ = !waiters_.empty();
    if (!has_leader_) return;
    ++round_;
    wake_first(state::leading);
}

}  // namespace pgtorii::core
