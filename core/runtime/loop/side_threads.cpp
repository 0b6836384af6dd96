#include "core/runtime/loop/side_threads.hpp"

#include <boost/asio/post.hpp>

#include <algorithm>
#include <array>
#include <cstring>

namespace pgtorii::runtime {

namespace {

/// What work with passwords has left below: short texts and registers that were saved.
[[gnu::noinline]] void wipe_stack()
{
    std::array<char, 16 * 1024> below;
    ::explicit_bzero(below.data(), below.size());
}

}  // namespace

side_threads::side_threads(std::size_t thread_count, std::size_t waiting_count_max)
    : running_count_max_(std::max<std::size_t>(1, thread_count / 2)),
      waiting_count_max_(waiting_count_max),
      threads_(thread_count)
{
}

side_threads::~side_threads()
{
    {
        const std::lock_guard guard{mutex_};
        is_ending_ = true;
    }
    threads_.stop();
    threads_.join();
}

bool side_threads::is_idle() const
{
    const std::lock_guard guard{mutex_};
    return lines_.empty();
}

bool side_threads::run(std::function<void()> work, std::string_view who)
{
    {
        const std::lock_guard guard{mutex_};
        if (waiting_count_ >= waiting_count_max_) return false;
        ++waiting_count_;
        auto& line = lines_[std::string{who}];
        line.waiting.push_back(std::move(work));
        if (line.waiting.size() == 1) order_.emplace_back(who);
    }
    boost::asio::post(threads_, [this] { serve(); });
    return true;
}

/// The first in order that has no more running than it may; it goes to the end.
side_threads::line_table::iterator side_threads::next_line()
{
    if (is_ending_) return lines_.end();
    for (auto each = order_.begin(); each != order_.end(); ++each) {
        const auto found = lines_.find(*each);
        if (found->second.running_count >= running_count_max_) continue;
        if (found->second.waiting.size() == 1) {
            order_.erase(each);
        } else {
            order_.splice(order_.end(), order_, each);
        }
        return found;
    }
    return lines_.end();
}

/// Runs what may run now. What may not is run by the thread that makes room for it.
void side_threads::serve()
{
    std::unique_lock lock{mutex_};
    for (auto found = next_line(); found != lines_.end(); found = next_line()) {
        auto& line = found->second;  // stays where it is while it has something running
        const auto name = found->first;
        const auto work = std::move(line.waiting.front());
        line.waiting.pop_front();
        --waiting_count_;
        ++line.running_count;
        lock.unlock();
        work();
        wipe_stack();
        lock.lock();
        --line.running_count;
        if (line.running_count == 0 && line.waiting.empty()) lines_.erase(name);
    }
}

}  // namespace pgtorii::runtime
