#pragma once

#include "core/base/result.hpp"
#include "core/runtime/loop/event_set.hpp"
#include "core/runtime/loop/worker.hpp"

#include <boost/asio/error.hpp>

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <utility>

namespace pgtorii::runtime {

/// What stands for a result that nobody waits for any more.
inline error_code aborted()
{
    return boost::asio::error::operation_aborted;
}

/// A value that another thread will give to a coroutine of a worker: raises a bit of its event set
/// when it is there. May go before that, when nobody wants the value any more. Home worker only,
/// but for what deliver() gives.
template <class Value>
class awaited_value {
public:
    awaited_value(worker& home, event_set& waiter, std::uint32_t bit)
        : home_(home),
          state_(std::make_shared<state>(&waiter, bit))
    {
    }
    ~awaited_value()
    {
        state_->waiter = nullptr;
        state_->is_wanted.store(false, std::memory_order_relaxed);
    }
    awaited_value(const awaited_value&) = delete;
    awaited_value& operator=(const awaited_value&) = delete;

    /// To be called once, from any thread, while the worker exists.
    std::function<void(Value)> deliver() const
    {
        return [state = state_, &home = home_](Value value) {
            home.post([state, value = std::move(value)]() mutable {
                state->value.emplace(std::move(value));
                if (state->waiter) state->waiter->raise(state->bit);
            });
        };
    }

    /// Tells any thread whether the work for it is still worth while.
    std::function<bool()> is_wanted() const
    {
        return [state = state_] { return state->is_wanted.load(std::memory_order_relaxed); };
    }

    bool is_there() const { return state_->value.has_value(); }
    /// Once, when it is there.
    Value take() { return std::move(*state_->value); }

private:
    struct state {
        state(event_set* who, std::uint32_t what) : waiter(who), bit(what) {}
        event_set* waiter;  // null: nobody waits any more
        std::uint32_t bit;
        std::atomic<bool> is_wanted{true};
        std::optional<Value> value;
    };

    worker& home_;
    std::shared_ptr<state> state_;
};

}  // namespace pgtorii::runtime
