#include "core/runtime/loop/hang_up_check.hpp"

namespace pgtorii::runtime {

void hang_up_check::run(clock::time_point now)
{
    due_ = clock::time_point::max();
    socket_list checked;
    checked.swap(sockets_);
    requests_.clear();
    for (const auto& each : checked) requests_.push_back({each.fd(), POLLRDHUP, 0});
    const bool has_failed = !requests_.empty() && ::poll(requests_.data(), requests_.size(), 0) < 0;
    for (const auto& request : requests_) {
        auto& each = checked.front();
        checked.pop_front();
        if (!has_failed && request.revents != 0)
            each.on_hang_up();
        else if (has_failed || each.has_unread_input())
            add(each, now);
    }
}

}  // namespace pgtorii::runtime
