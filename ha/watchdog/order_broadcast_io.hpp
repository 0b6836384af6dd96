#pragma once

#include "core/runtime/executor.hpp"
#include "ha/consensus/consensus.hpp"
#include "ha/view/refusal.hpp"
#include "ha/watchdog/member_orders.hpp"
#include "ha/watchdog/watchdog_config.hpp"

#include <cstdint>
#include <functional>
#include <set>
#include <utility>

namespace pgtorii::ha {

/// What an administrator wants of all members, each for itself: this member tells the others, and
/// obeys them. Also the stop of all, in which nobody leaves before the last client has gone: a
/// member alone could not let its clients write. Control thread only.
class order_broadcast {
public:
    using sender = std::function<void(const member_message&)>;
    /// Carries out an order, and calls the function with its outcome, at once or later.
    using servant = std::function<void(member_order, const std::function<void(outcome)>&)>;

    /// `obey_members` runs after each call to `members`. Both references must outlive this object.
    order_broadcast(runtime::executor home, consensus& members, const watchdog_config& config,
                    sender send, std::function<void()> obey_members);
    /// `obey` carries out what this member is told. Before the first message.
    void serve(servant obey) { obey_ = std::move(obey); }

    /// Tells all others. Returns when those that are there have obeyed, or which have not.
    runtime::awaitable<outcome> tell(member_order what);
    /// Takes what is an order, or answers one.
    void on_message(const member_message& message);
    /// Says again what was not answered, for messages get lost. To be called several times a
    /// second.
    void repeat();

    /// All members have been told to stop.
    bool is_common_stop() const { return stop_ != stop::own; }
    /// This member has no clients left. In a common stop it returns when the others have none
    /// either; and where the administrator has asked, when they have gone.
    runtime::awaitable<void> wait_for_others();
    /// This member is to stop whatever the others do.
    void stop_alone() { stop_ = stop::own; }

private:
    enum class stop : std::uint8_t { own, with_others, after_others };

    void send_unanswered();
    bool is_awaited(std::uint64_t order) const;
    bool are_others_ready() const;
    outcome failures_of(std::uint64_t order) const;

    runtime::executor home_;
    consensus& members_;
    const watchdog_config& config_;
    sender send_;
    std::function<void()> obey_members_;
    servant obey_;
    member_orders orders_;
    std::set<std::pair<int, std::uint64_t>> running_;  // by sender and number
    clock::time_point repeat_at_{};
    stop stop_ = stop::own;
};

}  // namespace pgtorii::ha
