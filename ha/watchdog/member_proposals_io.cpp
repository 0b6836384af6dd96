#include "ha/watchdog/member_proposals_io.hpp"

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
constexpr clock::duration answer_pause = 5ms;

}  // namespace

member_proposals::member_proposals(runtime::executor home, consensus& members,
                                   std::function<void()> flush)
    : home_(std::move(home)),
      members_(members),
      obey_(std::move(flush))
{
}

awaitable<outcome> member_proposals::propose(proposal wanted, clock::duration limit)
{
    const auto told = std::make_shared<std::optional<std::string>>();
    const auto now = boot_now();
    waiting_[members_.propose(wanted, now + limit, now)] = told;
    obey_();
    runtime::timer timer{home_};
    while (!*told) {
        timer.expires_after(answer_pause);
        const auto passed = co_await timer.async_wait(tuple_token);
        static_cast<void>(passed);
    }
    if ((*told)->empty()) co_return std::nullopt;
    co_return refusal{.message = "watchdog cluster did not confirm the request", .detail = **told};
}

void member_proposals::end(const consensus_event& event)
{
    const auto entry = waiting_.extract(event.number);
    if (const auto slot = entry.empty() ? nullptr : entry.mapped().lock()) *slot = event.text;
}

awaitable<void> member_proposals::answer(consensus_event event)
{
    const auto how = co_await decide_(event.wanted);
    std::string refused;
    if (how) refused = how->detail.empty() ? how->message : how->detail;
    members_.answer(event.member, event.number, refused, boot_now());
    obey_();
}

}  // namespace pgtorii::ha
