#include "ha/failover/synchronous_upkeep.hpp"

#include "ha/record/owned_setting.hpp"
#include "ha/record/replication.hpp"

#include <algorithm>
#include <fmt/format.h>

namespace pgtorii::ha {
namespace {

using config::message_level;

/// Commits may be waiting, so a stalled standby must be detected regardless of sr_check_period.
constexpr std::chrono::seconds synchronous_check_period{1};
constexpr std::chrono::seconds change_retry_delay{2};

}  // namespace

void synchronous_upkeep::on_result(const running_order& ended)
{
    if (!state_.pending || state_.pending->order != ended.order.id) return;
    state_.ended_at = when_.now;
    state_.pending->result = ended.result;
    if (ended.result->is_done) return;
    state_.pending.reset();
    if (std::exchange(state_.failure, ended.result->cause) != ended.result->cause)
        add_log(message_level::warning, "could not change synchronous_standby_names",
                state_.failure, "pgtorii will try again.");
}

void synchronous_upkeep::update()
{
    const auto& plan = record_.plan;
    if (!rules().owns_standby_names()) {
        record_.sync.is_owned = record_.sync.is_changing = false;
        state_ = {};
        return clear_alert("asynchronous");
    }
    if (state_.pending &&
        (state_.pending->epoch != record_.epoch || state_.pending->timeline != record_.timeline))
        state_ = {};
    if (plan.forbids_writes()) clear_alert("asynchronous");  // the failover's event replaces it
    const auto* const next = observed_.find(plan.candidate);
    if (plan.step == plan_step::promoting && next && !plan.is_prepared)
        return prepare_candidate(*next);
    if (!plan.forbids_writes() && condition() == primary_condition::fit &&
        primary()->is_writable() && primary()->facts.start_time == record_.start_time)
        return maintain_primary();
    state_ = {.ended_at = state_.ended_at};
}

/// Sets synchronous_standby_names on the candidate before its promotion. Unless the value is
/// verified, the new primary's record starts without a synchronous standby.
void synchronous_upkeep::prepare_candidate(const server_evidence& next)
{
    auto& plan = record_.plan;
    state_.standbys.clear();
    if (!next.is_standby()) return;
    if (next.facts.may_alter_system && (state_.failure.empty() || is_strict())) {
        const auto standbys = synchronous_choice{*this, state_.standbys}.for_candidate(next);
        const auto setting = state_.pending && state_.pending->setting
                                 ? *state_.pending->setting
                                 : setting_for(standbys, rules());
        const auto* const result = apply(next, setting);
        if (!result) return;
        if (result->is_verified) plan.standby_names = setting;
    }
    plan.is_prepared = true;
    state_ = {.ended_at = when_.now};
}

void synchronous_upkeep::maintain_primary()
{
    auto& sync = record_.sync;
    const auto& server = *primary();
    if (!server.facts.may_alter_system) {
        sync.is_owned = sync.is_changing = false;
        state_ = {};
        return raise_alert(
            "asynchronous", "synchronous_mode is not in effect",
            fmt::format("sr_check_user cannot run ALTER SYSTEM on node {}.", server.id()),
            "Make sr_check_user a superuser, and enable allow_alter_system.");
    }
    if (!sync.is_owned)
        sync = {.confirmed_lsn = sync.confirmed_lsn, .is_owned = true, .is_changing = true};
    sync.is_optional = server.facts.commits_locally;
    for (const auto& each : observed_.servers) {
        if (each.answers) is_fresh(each, each.probed_at + synchronous_check_period);
    }
    // The setting may have been changed externally. Probes from before our last change are ignored.
    const auto& reported = server.facts.synchronous_names;
    if (reported && (sync.is_changing || is_fresh(server, state_.ended_at))) {
        const int count = sync.count;
        extend_sync_record(record_, observed_, *reported);
        if (*reported != sync.setting || sync.count < count || !is_record_exact(record_, observed_))
            sync.is_changing = true;
    }

    synchronous_choice choice{*this, state_.standbys};
    const auto standbys = choice.for_primary();
    // In strict mode the last standbys stay listed, so that they remain candidates.
    const bool keeps_list = standbys.empty() && is_strict() && sync.count > 0;
    const auto setting =
        keeps_list && !sync.setting.empty() ? sync.setting : setting_for(standbys, rules());
    if (!sync.is_changing && setting == sync.setting) {
        state_.pending.reset();
        state_.failure.clear();
    } else if (are_all_fresh(since_)) {
        const auto* const result = apply(server, setting);
        if (result && has_passed_barrier(standbys, result->lsn)) {
            replace_sync_record(record_, observed_, setting, result->lsn);
            state_.pending.reset();
            state_.failure.clear();
            add_log(message_level::log, fmt::format("synchronous_standby_names of node {} is '{}'",
                                                    server.id(), setting));
        }
    }
    update_alert(choice, !standbys.empty());
}

/// Takes the setting's advisory lock, weakens the recorded guarantee, and sets
/// synchronous_standby_names on the server. Returns null until all three are done.
const order_result* synchronous_upkeep::apply(const server_evidence& server,
                                              const std::string& setting)
{
    using enum failover_order::kind;
    auto& pending = state_.pending;
    if (!pending || pending->node != server.id() || pending->setting.value_or(setting) != setting) {
        pending.reset();
        if (!state_.failure.empty() && !has_passed(state_.ended_at + change_retry_delay))
            return nullptr;
        pending = {.node = server.id(),
                   .epoch = record_.epoch,
                   .timeline = record_.timeline,
                   .order = issue({.what = lock_standby_names, .node = server.id()})};
    }
    if (!pending->result) return nullptr;
    if (pending->setting) return &*pending->result;

    ++record_.sync.change_count;
    if (&server == primary()) {
        extend_sync_record(record_, observed_, setting);
        record_.sync.is_changing = true;
    }
    pending->setting = setting;
    pending->order = issue({.what = set_standby_names,
                            .node = server.id(),
                            .other = server.is_writable() ? server.id() : -1,
                            .text = setting,
                            .recorded_count = record_.sync.count,
                            .is_strict = is_strict(),
                            .lock = std::exchange(pending->result, std::nullopt)->lock});
    return nullptr;
}

/// Returns true if the new setting is in effect, and enough standbys have received the WAL up to
/// `lsn`. It uses the LSNs that the standbys report, because pg_stat_replication also lists
/// diverged standbys.
bool synchronous_upkeep::has_passed_barrier(const synchronous_choice::standby_list& standbys,
                                            std::uint64_t lsn)
{
    // With no standby left, do not finish the change: it would raise the LSN that a candidate must
    // have, and so block a failover that loses nothing.
    if (standbys.empty() && record_.sync.count > 0) return false;
    const auto count = std::ranges::count_if(standbys, [&](const server_evidence* each) {
        poll(*each, state_.ended_at);
        return is_current_standby(record_, *each) && each->facts.received_lsn >= lsn;
    });
    if (count < std::min<std::ptrdiff_t>(rules().synchronous_node_count, std::ssize(standbys)))
        return false;
    if (!is_fresh(*primary(), state_.ended_at)) return false;
    if (primary()->facts.synchronous_names == state_.pending->setting) return true;
    state_.pending.reset();
    return false;
}

void synchronous_upkeep::update_alert(const synchronous_choice& choice, bool has_standbys)
{
    if (record_.sync.count > 0) return clear_alert("asynchronous");
    const auto message = fmt::format("node {} has no synchronous standby", record_.primary);
    const std::string effect = "No standby is promoted automatically.";
    if (!state_.failure.empty()) {
        raise_alert("asynchronous", message,
                    effect + " Could not change synchronous_standby_names on " + state_.failure +
                        ".",
                    "Correct the cause; pgtorii keeps trying.");
    } else if (record_.sync.is_changing || state_.pending) {
        open_alert("asynchronous", message);
    } else if (has_standbys) {
        raise_alert("asynchronous", message,
                    effect + " Several replication connections use the name of a listed standby.",
                    "See pg_stat_replication, and give each standby its own application_name.");
    } else {
        raise_alert("asynchronous", message, effect + choice.explain(),
                    "Synchronous replication resumes when an attached standby streams from it.");
    }
}

}  // namespace pgtorii::ha
