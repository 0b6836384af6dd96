#include "ha/watchdog/leader_decisions_io.hpp"

#include "ha/consensus/agreed_record.hpp"
#include "ha/view/boot_clock.hpp"

#include <chrono>
#include <utility>

namespace pgtorii::ha {
namespace {

using namespace std::chrono_literals;
using runtime::awaitable;
using runtime::tuple_token;

/// How often to check whether a majority has stored a decision.
constexpr clock::duration commit_poll_period = 5ms;
/// Allows for statements that were still in transit to the server when writes were forbidden.
constexpr clock::duration in_flight_grace = 300ms;

}  // namespace

leader_decisions::leader_decisions(runtime::executor home, consensus& machine,
                                   std::function<void()> flush)
    : home_(std::move(home)),
      consensus_(machine),
      flush_(std::move(flush))
{
}

std::uint64_t leader_decisions::leading_term() const
{
    const bool is_leader = consensus_.current_role() == consensus::role::leader &&
                           consensus_.lease_until() != clock::time_point::min();
    return is_leader ? consensus_.term() : 0;
}

bool leader_decisions::can_decide() const
{
    return consensus_.can_decide(boot_now());
}

/// Waits for `length`. Returns false if this node no longer leads in `term`.
awaitable<bool> leader_decisions::pause(clock::duration length, std::uint64_t term)
{
    runtime::timer timer{home_, clock::now() + length};
    const auto passed = co_await timer.async_wait(tuple_token);
    static_cast<void>(passed);
    co_return leading_term() == term;
}

awaitable<bool> leader_decisions::decide(agreed_state next, std::uint64_t term)
{
    if (term == 0 || leading_term() != term) co_return false;
    if (!consensus_.decide(std::move(next), boot_now())) co_return false;
    const auto wanted = consensus_.newest().id;
    flush_();
    while (consensus_.agreed().id < wanted || !can_decide()) {
        if (!co_await pause(commit_poll_period, term)) co_return false;
    }
    co_return true;
}

awaitable<bool> leader_decisions::agree(cluster_record next)
{
    const auto term = next.term;
    const auto& newest = consensus_.newest();
    if (next.epoch != newest.memory.epoch || next.plan.forbids_writes()) {
        const bool may_be_writing = !newest.is_closed || consensus_.grants_end() > boot_now();
        auto closed = newest;
        closed.is_closed = true;
        if (!newest.is_closed && !co_await decide(std::move(closed), term)) co_return false;
        while (consensus_.grants_end() > boot_now()) {
            if (!co_await pause(commit_poll_period, term)) co_return false;
        }
        if (may_be_writing && !co_await pause(in_flight_grace, term)) co_return false;
    }
    co_return co_await decide(with_record(newest, next), term);
}

}  // namespace pgtorii::ha
