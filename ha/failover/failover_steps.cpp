// The steps of a failover, in the order in which they are taken.

#include "ha/failover/failover_machine.hpp"

#include <algorithm>
#include <utility>

namespace pgtorii::ha {

using namespace std::chrono_literals;
using config::message_level;

namespace {

/// A standby that doesn't answer by then is not chosen.
constexpr clock::duration look_patience = 3s;

constexpr clock::duration retry_pause = 1s;

constexpr clock::duration fence_pause = 5s;

/// So long after its script a server may take to show that it is the primary.
constexpr clock::duration promotion_patience = 10s;

constexpr clock::duration catch_up_limit = 10s;

}  // namespace

void failover_machine::begin(step_kind first)
{
    begun_ = now_;
    old_primary_ = seen_->primary >= 0 ? seen_->primary : memory_.primary;
    said_.clear();
    record_ = {
        .kind = is_switchover_ ? "switchover" : "failover", .node = old_primary_, .started = wall_};
    const auto aim = is_named_ ? fmt::format("Node {} is to become the primary.", candidate_) : "";
    say(message_level::log,
        fmt::format("=== Starting degeneration. shutdown host {} ===", place_of(old_primary_)),
        aim);
    step_begun_ = now_;
    step_ = first;
    result_.reset();
    awaited_ = 0;
}

void failover_machine::enter(step_kind next)
{
    const auto length = std::chrono::duration_cast<std::chrono::milliseconds>(now_ - step_begun_);
    record_.phases.push_back({.name = name_of(step_), .length = length});
    step_ = next;
    step_begun_ = now_;
    told_at_ = {};
    has_replaced_ = false;
    result_.reset();
    awaited_ = 0;
}

bool failover_machine::advance()
{
    if (is_called_off()) return true;
    switch (step_) {
    case step_kind::idle: return begin_if_needed();
    case step_kind::choosing: return choose();
    case step_kind::gathering: return gather();
    case step_kind::leaving: return leave();
    case step_kind::catching_up: return catch_up();
    case step_kind::fencing: return fence();
    case step_kind::promoting: break;
    }
    return promote();
}

/// What a plan was made for has come to an end.
bool failover_machine::is_called_off()
{
    if (step_ == step_kind::idle || step_ == step_kind::promoting) return false;
    const auto* const old = find(old_primary_);
    if (is_switchover_ && (!old || old->is_lost)) {
        call_off("the primary was lost");  // and a failover follows
        return true;
    }
    const auto* const next = find(candidate_);
    if (is_switchover_ && (!next || next->is_lost)) {
        call_off(fmt::format("node {} was lost", candidate_));
        return true;
    }
    if (is_switchover_) return false;
    const bool is_back = seen_->primary >= 0 || (!is_named_ && (!old || !old->is_lost));
    if (is_back) call_off("the primary is there again");
    return is_back;
}

bool failover_machine::begin_if_needed()
{
    const int heir = std::exchange(heir_, -1);
    if (heir >= 0 && seen_->primary < 0 && !is_named_) {
        is_named_ = is_inherited_ = true;
        candidate_ = heir;
    }
    if (is_named_ && seen_->primary >= 0) {
        is_switchover_ = true;
        begin(step_kind::gathering);
        for (const auto& each : seen_->servers) {
            const int node = each.config.id;
            const bool is_other = node != candidate_ && node != old_primary_;
            if (leads_by_sql() && is_other && each.is_usable && each.in_recovery)
                to_gather_.push_back(node);
        }
        return true;
    }
    const auto* const old = find(memory_.primary);
    const bool is_lost = seen_->primary < 0 && old && old->is_lost;
    if (!config_.is_managed || !promotes() || (!is_lost && !is_named_)) return false;
    begin(step_kind::choosing);
    return true;
}

/// A server was told to become the primary, and it isn't known what has become of that. False: it
/// is known.
bool failover_machine::settle_unsure()
{
    const auto* const told = find(memory_.candidate);
    if (!told) return false;
    const bool is_known = is_fresh(*told) && told->answers;
    if (is_known && !told->in_recovery) {
        want_look(memory_.candidate);  // it will be seen as the primary
        return true;
    }
    if (!is_known && !told->is_lost) {
        say_once(fmt::format("node {} may be the primary, and does not say", memory_.candidate),
                 "It was told to take over. No other one is, until it answers or is down.",
                 "pcp_detach_node ends the wait, if that server is gone.");
        want_look(memory_.candidate);
        return true;
    }
    if (!is_known) {
        say(message_level::warning,
            fmt::format("node {} was lost while it took over", memory_.candidate),
            "If it has become a primary, no client of ours has written there.",
            "Make it a standby of the new primary before it serves again.");
    }
    memory_.candidate = -1;
    return false;
}

bool failover_machine::choose()
{
    if (settle_unsure()) return false;
    auto seen = *seen_;
    bool is_waiting = false;
    for (auto& each : seen.servers) {
        if (each.config.id == old_primary_ || !each.config.is_configured) continue;
        if (each.config.id == aside_node_) each.answers = false;
        if (is_fresh(each)) continue;
        want_look(each.config.id);
        each.answers = false;
        is_waiting = is_waiting || !each.is_lost;
    }
    if (is_waiting && now_ < begun_ + look_patience) return false;
    const auto* const named = find(candidate_);
    if (std::exchange(is_inherited_, false) && !(named && named->answers && is_fresh(*named))) {
        is_named_ = false;
        return true;  // the old primary may be there, and go on
    }
    candidate found{.node = candidate_, .reservation = {}};
    if (!is_named_) found = choose_candidate(seen, old_primary_, config_.is_by_id);
    if (found.node < 0) {
        say_once("no standby can take the place of the primary", found.reservation,
                 "pcp_promote_node promotes one all the same.");
        for (const auto& each : seen.servers) want_look(each.config.id);
        wake_in(retry_pause);
        return false;
    }
    candidate_ = found.node;
    if (!found.reservation.empty()) {
        say(message_level::warning, fmt::format("node {} takes over", candidate_),
            found.reservation);
    }
    enter(step_kind::fencing);
    return true;
}

bool failover_machine::gather()
{
    if (const auto how = take_result()) {
        if (!how->is_done) {
            call_off(fmt::format("node {} could not be led to node {}: {}", to_gather_.back(),
                                 candidate_, how->cause));
            return true;
        }
        to_gather_.pop_back();
    }
    if (to_gather_.empty()) {
        enter(step_kind::leaving);
        return true;
    }
    auto& known = notes_[static_cast<std::size_t>(to_gather_.back())];
    known.was_led = known.must_return = true;
    order_once(
        {.what = failover_order::kind::follow, .node = to_gather_.back(), .leader = candidate_});
    return false;
}

bool failover_machine::leave()
{
    const auto how = take_result();
    if (how && how->is_done) {
        enter(step_kind::catching_up);
        return true;
    }
    if (how) {
        call_off(how->cause);
        return true;
    }
    order_once({.what = failover_order::kind::leave, .node = old_primary_});
    return false;
}

bool failover_machine::catch_up()
{
    if (const auto how = take_result()) {
        if (!how->is_done) {
            call_off(how->cause);
            return true;
        }
        final_lsn_ = how->lsn;
    }
    if (final_lsn_ == 0) {
        order_once({.what = failover_order::kind::position, .node = old_primary_});
        return false;
    }
    const auto* const next = find(candidate_);
    if (next && next->answers && next->received_lsn >= final_lsn_) {
        enter(step_kind::fencing);
        return true;
    }
    if (now_ >= step_begun_ + catch_up_limit) {
        call_off(fmt::format("node {} did not get the last of the WAL", candidate_));
        return true;
    }
    want_look(candidate_);
    return false;
}

bool failover_machine::fence()
{
    const auto how = take_result();
    const bool has_to = !config_.fence_command.empty() && old_primary_ >= 0;
    if (!has_to || (how && how->is_done)) {
        enter(step_kind::promoting);
        ++memory_.epoch;
        memory_.candidate = candidate_;
        record_.epoch = memory_.epoch;
        record_.new_primary = candidate_;
        // From here on a lost one comes too late. One that is left stays until the other one is
        // there.
        if (!is_switchover_) order({.what = failover_order::kind::replace, .node = old_primary_});
        return true;
    }
    if (how) {
        say(message_level::warning, "fence_command has failed: nobody is promoted", how->cause,
            "It is run again.");
        step_begun_ = now_ + fence_pause;
    }
    if (now_ < step_begun_) {
        wake_at_ = std::min(wake_at_, step_begun_);
        return false;
    }
    if (awaited_ == 0)
        run_for(config_.fence_command, old_primary_, candidate_, old_primary_, false);
    return false;
}

/// The order is given once. Then the servers tell.
bool failover_machine::promote()
{
    if (seen_->primary >= 0 && seen_->primary != old_primary_) {
        finish();
        return true;
    }
    const auto* const next = find(candidate_);
    const bool has_answered = next && next->answers && next->looked_at >= step_begun_;
    if (has_answered && !next->in_recovery) {
        // It is; the old one must not be in its way.
        if (is_switchover_ && !std::exchange(has_replaced_, true))
            order({.what = failover_order::kind::replace, .node = old_primary_});
        want_look(candidate_);
        return false;
    }
    want_look(candidate_);
    if (!result_ && awaited_ == 0) {
        if (config_.failover_command.empty())
            order({.what = failover_order::kind::promote, .node = candidate_});
        else
            run_for(config_.failover_command, old_primary_, candidate_, old_primary_, false);
        return false;
    }
    if (!result_) return false;
    const bool is_by_script = !config_.failover_command.empty();
    // Its end is no proof of anything; but the time counts from there.
    if (told_at_ == clock::time_point{}) told_at_ = now_;
    if (now_ < told_at_ + (is_by_script ? promotion_patience : retry_pause)) return false;
    // The old primary goes on only when this one has said that it is none; or can't any more.
    const bool is_refuted =
        !next || next->is_lost || (next->answers && next->looked_at >= told_at_);
    if (is_switchover_ && !is_refuted) return false;
    const auto what = is_by_script ? "failover_command has ended, and node {} is no primary"
                                   : "node {} could not be promoted";
    say(message_level::error, fmt::format(fmt::runtime(what), candidate_), result_->cause);
    if (is_switchover_) {
        call_off("the server was not promoted");
        return true;
    }
    order({.what = failover_order::kind::resume, .node = old_primary_});
    answer(refuse_promotion(result_->cause));
    begun_ = now_;
    enter(step_kind::choosing);
    return false;
}

void failover_machine::finish()
{
    say(message_level::log, fmt::format("failover: set new primary node: {}", seen_->primary));
    say(message_level::log, fmt::format("failover: set new main node: {}", main_node()));
    say(message_level::log,
        fmt::format("=== Failover done. shutdown host {} ===", place_of(old_primary_)));
    record_.new_primary = seen_->primary;
    const bool has_command = !config_.follow_primary_command.empty();
    for (const auto& each : seen_->servers) {
        auto& known = notes_[static_cast<std::size_t>(each.config.id)];
        known.must_return = false;
        known.must_follow = has_command && each.config.is_configured && !each.is_detached &&
                            each.config.id != seen_->primary;
    }
    if (old_primary_ >= 0) notes_[static_cast<std::size_t>(old_primary_)].is_gone = true;
    if (!has_command && old_primary_ >= 0) {
        say(message_level::log,
            fmt::format("node {} stays away until it is a standby", old_primary_), {},
            fmt::format("pcp_recovery_node {} makes it one, or pg_rewind and standby.signal.",
                        old_primary_));
    }
    answer(std::nullopt);
    end("done");
}

}  // namespace pgtorii::ha
