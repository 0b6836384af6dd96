#pragma once

#include "core/runtime/control/executor.hpp"

#include <boost/asio/post.hpp>

#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

namespace pgtorii::runtime {

/// The number of job threads that are still running. The process must not destroy what they use.
inline std::atomic<int> running_background_jobs{0};

/// Runs one function on its own thread, for control-plane work that may block indefinitely, such as
/// name resolution. The destructor does not wait: the thread keeps running, and then uses only what
/// `work` has captured by value.
///
/// Only the thread of `home` may use the job, which must be destroyed before that io_context.
template <class Value>
class background_job {
public:
    background_job(executor home, std::function<Value()> work)
        : shared_(std::make_shared<shared>(home))
    {
        try {
            ++running_background_jobs;
            std::thread([to = shared_, work = std::move(work)] {
                to->deliver(work());
                --running_background_jobs;
            }).detach();
        } catch (const std::system_error&) {
            --running_background_jobs;
            has_failed_ = true;  // the thread could not be created
        }
    }
    ~background_job()
    {
        const std::lock_guard guard{shared_->mutex};
        shared_->is_wanted = false;
    }
    background_job(const background_job&) = delete;
    background_job& operator=(const background_job&) = delete;

    /// Returns true if the job has finished, or could not be started and so has no value.
    bool is_over() const { return has_failed_ || shared_->value.has_value(); }

    /// Returns when the job has finished, at `until`, or when the waiting task is stopped.
    awaitable<void> wait(clock::time_point until)
    {
        if (is_over()) co_return;
        const waiter here{*shared_, until};
        const auto woken = co_await here.wake->async_wait(tuple_token);
        static_cast<void>(woken);
    }

    /// Moves the result out. Call it once, after the job has finished.
    std::optional<Value> take() { return std::exchange(shared_->value, std::nullopt); }

private:
    struct shared : std::enable_shared_from_this<shared> {
        explicit shared(executor where) : home(where) {}

        /// Runs on the job's thread. The lock keeps `home` alive, because the job's destructor
        /// takes the lock and runs before `home` is destroyed.
        void deliver(Value made)
        {
            const std::lock_guard guard{mutex};
            if (!is_wanted) return;
            boost::asio::post(home, [self = this->shared_from_this(),
                                     made = std::make_shared<Value>(std::move(made))] {
                if (!self->is_wanted) return;
                self->value.emplace(std::move(*made));
                for (const auto& each : self->waiters) each->cancel();
            });
        }

        executor home;
        std::mutex mutex;       // protects `is_wanted`, which only the thread of `home` changes
        bool is_wanted = true;  // false once the job is destroyed
        std::optional<Value> value;
        std::vector<std::shared_ptr<timer>> waiters;
    };

    /// Registers a timer for the duration of one wait(). It may outlive the job.
    struct waiter {
        waiter(shared& of, clock::time_point until)
            : in(of.shared_from_this()),
              wake(std::make_shared<timer>(of.home, until))
        {
            in->waiters.push_back(wake);
        }
        ~waiter() { std::erase(in->waiters, wake); }
        waiter(const waiter&) = delete;
        waiter& operator=(const waiter&) = delete;

        std::shared_ptr<shared> in;
        std::shared_ptr<timer> wake;
    };
    std::shared_ptr<shared> shared_;
    bool has_failed_ = false;
};

}  // namespace pgtorii::runtime
