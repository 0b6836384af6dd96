#include "core/runtime/control/task_group.hpp"

#include "core/base/always_assert.hpp"
#include "core/runtime/log/log.hpp"

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/error.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/this_coro.hpp>
#include <boost/system/system_error.hpp>

#include <memory>
#include <string>

namespace pgtorii::runtime {

namespace {

/// What to tell of an exception that ended a task; empty when it is only a cancelled wait of a
/// group that stops.
std::string text_of(const std::exception_ptr& failure, bool is_stopped)
{
    try {
        std::rethrow_exception(failure);
    } catch (const boost::system::system_error& thrown) {
        if (is_stopped && thrown.code() == boost::asio::error::operation_aborted) return {};
        return thrown.what();
    } catch (const std::exception& thrown) {
        return thrown.what();
    } catch (...) {
        return "unknown exception";
    }
}

/// If a coroutine is canceled and ends without having waited, co_spawn of Boost 1.81 and 1.83
/// throws out of io_context::run() instead of calling the handler. So `request` is forwarded to
/// `cancel` only once the task has started, and cancellation stops throwing when the body has
/// ended.
awaitable<void> run_task(const task_group* group, boost::asio::cancellation_slot request,
                         std::shared_ptr<boost::asio::cancellation_signal> cancel,
                         awaitable<void> body)
{
    if (group->is_stopped()) co_return;
    request.assign([cancel](boost::asio::cancellation_type type) { cancel->emit(type); });
    std::exception_ptr failure;
    try {
        co_await std::move(body);
    } catch (...) {
        failure = std::current_exception();
    }
    co_await boost::asio::this_coro::throw_if_cancelled(false);
    if (failure) std::rethrow_exception(failure);
}

}  // namespace

task_group::~task_group()
{
    always_assert(tasks_.empty());
}

void task_group::adopt(awaitable<void> body)
{
    const auto task = tasks_.emplace(tasks_.end());
    const auto cancel = std::make_shared<boost::asio::cancellation_signal>();
    auto handler = [this, task, cancel](const std::exception_ptr& failure) {
        on_end(task, failure);
    };
    boost::asio::co_spawn(home_, run_task(this, task->slot(), cancel, std::move(body)),
                          boost::asio::bind_cancellation_slot(cancel->slot(), std::move(handler)));
}

void task_group::on_end(task_list::iterator task, const std::exception_ptr& failure)
{
    if (failure) {
        const auto text = text_of(failure, is_stopped_);
        if (!text.empty()) {
            ++failure_count_;
            const auto message = "unhandled exception in background task: " + text;
            log::entry line{.message = message};
            log::write(config::message_level::error, {}, line);
        }
    }
    // A cancel from outside the running context is posted, and points to the signal: the signal
    // must outlive it.
    const auto ended = std::make_shared<task_list>();
    ended->splice(ended->begin(), tasks_, task);
    boost::asio::post(home_, [ended] {});
    if (tasks_.empty()) ended_.cancel();
}

void task_group::stop()
{
    is_stopped_ = true;
    for (auto task = tasks_.begin(); task != tasks_.end();) {
        auto& cancel =
            *task++;  // a task may end, and leave the list, while its wait is being cancelled
        cancel.emit(boost::asio::cancellation_type::terminal);
    }
}

awaitable<void> task_group::join()
{
    while (!tasks_.empty()) {
        ended_.expires_at(clock::time_point::max());
        const auto outcome = co_await ended_.async_wait(tuple_token);
        static_cast<void>(outcome);
    }
}

}  // namespace pgtorii::runtime
