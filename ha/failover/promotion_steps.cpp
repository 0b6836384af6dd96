// The last two steps of a failover or switchover: fencing and promoting.

#include "ha/failover/plan_steps.hpp"

#include "ha/record/replication.hpp"

#include <algorithm>

namespace pgtorii::ha {
namespace {

using namespace std::chrono_literals;
using config::message_level;
using order_kind = failover_order::kind;

constexpr clock::duration promotion_retry_delay = 5s;
/// pcp_promote_node returns after this time, although the promotion continues.
constexpr clock::duration promote_answer_timeout = 60s;

}  // namespace

bool promotion_steps::fence()
{
    const auto& plan = record_.plan;
    if (step_.result && step_.result->is_done) {
        state_.fencing =
            rules().fence_command.empty() ? fence_state::waived : fence_state::succeeded;
        if (plan.is_switchover && planned_candidate())
            return proceed_with_candidate(*planned_candidate());
        enter(plan_step::choosing);  // the standbys may have received more WAL meanwhile
        return true;
    }
    const auto hint = fmt::format("If node {} is certainly stopped, run pcp_promote_node -n {}.",
                                  record_.primary, plan.candidate);
    if (!step_.awaited.empty()) {
        if (has_passed(std::max(step_.begun, step_.ended + promotion_retry_delay) +
                       promotion_timeout))
            block(plan_event(), "fence_command has not finished",
                  "No standby is promoted before fence_command has succeeded.", hint);
        if (has_passed(step_.begun + promote_answer_timeout))
            answer(not_promotable("fence_command has not finished"));
        return false;
    }
    if (step_.result) {
        const auto cause = "fence_command has failed: " + step_.result->cause;
        if (plan.is_switchover) return cancel_plan(cause);
        answer(not_promotable(cause + "; repeat the command to promote without it"));
        if (end_if_primary_is_back()) return true;
        const int promoted = choose_promoted(record_, observed_, rules(), failed_at()).node;
        if (promoted >= 0) return adopt(*observed_.find(promoted));
        block(plan_event(), "fence_command has failed: no standby is promoted",
              cause +
                  (record_.is_paused ? ". Automatic failover is paused." : ". It will be retried."),
              hint);
        if (record_.is_paused || !has_passed(step_.ended + promotion_retry_delay)) return false;
    }
    return await_command("fence_command", rules().fence_command);
}

/// Whether synchronous_standby_names has yet to be set on the candidate.
bool promotion_steps::is_unprepared() const
{
    return rules().owns_standby_names() && !record_.plan.is_prepared;
}

/// An old primary that still runs goes on archiving, and a sealed standby would restore its WAL
/// past the fork. The candidate gets no guard: if it reads the same archive, its promotion restores
/// all that the others have restored until then. Returns whether there is an action to wait for.
bool promotion_steps::guard_archives(const server_evidence& next)
{
    for (const int node : std::exchange(state_.archive_readers, {})) {
        const auto* const standby = observed_.find(node);
        if (standby && standby != &next && standby->is_standby() && !standby->facts.seal.empty())
            issue({.what = order_kind::guard_archive,
                   .node = node,
                   .timeline = record_.timeline,
                   .lsn = next.facts.received_lsn});
    }
    return is_running(order_kind::guard_archive);
}

/// Promotes the candidate. Success is judged by a probe, not by the result of pg_promote() or the
/// script.
bool promotion_steps::promote()
{
    auto& plan = record_.plan;
    const auto* const next = planned_candidate();
    if (!next) return give_up_candidate("the candidate is no longer configured");
    if (!record_.has_history && step_.begun == since_) {
        // Earlier versions of pgtorii_ha may name a candidate that was given up long ago.
        if (!are_all_fresh(since_)) return false;
        if (!next->is_writable() || (primary() && primary()->is_writable()))
            return cancel_plan("the promotion was not completed before the restart");
    }
    if (next->is_writable() && !is_foreign(record_, next->facts)) return finish(*next);
    poll(*next, std::max(step_.begun, step_.ended));
    // Promote a demoted old primary by SQL: failover_command does not expect the failed node to be
    // the new primary.
    const bool is_by_script = !rules().failover_command.empty() &&
                              !(next == primary() && record_.node(next->id()).has_standby_signal);
    const bool is_running = !step_.awaited.empty();
    const bool is_lost =
        (next->is_lost && next->has_failed && !next->answers) || next->is_writable();
    const bool is_booting = next->progress.answered_at == clock::time_point{} &&
                            !has_passed(observed_.started + rules().startup_grace);
    if (is_lost && !is_booting && !(is_by_script && is_running)) {
        std::erase(plan.commands_run, next->id());
        return give_up_candidate(fmt::format("node {} went down during its promotion", next->id()));
    }
    const bool was_restarted = next->is_standby() && !plan.candidate_start.empty() &&
                               next->facts.start_time != plan.candidate_start;
    if (is_running || !next->is_standby()) return await_promotion(*next);
    if (is_by_script && (step_.result || std::ranges::count(plan.commands_run, next->id()) > 0))
        return end_script(*next);
    if (was_restarted)
        return give_up_candidate(fmt::format("node {} was restarted as a standby", next->id()));
    if (guard_archives(*next) || is_unprepared()) return await_promotion(*next);
    if (is_by_script) return await_command("failover_command", rules().failover_command);
    if (step_.result && step_.result->had_no_effect && step_.attempt_count == 1 &&
        step_.begun > since_) {
        state_.promotion_failure = step_.result->cause;
        state_.candidates[next->id()].retry_at = when_.now + promotion_retry_delay;
        add_log(message_level::error, fmt::format("could not promote node {}", next->id()),
                state_.promotion_failure);
        return give_up_candidate(state_.promotion_failure);
    }
    // A promotion cannot be undone, so a request with an unknown outcome is repeated.
    if (!step_.result || has_passed(step_.ended + promotion_retry_delay)) {
        ++step_.attempt_count;
        await({.what = order_kind::promote, .node = next->id()});
    }
    return await_promotion(*next);
}

/// failover_command has ended, and the candidate is still a standby. The script is not run again.
bool promotion_steps::end_script(const server_evidence& next)
{
    auto& commands = record_.plan.commands_run;
    if (std::ranges::count(commands, next.id()) == 0) commands.push_back(next.id());
    state_.promotion_failure = step_.result ? step_.result->cause : "";
    const auto ended = std::max(step_.begun, step_.ended);
    if (!are_all_fresh(ended)) return false;
    // The script may have chosen another server.
    const int other = choose_promoted(record_, evidence_since(ended), rules(), failed_at()).node;
    if (other >= 0) return adopt(*observed_.find(other));
    if (!has_passed(ended + promotion_timeout)) return false;
    const auto why =
        fmt::format("failover_command has finished, but node {} is not a primary", next.id());
    add_log(message_level::error, why, state_.promotion_failure);
    return give_up_candidate(
        state_.promotion_failure.empty() ? why : why + ": " + state_.promotion_failure);
}

bool promotion_steps::await_promotion(const server_evidence& next)
{
    if (!has_passed(step_.begun + promotion_timeout)) return false;
    const auto message = fmt::format("promotion of node {} is unconfirmed", next.id());
    if (has_passed(step_.begun + promote_answer_timeout) && !is_busy(-1, "failover_command"))
        answer(not_promotable(message + "; see SHOW POOL_FAILOVERS"));
    auto others = observed_;
    others.servers[static_cast<std::size_t>(next.id())].answers = false;
    const auto other = choose_candidate(record_, others, rules(), true);
    const bool has_old = condition() == primary_condition::fit && primary()->answers;
    const int named = has_old ? record_.primary : std::max(other.node, other.next_best);
    block(plan_event(), message,
          is_busy(-1, "failover_command") ? "failover_command is still running."
          : next.answers && is_unprepared()
              ? fmt::format("synchronous_standby_names is not yet in effect on node {}.", next.id())
          : next.answers
              ? fmt::format("Node {} is still in recovery; a query may be blocking its WAL replay.",
                            next.id())
              : fmt::format("Node {} does not respond, and may already be a primary.", next.id()),
          named < 0 ? fmt::format("See the server log of node {}.", next.id())
                    : hint_to_promote(named));
    return false;
}

/// Abandons the promotion of the candidate, to which no session has written. If it turns out to be
/// promoted, it is treated like any server that was promoted outside pgtorii.
bool promotion_steps::give_up_candidate(const std::string& why)
{
    if (planned_candidate()) record_.edit(planned_candidate()->id()).was_abandoned = true;
    // An old primary that has stopped with standby.signal commits nothing more, so remember its
    // last commit for a later check of this candidate.
    if (const auto* const old = primary(); record_.plan.is_switchover && planned_candidate() &&
                                           old && record_.node(old->id()).has_standby_signal &&
                                           (old->is_absent || old->is_standby()))
        state_.candidates[planned_candidate()->id()].last_commit_lsn = record_.plan.end_lsn;
    if (record_.plan.is_switchover) return cancel_plan(why);
    add_log(message_level::warning,
            fmt::format("node {} is no longer the candidate", record_.plan.candidate), why);
    answer(not_promotable(why));
    record_.plan.candidate = plan_event().new_primary = -1;
    enter(plan_step::choosing);
    return true;
}

}  // namespace pgtorii::ha
