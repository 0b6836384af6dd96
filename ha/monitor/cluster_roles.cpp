// Which server is the primary, and which of the others may serve.

#include "ha/monitor/cluster_state.hpp"

#include <algorithm>
#include <utility>

namespace pgtorii::ha {
namespace {

using namespace std::chrono_literals;

/// At the start the first server that is not in recovery waits this long for the others to be seen.
constexpr clock::duration settle_time = 900ms;

std::size_t receiver_count(const server_facts& facts)
{
    return static_cast<std::size_t>(
        std::ranges::count(facts.receivers, "streaming", &replication_row::state));
}

}  // namespace

bool cluster_state::compares_histories() const
{
    return config_.mode == config::clustering_mode::streaming_replication && flagged_primary() < 0;
}

int cluster_state::flagged_primary() const
{
    for (const auto& node : records_) {
        if (node.config.is_configured && node.config.always_primary) return node.config.id;
    }
    return -1;
}

bool cluster_state::is_usable(int node) const
{
    const auto& at = records_[static_cast<std::size_t>(node)];
    return at.config.is_configured && !at.is_down && !at.is_replaced && !at.is_detached &&
           !at.is_kept_away;
}

bool cluster_state::is_seen_by_all() const
{
    return std::ranges::all_of(records_, [](const record& node) {
        return node.look.number > 0 || !node.config.is_configured;
    });
}

/// Whether a server that the status file calls down may serve all the same.
bool cluster_state::speaks_for_itself(const record& node) const
{
    if (!compares_histories() || node.look.found != verdict::answered) return false;
    if (node.facts.in_recovery) {
        return primary_ >= 0 && node.facts.is_receiving && node.facts.timeline == timeline_ &&
               !is_foreign(node);
    }
    // It was the primary. Another one may have followed it, unless all others are standbys.
    return std::ranges::all_of(records_, [&node](const record& other) {
        const bool is_standby = other.look.found == verdict::answered && other.facts.in_recovery;
        return other.config.id == node.config.id || !other.config.is_configured || is_standby;
    });
}

void cluster_state::release_remembered()
{
    for (auto& node : records_) {
        const bool may_speak = !node.is_superseded || node.facts.in_recovery;
        if (node.is_remembered && may_speak && speaks_for_itself(node))
            node.is_remembered = node.is_superseded = false;
    }
}

/// auto_failback: a standby that was lost, and streams again, serves again. One that was lost twice
/// within the interval has to stream that long first: it does less harm when it comes and goes. As
/// at Pgpool-II, its health check decides.
void cluster_state::fail_back(record& node, clock::time_point now)
{
    const bool is_back = node.is_kept_away && !node.is_down && !node.is_detached &&
                         node.look.found == verdict::answered && speaks_for_itself(node);
    if (!config_.has_auto_failback || primary_ < 0 || !is_back) {
        node.back_since.reset();
        return;
    }
    if (!node.back_since) node.back_since = now;
    const auto interval = config_.auto_failback_interval;
    const bool is_early = node.failed_back_at && *node.back_since < *node.failed_back_at + interval;
    if (is_early && now < *node.back_since + interval) return;
    node.failed_back_at = now;
    node.is_kept_away = false;
    node.was_connected = false;
}

int cluster_state::choose_primary(clock::time_point now)
{
    if (is_raw()) return choose_main();
    const int flagged = flagged_primary();
    if (flagged < 0) return choose_by_asking(now);
    const auto& node = records_[static_cast<std::size_t>(flagged)];
    return node.look.number > 0 && !node.is_down && !node.is_detached ? flagged : -1;
}

int cluster_state::choose_main()
{
    if (main_ >= 0 && is_usable(main_)) return main_;
    for (const auto& node : records_) {
        if (!is_usable(node.config.id)) continue;
        if (node.look.number == 0) {
            // At the start the lowest that is there wins, not the first that answers.
            if (main_ < 0) return -1;
            continue;
        }
        if (main_ >= 0) records_[static_cast<std::size_t>(main_)].is_replaced = true;
        return main_ = node.config.id;
    }
    return -1;
}

int cluster_state::choose_by_asking(clock::time_point now)
{
    // One that was detached takes part: what it would win stays empty.
    const record* best = nullptr;
    for (const auto& node : records_) {
        if (is_candidate(node) && (!best || is_better(node, *best))) best = &node;
    }
    const bool is_free = best && !best->is_detached;
    if (vacated_ >= 0) {
        const auto& gone = records_[static_cast<std::size_t>(vacated_)];
        const bool has_successor = is_free && was_promoted_after(*best, gone);
        const bool is_away = gone.is_detached || gone.is_down;
        if (is_away && !gone.facts.in_recovery && !has_successor) return -1;
        vacated_ = -1;
    }
    if (primary_ >= 0) {
        const auto& present = records_[static_cast<std::size_t>(primary_)];
        if (stays_primary(present)) {
            // It can't be seen now, and another server has been promoted after it: that one it is.
            const bool is_displaced = is_free && best != &present &&
                                      present.look.found != verdict::answered &&
                                      was_promoted_after(*best, present);
            return is_displaced ? best->config.id : primary_;
        }
    }
    if (!is_free) return -1;
    if (had_primary_ || is_seen_by_all()) return best->config.id;
    if (!first_claim_) first_claim_ = now;
    return now - *first_claim_ >= settle_time ? best->config.id : -1;
}

bool cluster_state::was_promoted_after(const record& one, const record& other) const
{
    return compares_histories() && other.facts.timeline != 0 &&
           one.facts.timeline > other.facts.timeline &&
           one.facts.system_identifier == other.facts.system_identifier;
}

bool cluster_state::stays_primary(const record& node) const
{
    if (!node.config.is_configured || node.is_down || node.is_detached) return false;
    if (node.is_remembered && compares_histories()) return false;
    if (!node.has_facts || node.facts.in_recovery) return false;
    if (!compares_histories()) return true;
    return !is_stale(node) && !is_foreign(node);
}

bool cluster_state::is_candidate(const record& node) const
{
    if (!node.config.is_configured || node.is_down || node.is_remembered) return false;
    if (node.look.found != verdict::answered || node.facts.in_recovery) return false;
    if (!compares_histories()) return true;
    return !is_stale(node) && (!is_foreign(node) || !home_answers());
}

bool cluster_state::is_better(const record& one, const record& other) const
{
    if (!compares_histories()) return false;  // the lower id comes first
    if (one.facts.timeline != other.facts.timeline) {
        return one.facts.timeline > other.facts.timeline;
    }
    if (one.config.id == last_primary_ || other.config.id == last_primary_)
        return one.config.id == last_primary_;
    return receiver_count(one.facts) > receiver_count(other.facts);
}

bool cluster_state::is_stale(const record& node) const
{
    return !is_foreign(node) && node.facts.timeline != 0 && node.facts.timeline < timeline_;
}

bool cluster_state::is_foreign(const record& node) const
{
    return system_identifier_ != 0 && node.facts.system_identifier != 0 &&
           node.facts.system_identifier != system_identifier_;
}

bool cluster_state::home_answers() const
{
    return std::ranges::any_of(records_, [this](const record& node) {
        return node.look.found == verdict::answered &&
               node.facts.system_identifier == system_identifier_;
    });
}

/// What speaks against a server by its own words, or its past here.
down_reason cluster_state::flaw_of(const record& node) const
{
    if (is_raw()) return node.is_replaced ? down_reason::replaced : down_reason::none;
    if (!compares_histories() || !node.has_facts) return down_reason::none;
    if (is_foreign(node)) return down_reason::foreign_system;
    // A primary that was detached is still the one that others are measured by.
    const int home = primary_ >= 0 ? primary_ : vacated_;
    if (node.facts.in_recovery || node.config.id == home) return down_reason::none;
    if (is_stale(node)) return down_reason::stale_timeline;
    // The place of the other one is empty, and this one was promoted after it.
    if (primary_ < 0 && home >= 0 &&
        was_promoted_after(node, records_[static_cast<std::size_t>(home)])) {
        return down_reason::none;
    }
    // Only a primary that has answered since refutes the claim: it may just have been replaced.
    const bool is_refuted =
        home >= 0 && records_[static_cast<std::size_t>(home)].answer > node.claim;
    return is_refuted ? down_reason::second_primary : down_reason::none;
}

/// Why a server must not serve even if it answers; `none`: it may.
down_reason cluster_state::unfitness_of(const record& node) const
{
    if (node.is_detached) return down_reason::administrator;
    if (node.is_kept_away) return down_reason::failover;
    const auto flaw = flaw_of(node);
    const bool has_told = !node.is_down && node.look.found == verdict::answered;
    if (node.is_remembered && (flaw == down_reason::none || !has_told))
        return down_reason::remembered;
    return flaw;
}

down_reason cluster_state::why_down(const record& node) const
{
    const auto unfit = unfitness_of(node);
    if (unfit != down_reason::none) return unfit;
    return node.is_down ? down_reason::unreachable : down_reason::none;
}

bool cluster_state::wants_second_look(const record& node) const
{
    if (!compares_histories() || node.config.id != primary_) return false;
    return std::ranges::any_of(records_, [&node](const record& other) {
        return &other != &node && other.has_facts && !other.facts.in_recovery &&
               other.look.found == verdict::answered && other.claim > node.look.number;
    });
}

void cluster_state::learn_from_primary()
{
    if (primary_ < 0 || !compares_histories()) return;
    const auto& node = records_[static_cast<std::size_t>(primary_)];
    if (node.look.found != verdict::answered) return;
    if (is_foreign(node)) timeline_ = 0;
    if (node.facts.system_identifier != 0) system_identifier_ = node.facts.system_identifier;
    timeline_ = std::max(timeline_, node.facts.timeline);
}

}  // namespace pgtorii::ha
