#pragma once

#include "core/base/clock.hpp"

#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>

#include <functional>
#include <utility>

namespace pgtorii::runtime {

/// The io_context of one thread, with its only epoll set, queue and timerfd. It runs any number of
/// workers. Other threads may only post to it or stop it.
class event_loop {
public:
    event_loop()
    {
        // Opens Asio's descriptors now. There may be none left when the first worker arrives.
        const boost::asio::steady_timer first{context_};
    }

    boost::asio::io_context& context() { return context_; }

    /// Runs `review` once, after the first turn that ends at `due` or later. It needs no timer, so
    /// an idle thread stays asleep. A later call replaces an earlier one.
    void review_after(clock::time_point due, std::function<void()> review)
    {
        review_due_ = due;
        review_ = std::move(review);
    }
    void note_turn_end(clock::time_point now)
    {
        if (now < review_due_) return;
        review_due_ = clock::time_point::max();
        boost::asio::post(context_, [this] {
            if (review_due_ == clock::time_point::max() && review_) std::exchange(review_, {})();
        });
    }
    bool awaits_review() const { return review_ != nullptr; }

private:
    // Other threads only post, so the sockets' operations need no lock.
    boost::asio::io_context context_{BOOST_ASIO_CONCURRENCY_HINT_UNSAFE_IO};
    clock::time_point review_due_ = clock::time_point::max();
    std::function<void()> review_;
};

}  // namespace pgtorii::runtime
