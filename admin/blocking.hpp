#pragma once

#include "core/runtime/executor.hpp"
#include "core/runtime/task_group.hpp"

#include <boost/asio/io_context.hpp>

#include <exception>

namespace pgtorii::admin {

/// For a command line verb: runs the coroutine `work(executor)` to its end on this thread, and
/// returns its value or throws its exception.
template <class Value, class Work>
Value run_blocking(Work work)
{
    boost::asio::io_context loop{1};
    runtime::task_group tasks{loop.get_executor()};
    Value value{};
    std::exception_ptr failure;
    const auto guarded = [&]() -> runtime::awaitable<> {
        try {
            value = co_await work(loop.get_executor());
        } catch (const std::exception&) {
            failure = std::current_exception();
        }
    };
    tasks.spawn([&guarded] { return guarded(); });
    loop.run();
    if (failure) std::rethrow_exception(failure);
    return value;
}

}  // namespace pgtorii::admin
