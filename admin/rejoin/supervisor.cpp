#include "admin/rejoin/supervisor.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <exception>
#include <utility>

namespace pgtorii::admin::rejoin {

using problems::supervisor_state;

supervision_step next_step(const host_facts& facts)
{
    using enum supervision_step;
    // Without a pause, the restart of a primary would cause a failover.
    if (facts.is_restart_requested && facts.condition == server_condition::running &&
        (facts.is_standby || facts.is_left_alone))
        return restart;
    if (facts.is_left_alone) return rest;
    const bool can_rejoin =
        facts.primary == named_primary::other_server && !facts.is_failover_running;
    switch (facts.condition) {
    case server_condition::changing:
    case server_condition::stopped: break;
    case server_condition::missing: return await_data;
    // A failover may be waiting for this very standby.
    case server_condition::failed:
        if (facts.is_standby || can_rejoin) return start;
        return facts.is_primary && !facts.is_failover_running ? ask_to_start : await_primary;
    case server_condition::running:
        if (can_rejoin && facts.is_replaced) return stop;
        if (can_rejoin && facts.is_stalled) return examine;
    }
    return rest;
}

bool supervisor::run_once()
{
    try {
        auto facts = host_.observe();
        note_progress(facts);
        facts.is_stalled = stalled_since_ && host_.now() >= *stalled_since_ + stall_grace;
        return take_step(next_step(facts));
    } catch (const std::exception& error) {
        set_activity(supervisor_state::working, fmt::format("will try again: {}", error.what()));
        postpone();
        return false;
    }
}

void supervisor::note_progress(const host_facts& facts)
{
    const auto now = host_.now();
    const auto note = [now](std::optional<clock::time_point>& since, bool holds) {
        since = holds ? std::optional{since.value_or(now)} : std::nullopt;
    };
    note(stalled_since_, facts.is_stalled && facts.primary == named_primary::other_server &&
                             !facts.is_failover_running);
    note(working_since_,
         facts.condition == server_condition::running && !facts.is_stalled && !facts.is_replaced);
    if (working_since_ && now >= *working_since_ + stable_time) {
        retry_delay_ = {};
        retry_at_ = {};
    }
}

bool supervisor::take_step(supervision_step step)
{
    if (step == supervision_step::rest) {
        set_activity(supervisor_state::idle, {});
    } else if (step == supervision_step::await_primary) {
        set_activity(supervisor_state::working, "waiting for a primary");
    } else if (step == supervision_step::ask_to_start) {
        start_as_primary();
    } else if (step == supervision_step::restart) {
        set_activity(supervisor_state::working, "restarting the server, as requested");
        host_.restart();
    } else if (step == supervision_step::await_data) {
        set_activity(supervisor_state::needs_person,
                     "the data directory, its pg_wal or a tablespace is missing or empty");
    } else if (step == supervision_step::stop) {
        return stop("it has been replaced as the primary");
    } else if (host_.now() < retry_at_) {
        host_.announce(activity_);
    } else if (step == supervision_step::examine) {
        return examine();
    } else {
        start();
    }
    return false;
}

bool supervisor::examine()
{
    const auto chosen = host_.preview_rejoin();
    if (chosen.what != action::nothing && chosen.what != action::refuse) return stop(chosen.reason);
    if (chosen.what == action::refuse)
        set_activity(supervisor_state::needs_person, "the server cannot rejoin: " + chosen.reason);
    else
        set_activity(supervisor_state::idle, {});
    retry_at_ = host_.now() + stall_grace;
    return false;
}

bool supervisor::stop(std::string_view reason)
{
    set_activity(supervisor_state::working, fmt::format("stopping the server, because {}", reason));
    host_.stop();
    return true;
}

void supervisor::start()
{
    const auto begun = host_.now();
    // A refusal that is only being confirmed stays on display.
    if (activity_.state != supervisor_state::needs_person)
        set_activity(supervisor_state::working, "rejoining");
    const auto outcome = host_.rejoin();
    // A failed attempt may have copied the whole primary, which then gets as long a rest.
    const auto wasted = outcome.error.empty() ? clock::duration{} : host_.now() - begun;
    if (outcome.is_refused) {
        set_activity(supervisor_state::needs_person, outcome.error);
    } else if (!outcome.may_start) {
        set_activity(supervisor_state::working, "will try again: " + outcome.error);
    } else if (next_step(host_.observe()) == supervision_step::start) {  // a rejoin can take hours
        set_activity(supervisor_state::working, "starting the server as a standby");
        host_.start();
    }
    postpone(wasted);
}

/// It needs no back-off, because pgtorii permits only one attempt in a minute.
void supervisor::start_as_primary()
{
    if (!host_.ask_to_start())
        return set_activity(
            supervisor_state::working,
            "waiting for a failover, or for the permission to start as the primary");
    set_activity(supervisor_state::working, "starting the server as the primary");
    host_.start();
}

void supervisor::postpone(clock::duration least)
{
    retry_delay_ =
        std::clamp<clock::duration>(2 * retry_delay_, std::chrono::seconds{1}, retry_delay_max);
    retry_at_ = host_.now() + std::max(retry_delay_, least);
}

void supervisor::set_activity(supervisor_state state, std::string text)
{
    activity_ = {state, std::move(text)};
    host_.announce(activity_);
}

}  // namespace pgtorii::admin::rejoin
