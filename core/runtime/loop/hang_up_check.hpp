#pragma once

#include "core/base/clock.hpp"

#include <boost/intrusive/list.hpp>

#include <chrono>
#include <poll.h>
#include <vector>

namespace pgtorii::runtime {

/// Finds the hang-ups that no edge reports. Asio does not ask for EPOLLRDHUP, so an end of stream
/// that arrives together with data is hidden from a reader that stops at a short read. One poll()
/// of all sockets that have had input finds it a little later.
class hang_up_check {
public:
    static constexpr std::chrono::milliseconds delay{100};

    class socket : public boost::intrusive::list_base_hook<
                       boost::intrusive::link_mode<boost::intrusive::auto_unlink>> {
    public:
        virtual int fd() const = 0;
        /// A socket that is not read may get no further edge, and so stays in the check.
        virtual bool has_unread_input() const = 0;
        /// Must not end the watch of any socket.
        virtual void on_hang_up() = 0;

    protected:
        ~socket() = default;
    };

    /// Includes the socket in the next check. It leaves by unlink() or its destruction.
    void add(socket& which, clock::time_point now)
    {
        if (which.is_linked()) return;
        sockets_.push_back(which);
        if (due_ == clock::time_point::max()) due_ = now + delay;
    }
    /// Returns when run() is to be called; the maximum if it is not.
    clock::time_point due() const { return due_; }
    void run(clock::time_point now);

private:
    using socket_list = boost::intrusive::list<socket, boost::intrusive::constant_time_size<false>>;

    socket_list sockets_;
    std::vector<pollfd> requests_;
    clock::time_point due_ = clock::time_point::max();
};

}  // namespace pgtorii::runtime
