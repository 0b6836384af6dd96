#pragma once

#include "core/base/result.hpp"

#include <boost/intrusive/list.hpp>

#include <cstdint>
#include <memory>

namespace boost::asio {
class io_context;
}

namespace pgtorii::runtime {

/// How a socket waits in an io_context. Neither method needs a buffer.
enum class wait_method : std::uint8_t {
    /// An operation of our own in Asio's reactor, which costs no system call. It relies on
    /// asio::detail, and so exists only for the versions of Boost that it was tested with.
    reactor_operation,
    /// The public async_wait, which calls epoll_ctl for each wait.
    async_wait,
};

/// Returns the cheapest method that this build has, unless PGTORII_TEST_ASYNC_WAIT is set.
wait_method default_wait_method();

/// The registration of one non-blocking socket with an io_context. It reports edges to its
/// listener, each from a handler of its own. An edge can be spurious. Only for the context's
/// thread.
class socket_watch {
public:
    class listener {
    public:
        /// Both may release the watch.
        virtual void on_input() = 0;
        virtual void on_output() = 0;

    protected:
        ~listener() = default;
    };

    /// The watch outlives its owner until Asio has ended its operations, but reports nothing more.
    struct releaser {
        void operator()(socket_watch* watch) const { watch->release(); }
    };
    using handle = std::unique_ptr<socket_watch, releaser>;

    /// Registers the socket, which stays the caller's, and awaits input.
    static result<handle> start(boost::asio::io_context& context, wait_method method, int fd,
                                listener& told);

    /// Asks for on_input(), after a read has emptied the socket. Input may also be reported
    /// unasked.
    virtual void await_input() = 0;
    /// Asks for one on_output(), when the socket can be written or has failed.
    virtual void await_output() = 0;

protected:
    ~socket_watch() = default;

private:
    virtual void release() = 0;
};

/// A socket that follows its worker from one io_context to another.
class movable_socket : public boost::intrusive::list_base_hook<
                           boost::intrusive::tag<movable_socket>,
                           boost::intrusive::link_mode<boost::intrusive::auto_unlink>> {
public:
    using list = boost::intrusive::list<movable_socket, boost::intrusive::base_hook<list_base_hook>,
                                        boost::intrusive::constant_time_size<false>>;

    virtual void end_watch() = 0;
    /// Does nothing if the socket is watched. The new watch reports what has happened meanwhile.
    [[nodiscard]] virtual error_code begin_watch() = 0;

protected:
    ~movable_socket() = default;
};

}  // namespace pgtorii::runtime
