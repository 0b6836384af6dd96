// The only file that uses asio::detail.

#include "core/runtime/loop/socket_watch.hpp"

#include <utility>

#include <boost/asio/io_context.hpp>
#include <boost/asio/posix/stream_descriptor.hpp>
#include <boost/version.hpp>

#include <cstdlib>

// To add a version, run the unit tests and the cluster tests with it.
#if BOOST_VERSION / 100 == 1081 && defined(BOOST_ASIO_HAS_EPOLL)
#define PGTORII_HAS_REACTOR_OPERATION
#include <boost/asio/detail/epoll_reactor.hpp>
#include <boost/asio/detail/reactor_op.hpp>
#endif

namespace pgtorii::runtime {

namespace {

namespace asio = boost::asio;

/// Each pending handler shares the ownership.
class async_wait_watch final : public socket_watch {
public:
    async_wait_watch(asio::io_context& context, listener& told) : socket_(context), told_(&told) {}

    static result<handle> start(asio::io_context& context, int fd, listener& told)
    {
        const auto made = std::make_shared<async_wait_watch>(context, told);
        error_code failure;
        made->socket_.assign(fd, failure);
        if (failure) return failure;
        made->self_ = made;
        made->await_input();
        return handle{made.get()};
    }

    void await_input() override
    {
        await(asio::posix::descriptor_base::wait_read, awaits_input_, &listener::on_input);
    }
    void await_output() override
    {
        await(asio::posix::descriptor_base::wait_write, awaits_output_, &listener::on_output);
    }

private:
    void await(asio::posix::descriptor_base::wait_type what, bool& is_pending,
               void (listener::*report)())
    {
        if (std::exchange(is_pending, true)) return;
        socket_.async_wait(what, [self = self_, &is_pending, report](const error_code&) {
            is_pending = false;
            if (self->told_) (self->told_->*report)();
        });
    }

    void release() override
    {
        told_ = nullptr;
        socket_.release();
        const auto last_use = std::move(self_);
    }

    asio::posix::stream_descriptor socket_;
    listener* told_;
    std::shared_ptr<async_wait_watch> self_;  // until it is released
    bool awaits_input_ = false;
    bool awaits_output_ = false;
};

#ifdef PGTORII_HAS_REACTOR_OPERATION

/// Its operation for input is always pending, so the last completion after release() deletes it.
class reactor_watch final : public socket_watch {
    using reactor = asio::detail::epoll_reactor;

public:
    static result<handle> start(asio::io_context& context, int fd, listener& told)
    {
        std::unique_ptr<reactor_watch> made{
            new reactor_watch{asio::use_service<reactor>(context), fd, told}};
        made->reactor_.init_task();
        if (const int code = made->reactor_.register_descriptor(fd, made->registration_)) {
            made->reactor_.cleanup_descriptor_data(made->registration_);
            return error_code{code, boost::system::system_category()};
        }
        // Asio takes a new registration for ready, although no edge has come.
        made->input_.skips_attempt = true;
        made->await(made->input_);
        made->input_.skips_attempt = false;
        return handle{made.release()};
    }

    void await_input() override {}
    void await_output() override
    {
        if (!output_.is_pending) await(output_);
    }

private:
    /// Completes at the next edge. "Exhausted" tells the reactor not to try again before another.
    struct edge : asio::detail::reactor_op {
        explicit edge(reactor_watch& of) : reactor_op({}, attempt, complete), owner(of) {}

        static status attempt(reactor_op* operation)
        {
            return static_cast<edge*>(operation)->skips_attempt ? not_done : done_and_exhausted;
        }
        /// `scheduler` is null if the io_context is being destroyed.
        static void complete(void* scheduler, asio::detail::operation* operation,
                             const error_code& /*failure*/, std::size_t /*events*/)
        {
            auto& self = *static_cast<edge*>(operation);
            self.owner.on_edge(self, scheduler != nullptr);
        }

        reactor_watch& owner;
        bool is_pending = false;
        bool skips_attempt = false;
    };

    reactor_watch(reactor& source, int fd, listener& told) : reactor_(source), told_(&told), fd_(fd)
    {
    }

    /// Without an attempt, as for output, the reactor renews the registration, and so learns the
    /// socket's present state.
    void await(edge& which)
    {
        const bool is_input = &which == &input_;
        which.is_pending = true;
        reactor_.start_op(is_input ? reactor::read_op : reactor::write_op, fd_, registration_,
                          &which, true, is_input);
    }

    void on_edge(edge& which, bool is_running)
    {
        which.is_pending = false;
        if (!told_) {
            if (!input_.is_pending && !output_.is_pending) delete this;
        } else if (is_running && &which == &output_) {
            told_->on_output();
        } else if (is_running) {
            await(input_);
            told_->on_input();
        }
    }

    void release() override
    {
        told_ = nullptr;
        reactor_.deregister_descriptor(fd_, registration_, false);  // posts the pending operations
        reactor_.cleanup_descriptor_data(registration_);
    }

    reactor& reactor_;
    listener* told_;
    reactor::per_descriptor_data registration_{};
    edge input_{*this};
    edge output_{*this};
    int fd_;
};

#endif

}  // namespace

wait_method default_wait_method()
{
#ifdef PGTORII_HAS_REACTOR_OPERATION
    if (!std::getenv("PGTORII_TEST_ASYNC_WAIT")) return wait_method::reactor_operation;
#endif
    return wait_method::async_wait;
}

result<socket_watch::handle> socket_watch::start(asio::io_context& context,
                                                 [[maybe_unused]] wait_method method, int fd,
                                                 listener& told)
{
#ifdef PGTORII_HAS_REACTOR_OPERATION
    if (method == wait_method::reactor_operation) return reactor_watch::start(context, fd, told);
#endif
    return async_wait_watch::start(context, fd, told);
}

}  // namespace pgtorii::runtime
