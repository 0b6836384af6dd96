#include "ha/watchdog/leader_proposals_io.hpp"

#include "ha/view/boot_clock.hpp"

#include <chrono>
#include <cstddef>
#include <utility>

namespace pgtorii::ha {
namespace {

using namespace std::chrono_literals;
using runtime::awaitable;
using runtime::tuple_token;

/// How often to check whether a proposal has been answered.
constexpr clock::duration proposal_poll_period = 5ms;

}  // namespace

leader_proposals::leader_proposals(runtime::executor home, consensus& machine,
                                   std::function<void()> flush)
    : home_(std::move(home)),
      consensus_(machine),
      flush_(std::move(flush))
{
}

awaitable<outcome> leader_proposals::propose(proposal wanted, clock::duration limit)
{
    const auto error = std::make_shared<std::optional<std::string>>();
    const auto now = boot_now();
    waiting_[consensus_.propose(wanted, now + limit, now)] = error;
    flush_();
    runtime::timer timer{home_};
    while (!*error) {
        timer.expires_after(proposal_poll_period);
        const auto passed = co_await timer.async_wait(tuple_token);
        static_cast<void>(passed);
    }
    if ((*error)->empty()) co_return std::nullopt;
    co_return refusal{.message = "watchdog cluster did not confirm the request", .detail = **error};
}

void leader_proposals::end(const consensus_event& event)
{
    const auto entry = waiting_.extract(event.number);
    if (const auto slot = entry.empty() ? nullptr : entry.mapped().lock()) *slot = event.text;
}

awaitable<void> leader_proposals::answer(consensus_event event)
{
    const auto failure = co_await decide_(event.wanted);
    std::string refused;
    if (failure) refused = failure->detail.empty() ? failure->message : failure->detail;
    consensus_.answer(event.member, event.number, refused, boot_now());
    flush_();
}

}  // namespace pgtorii::ha
