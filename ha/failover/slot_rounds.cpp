#include "ha/failover/slot_rounds.hpp"

#include "ha/failover/standby_slots.hpp"
#include "ha/record/replication.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <utility>

namespace pgtorii::ha {
namespace {

constexpr std::chrono::seconds slot_round_period{5};
/// How often replication slots are read while no server has one. A standby that begins to use one
/// restarts its WAL receiver, which triggers an earlier read.
constexpr std::chrono::seconds slotless_round_period{300};
/// The minimum interval between two reads of the slots when the topology changes.
constexpr std::chrono::seconds slot_round_interval_min{1};

}  // namespace

void slot_rounds::on_result(const running_order& ended)
{
    const int node = ended.order.node;
    const auto& request = ended.order.slots;
    const auto& result = *ended.result;
    if (request.is_empty()) {
        if (result.slots.survey) state_.surveys[node] = *result.slots.survey;
        return;
    }
    for (const auto& each : result.slots.changes) log_change(node, each);
    if (result.slots.has_set_standby_slots) report_setting(node, *request.standby_slots);
    if (result.is_done)
        state_.failing.erase(node);
    else if (state_.failing.insert(node).second)
        add_log(config::message_level::warning,
                fmt::format("could not maintain the replication slots on node {}", node),
                result.cause);
}

// Slots are maintained even while failover is paused or blocked, because a standby's copy of a slot
// retains WAL unless it is advanced.
void slot_rounds::update()
{
    if (is_running(failover_order::kind::maintain_slots)) return;
    auto surveys = std::exchange(state_.surveys, {});
    if (!manages_slots(rules()) || !record_.has_history || record_.plan.is_switchover) return;
    if (!surveys.empty() && state_.epoch == record_.epoch) end_round(std::move(surveys));
    if (!is_running(failover_order::kind::maintain_slots)) begin_round();
}

bool slot_rounds::can_survey(const server_evidence& server) const
{
    if (!server.config.is_configured || !server.facts.may_alter_system ||
        is_foreign(record_, server.facts))
        return false;
    if (server.id() != record_.primary) return server.is_standby();
    return server.is_writable() && !record_.plan.is_active() &&
           condition() == primary_condition::fit;
}

void slot_rounds::begin_round()
{
    topology servers;
    for (const auto& each : observed_.servers)
        servers.emplace_back(can_survey(each), each.id() == record_.primary,
                             record_.node(each.id()).needs_repointing,
                             each.facts.is_receiving ? each.facts.receiver_pid : 0);
    const auto period = state_.are_slots_used ? slot_round_period : slotless_round_period;
    const bool is_urgent = servers != state_.servers && !record_.plan.is_active();
    if (!has_passed(state_.begun + (is_urgent ? slot_round_interval_min : period))) return;
    state_.begun = when_.now;
    state_.epoch = record_.epoch;
    state_.servers = std::move(servers);
    state_.are_slots_used = true;
    for (const auto& each : observed_.servers) {
        if (can_survey(each))
            issue({.what = failover_order::kind::maintain_slots, .node = each.id()});
    }
}

void slot_rounds::end_round(slot_surveys surveys)
{
    std::erase_if(surveys, [this](const auto& each) {
        const auto* const server = observed_.find(each.first);
        return !server || !can_survey(*server) || each.second.in_recovery != server->is_standby();
    });
    learn_slot_names(record_, observed_, surveys);
    clear_demoted_primary(surveys);
    state_.are_slots_used = !surveys.contains(record_.primary) || !record_.slots.empty();
    for (const auto& [node, survey] : surveys) {
        slot_request request{.in_recovery = survey.in_recovery,
                             .changes = plan_slots(record_, observed_, rules(), surveys, node),
                             .standby_slots = adapt_standby_slots(record_, observed_, survey)};
        if (!survey.slots.empty() || !request.is_empty()) state_.are_slots_used = true;
        if (!survey.in_recovery && !request.standby_slots) report_missing(survey);
        if (!request.is_empty())
            issue({.what = failover_order::kind::maintain_slots,
                   .node = node,
                   .slots = std::move(request)});
    }
}

/// If slots are not copied to standbys, the slots that the standbys had on a demoted primary are
/// recorded once, so that slot_upkeep drops each when its standby has moved.
void slot_rounds::clear_demoted_primary(const slot_surveys& surveys)
{
    const int old = record_.previous_primary;
    if (rules().synchronizes_slots || !rules().moves_standbys() ||
        rules().restart_command.empty() || old == record_.primary || !surveys.contains(old) ||
        !surveys.contains(record_.primary) ||
        std::exchange(state_.cleared_epoch, record_.epoch) == record_.epoch)
        return;
    for (const auto& each : surveys.at(old).slots) {
        const int owner = slot_owner(record_, each.name);
        if (owner >= 0 && owner != old && !each.is_logical)
            record_slot(record_, {old, owner, each.name});
    }
}

void slot_rounds::log_change(int node, const slot_change& change)
{
    using enum slot_change::kind;
    const auto write = [&](const char* action, const char* detail) {
        add_log(config::message_level::log,
                fmt::format("{} replication slot \"{}\" on node {}", action, change.name, node),
                detail);
    };
    switch (change.what) {
    case advance: return;
    case create: return write("created a copy of", "");
    case replace: return write("replaced", "It was invalid, reserved no WAL, or held back xmin.");
    case drop: return write("dropped the copy of", "The primary has no valid slot of this name.");
    case drop_logical:
        return write("dropped", "The primary has this failover slot, and sync_replication_slots "
                                "cannot copy it while the name is taken.");
    }
}

void slot_rounds::report_setting(int node, const standby_slots_change& change)
{
    if (change.note.empty())
        return add_log(
            config::message_level::log,
            fmt::format("synchronized_standby_slots has its configured value on node {}", node));
    auto& event = add_event("slot", node,
                            "synchronized_standby_slots listed the slot of the primary itself, or "
                            "of a former primary that does not stream.");
    event.outcome = "done";
    event.detail = change.value->empty()
                       ? "Logical failover slots wait for no standby."
                       : fmt::format("Logical failover slots wait for {}.", *change.value);
    add_log(change.value->empty() ? config::message_level::warning : config::message_level::log,
            fmt::format("changed synchronized_standby_slots on node {}", node),
            event.cause + " " + event.detail);
}

void slot_rounds::report_missing(const slot_survey& primary)
{
    auto names = missing_standby_slots(record_, primary);
    if (std::exchange(state_.missing, names) == names || names.empty()) return;
    auto& event = add_event("slot", record_.primary,
                            fmt::format("synchronized_standby_slots lists slots that do not "
                                        "exist: {}.",
                                        fmt::join(names, ", ")));
    event.outcome = fmt::format("logical failover slots cannot advance on node {}", event.node);
    event.hint = "Create these slots and connect their standbys, or remove them from the setting.";
    add_log(config::message_level::warning, event.outcome, event.cause, event.hint);
}

}  // namespace pgtorii::ha
