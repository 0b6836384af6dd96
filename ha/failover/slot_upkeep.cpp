// The recorded replication slots, which pgtorii drops when they are obsolete. slot_rounds maintains
// the copies among them.

#include "ha/failover/slot_upkeep.hpp"

#include "ha/record/replication.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace pgtorii::ha {
namespace {

constexpr std::chrono::seconds slot_check_period{60};
constexpr std::chrono::seconds slot_retry_delay{5};

}  // namespace

void slot_upkeep::on_result(const running_order& ended)
{
    const auto& order = ended.order;
    const auto& result = *ended.result;
    if (order.what == failover_order::kind::maintain_slots)
        return slot_rounds{*this, state_.rounds}.on_result(ended);
    if (order.what == failover_order::kind::follow || order.what == failover_order::kind::demote)
        claim_copy(ended);
    const auto forget = [this](int node, const std::string& name) {
        state_.slot_checks.erase({node, name});
        std::erase_if(record_.slots, [&](const created_slot& each) {
            return each.node == node && each.name == name;
        });
    };
    if (order.what == failover_order::kind::check_slot && order.text.empty()) {
        if (!result.is_done) return;
        std::erase(record_.slots, created_slot{.node = order.node, .standby = order.other});
        if (result.slot_name.empty()) return;
        forget(order.node, result.slot_name);
        record_.slots.push_back(
            {.node = order.node, .standby = order.other, .name = result.slot_name});
        return;
    }
    // A standby that is no longer a backend keeps the slot that it is using.
    const bool is_released = order.what == failover_order::kind::drop_slot && result.is_done &&
                             !observed_.find(order.other);
    if (result.is_slot_gone || is_released) forget(order.node, order.text);
    if (order.what == failover_order::kind::restore && result.is_done) {
        for (const auto& name : order.names) forget(order.other, name);
    }
    if (result.created_slot.empty()) return;
    forget(order.other, result.created_slot);
    if (record_.slots.size() < cluster_record::slot_count_max)
        record_.slots.push_back(
            {.node = order.other, .standby = order.node, .name = result.created_slot});
    add_log(config::message_level::log,
            fmt::format("created replication slot \"{}\" on node {} for node {}",
                        result.created_slot, order.other, order.node));
}

/// When a standby is repointed, the copy of its slot on the new upstream becomes its real slot and
/// retains all WAL that it needs. A standby that is past the fork will never use the slot.
void slot_upkeep::claim_copy(const running_order& ended)
{
    const auto& order = ended.order;
    const auto* const standby = observed_.find(order.node);
    if (!standby || (!ended.result->is_done && standby->facts.lsn > record_.fork_lsn)) return;
    const created_slot copy{.node = order.other, .name = record_.node(order.node).slot_name};
    if (const auto found = std::ranges::find(record_.slots, copy); found != record_.slots.end())
        found->standby = order.node;
}

/// Records the slot that pgtorii rejoin has created on the primary for this standby. Its name is
/// looked up later.
outcome slot_upkeep::adopt_slot(int standby)
{
    if (!rules().is_managed || !primary() || standby == record_.primary ||
        record_.slots.size() >= cluster_record::slot_count_max)
        return refusal{.message =
                           fmt::format("could not record a replication slot for node {}", standby)};
    const created_slot unnamed{.node = record_.primary, .standby = standby};
    if (std::ranges::count(record_.slots, unnamed) == 0) record_.slots.push_back(unnamed);
    return std::nullopt;
}

/// Returns true if no standby needs the replication slot any more. A standby that is down, or a
/// former primary, needs its slot when it comes back.
bool slot_upkeep::is_obsolete(const created_slot& slot) const
{
    const auto* const standby = observed_.find(slot.standby);
    if (!standby || standby == primary()) return true;
    const auto& node = record_.node(slot.standby);
    const auto* const sender = sender_of(record_, observed_, *standby);
    return sender && sender->id() != slot.node && standby->progress.has_same_receiver &&
           !node.needs_follow_command && !node.needs_repointing &&
           is_current_standby(record_, *standby);
}

void slot_upkeep::update()
{
    drop_obsolete_slots();
    slot_rounds{*this, state_.rounds}.update();
}

void slot_upkeep::drop_obsolete_slots()
{
    using enum failover_order::kind;
    if (!rules().is_managed || record_.plan.is_active() || condition() != primary_condition::fit)
        return;
    std::erase_if(record_.slots, [this](const created_slot& each) {
        const auto* const server = observed_.find(each.node);
        if (each.name.empty() && !observed_.find(each.standby)) return true;
        return !server || (server->answers && is_foreign(record_, server->facts));
    });
    for (const auto& slot : record_.slots) {
        if (is_kept_copy(record_, observed_, rules(), slot)) continue;
        // A slot without a standby is an abandoned failover copy. It looks active while it is being
        // advanced, so wait for that. It retains WAL, so drop it even while failover is paused.
        if (slot.standby < 0 ? is_running(maintain_slots) : record_.is_paused) continue;
        const bool is_moving =
            is_busy(slot.standby) ||
            std::ranges::count(record_.moved, slot.standby, &moved_standby::node) > 0;
        if (!observed_.find(slot.node)->answers || is_busy(slot.node) || is_moving) continue;
        auto& timer = state_.slot_checks[{slot.node, slot.name}];
        if (slot.name.empty()) {
            if (!observed_.find(slot.standby)->answers || !has_passed(timer.due)) continue;
            timer.due = when_.now + slot_retry_delay;
            issue({.what = check_slot, .node = slot.node, .other = slot.standby});
            continue;
        }
        const bool drops = is_obsolete(slot);
        const auto* const standby = observed_.find(slot.standby);
        const auto* const sender = standby ? sender_of(record_, observed_, *standby) : nullptr;
        const bool streams = !drops && sender;
        const std::pair state{drops, streams};
        if (std::exchange(timer.state, state) == state && !has_passed(timer.due)) continue;
        timer.due = when_.now + (drops ? slot_retry_delay : slot_check_period);
        issue({.what = drops ? drop_slot : check_slot,
               .node = slot.node,
               .other = drops || streams ? slot.standby : -1,
               .text = slot.name,
               .sender = drops && sender ? sender->id() : -1});
    }
}

}  // namespace pgtorii::ha
