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

/// How often a proposal looks for its answer.
constexpr clock::duration answer_pause = 5ms;

}  // namespace

member_proposals::member_proposals(runtime::executor home, consensus& members,
                                   leader_decisions& leader, std::function<void()> obey)
    : home_(std::move(home)),
      members_(members),
      leader_(leader),
      obey_(std::move(obey))
{
}

void member_proposals::serve(std::function<cluster_evidence()> look, promoter promote)
{
    look_ = std::move(look);
    promote_ = std::move(promote);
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
    co_return refusal{.message = "the watchdog did not do it", .detail = **told};
}

void member_proposals::end(const consensus_event& answered)
{
    const auto asked = waiting_.extract(answered.number);
    if (const auto waits = asked.empty() ? nullptr : asked.mapped().lock()) *waits = answered.text;
}

awaitable<void> member_proposals::answer(consensus_event asked)
{
    const auto& wanted = asked.wanted;
    std::string refused;
    if (wanted.what == proposal::kind::promote) {
        const auto& newest = members_.newest();
        const bool is_done = newest.memory.primary == wanted.node && !newest.is_closed;
        if (is_done) co_return reply(asked, {});  // by the last leader
        const auto how = co_await promote_(wanted.node, !wanted.is_forced);
        if (how) refused = how->detail.empty() ? how->message : how->detail;
    } else {
        const bool is_detached = wanted.what == proposal::kind::detach;
        refused = co_await set_standing(wanted.node, is_detached, asked.member);
    }
    reply(asked, refused);
}

void member_proposals::reply(const consensus_event& asked, const std::string& refused)
{
    members_.answer(asked.member, asked.number, refused, boot_now());
    obey_();
}

awaitable<std::string> member_proposals::set_standing(int node, bool is_detached, int said_by)
{
    auto next = members_.newest();
    const auto seen = look_();
    const auto id = static_cast<std::size_t>(node);
    if (node < 0 || id >= seen.servers.size() || id >= agreed_state::server_count_max)
        co_return "the leader of the watchdog does not know this server";
    using standing = agreed_server::standing;
    using reason = agreed_server::reason;
    // What was detached before the members began to agree.
    for (auto i = next.servers.size(); i < seen.servers.size(); ++i) {
        next.servers.emplace_back();
        if (!seen.servers[i].is_detached) continue;
        next.servers[i] = {.is = standing::detached, .why = reason::administrator};
    }
    next.servers[id] = {.is = is_detached ? standing::detached : standing::attached,
                        .why = is_detached ? reason::administrator : reason::none,
                        .said_by = said_by};
    const bool is_agreed = co_await leader_.decide(std::move(next), leader_.leading_term());
    co_return is_agreed ? "" : "another node leads the watchdog now; it may still be done";
}

}  // namespace pgtorii::ha
