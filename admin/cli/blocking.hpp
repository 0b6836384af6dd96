#pragma once

#include "core/runtime/control/executor.hpp"
#include "core/runtime/control/task_group.hpp"

#include <boost/asio/io_context.hpp>

#include <exception>
#include <utility>

namespace pgtorii::admin {

/// Stores the result or the exception of `work`. An exception must not escape from a task_group.
template <class Value>
runtime::awaitable<> store_outcome(runtime::awaitable<Value> work, Value& value,
                                   std::exception_ptr& failure)
{
    try {
        value = co_await std::move(work);
    } catch (const std::exception&) {
        failure = std::current_exception();
    }
}

/// For a subcommand: runs the coroutine `work(executor)` to its end on this thread, and
/// returns its value or throws its exception.
template <class Value, class Work>
Value run_blocking(Work work)
{
    boost::asio::io_context loop{1};
    runtime::task_group tasks{loop.get_executor()};
    Value value{};
    std::exception_ptr failure;
    tasks.spawn([&] { return store_outcome(work(loop.get_executor()), value, failure); });
    loop.run();
    if (failure) std::rethrow_exception(failure);
    return value;
}

}  // namespace pgtorii::admin
