#include "ha/failover/failover_machine.hpp"

#include "ha/failover/failover_command.hpp"

#include <algorithm>
#include <utility>

namespace pgtorii::ha {

using namespace std::chrono_literals;
using config::message_level;

namespace {

constexpr clock::duration look_pause = 100ms;

/// A standby that has just lost its sender may find the way by itself.
constexpr clock::duration lead_patience = 1s;

constexpr int lead_count_max = 5;

}  // namespace

const char* failover_machine::name_of(step_kind step)
{
    constexpr const char* names[] = {"idle",        "choosing", "gathering", "leaving",
                                     "catching up", "fencing",  "promoting"};
    return names[static_cast<int>(step)];
}

refusal failover_machine::refuse_promotion(std::string detail)
{
    return {.message = "could not process promote request", .detail = std::move(detail)};
}

const server_evidence* failover_machine::find(int node) const
{
    const auto id = static_cast<std::size_t>(node);
    return node >= 0 && id < seen_->servers.size() ? &seen_->servers[id] : nullptr;
}

const node_config* failover_machine::config_of(int node) const
{
    const auto* const found = find(node);
    return found ? &found->config : nullptr;
}

std::string failover_machine::place_of(int node) const
{
    const auto* const config = config_of(node);
    return config ? fmt::format("{}({})", config->hostname, config->port) : std::string{};
}

/// The lowest id that clients may use; or could, before that server was lost.
int failover_machine::main_node(int before_loss_of) const
{
    const auto found = std::ranges::find_if(seen_->servers, [&](const server_evidence& each) {
        return each.is_usable || each.config.id == before_loss_of;
    });
    return found == seen_->servers.end() ? -1 : found->config.id;
}

bool failover_machine::follows(const server_evidence& server) const
{
    const auto* const primary = find(seen_->primary);
    return primary && server.in_recovery && server.is_receiving &&
           server.timeline == primary->timeline;
}

void failover_machine::step(const cluster_evidence& seen, clock::time_point now,
                            std::chrono::system_clock::time_point wall)
{
    seen_ = &seen;
    now_ = now;
    wall_ = wall;
    wake_at_ = clock::time_point::max();
    looks_.clear();
    learn();
    while (advance()) {
    }
    if (step_ == step_kind::idle && seen.primary >= 0) {
        lead_standbys();
        run_follow_commands();
    }
    seen_ = nullptr;
}

std::string_view failover_machine::activity() const
{
    return name_of(step_);
}

void failover_machine::on_result(std::uint64_t order, order_result how)
{
    if (order == awaited_) {
        awaited_ = 0;
        result_ = std::move(how);
    } else if (order == aside_) {
        aside_ = 0;
        aside_node_ = -1;
    }
}

void failover_machine::learn()
{
    notes_.resize(seen_->servers.size());
    if (seen_->primary >= 0 && config_.is_managed) {
        memory_.primary = seen_->primary;
        if (memory_.candidate == seen_->primary) memory_.candidate = -1;
    }
    note_losses();
}

/// Scripts hear of each server that is lost, or serves again; of a lost primary by its plan.
void failover_machine::note_losses()
{
    for (const auto& each : seen_->servers) {
        auto& known = notes_[static_cast<std::size_t>(each.config.id)];
        const bool was_usable = std::exchange(known.was_usable, each.is_usable);
        const int node = each.config.id;
        const bool is_own = node == memory_.primary || node == old_primary_ || node == candidate_;
        if (was_usable && !each.is_usable && each.is_lost && !is_own && config_.is_managed) {
            known.is_gone = true;
            say(message_level::log,
                fmt::format("=== Starting degeneration. shutdown host {} ===", place_of(node)));
            run_for(config_.failover_command, node, main_node(), memory_.primary, true);
            records_.push_back(
                {.kind = "standby lost", .node = node, .started = wall_, .outcome = "done"});
            say(message_level::log,
                fmt::format("=== Failover done. shutdown host {} ===", place_of(node)));
        } else if (!was_usable && each.is_usable && std::exchange(known.is_gone, false)) {
            say(message_level::log,
                fmt::format("=== Starting fail back. reconnect host {} ===", place_of(node)));
            run_for(config_.failback_command, node, main_node(), memory_.primary, true);
            say(message_level::log,
                fmt::format("=== Failback done. reconnect host {} ===", place_of(node)));
        }
    }
}

void failover_machine::run_for(const std::string& command, int node, int successor, int old_primary,
                               bool is_aside)
{
    if (command.empty()) return;
    const command_servers servers{.subject = config_of(node),
                                  .successor = config_of(successor),
                                  .old_primary = config_of(old_primary),
                                  .old_main = main_node(node)};
    order({.what = failover_order::kind::command,
           .node = node,
           .text = fill_in(command, servers),
           .is_aside = is_aside});
}

/// Standbys that have lost their sender are led to the present primary, if it is one that we have
/// had promoted, or they have followed us before.
void failover_machine::lead_standbys()
{
    if (!leads_by_sql() || !config_.is_managed) return;
    for (const auto& each : seen_->servers) {
        auto& known = notes_[static_cast<std::size_t>(each.config.id)];
        if (memory_.epoch == 0 && !known.was_led) continue;
        const bool is_lost = each.answers && each.in_recovery && !each.is_detached &&
                             each.config.id != seen_->primary &&
                             (known.must_return || !follows(each));
        if (!is_lost) {
            known.lead_count = 0;
            known.lead_at = {};
            continue;
        }
        if (known.lead_at == clock::time_point{}) {
            known.lead_at = now_;
            if (!known.must_return) known.lead_at += lead_patience;
        }
        if (now_ < known.lead_at) {
            wake_at_ = std::min(wake_at_, known.lead_at);
            continue;
        }
        known.lead_at = now_ + 2s * (1 << std::min(known.lead_count, 5));
        wake_at_ = std::min(wake_at_, known.lead_at);
        if (++known.lead_count == lead_count_max) {
            say(message_level::warning,
                fmt::format("node {} does not follow the new primary", each.config.id),
                "Its data may have gone another way.",
                fmt::format("Make it a standby of node {} with pg_rewind or pcp_recovery_node.",
                            seen_->primary));
        }
        known.must_return = false;
        order({.what = failover_order::kind::follow,
               .node = each.config.id,
               .leader = seen_->primary,
               .is_aside = true});
    }
}

/// One at a time, in the order of their ids.
void failover_machine::run_follow_commands()
{
    for (const auto& each : seen_->servers) {
        auto& known = notes_[static_cast<std::size_t>(each.config.id)];
        if (!known.must_follow) continue;
        if (aside_ != 0) return;
        known.must_follow = false;
        if (each.config.id == seen_->primary || follows(each)) continue;
        run_for(config_.follow_primary_command, each.config.id, seen_->primary, old_primary_, true);
        aside_ = last_id_;
        aside_node_ = each.config.id;
    }
}

outcome failover_machine::request(int node, const cluster_evidence& seen,
                                  std::chrono::milliseconds until_left)
{
    seen_ = &seen;
    const auto* const wanted = find(node);
    if (!wanted || !wanted->config.is_configured)
        return refuse_promotion(fmt::format("node id {} is not valid", node));
    if (!config_.is_managed)
        return refuse_promotion("another manager promotes the servers (cluster_manager)");
    if (!promotes()) return refuse_promotion("neither failover_command nor auto_promote is set");
    if (step_ != step_kind::idle || answer_)
        return refuse_promotion("promote node operation is in progress");
    if (!wanted->answers || !wanted->in_recovery || wanted->is_detached ||
        wanted->timeline < seen.timeline || node == aside_node_)
        return refuse_promotion(fmt::format("node id {} is no standby that could take over", node));
    is_named_ = true;
    candidate_ = node;
    until_left_ = until_left;
    return std::nullopt;
}

/// To the administrator who has named the candidate, if there is one.
void failover_machine::answer(outcome how)
{
    if (std::exchange(is_named_, false)) answer_.emplace(std::move(how));
}

void failover_machine::call_off(const std::string& why)
{
    if (is_switchover_) order({.what = failover_order::kind::resume, .node = old_primary_});
    say(message_level::log, fmt::format("{} of node {} is called off", record_.kind, old_primary_),
        why);
    answer(refuse_promotion(why));
    if (memory_.candidate >= 0 && step_ == step_kind::promoting && is_switchover_)
        memory_.candidate = -1;
    end(why);
}

void failover_machine::end(const std::string& how)
{
    enter(step_kind::idle);
    record_.outcome = how;
    records_.push_back(std::exchange(record_, {}));
    is_switchover_ = false;
    candidate_ = -1;
    final_lsn_ = 0;
    to_gather_.clear();
    wake_in(look_pause);
}

void failover_machine::order(failover_order order)
{
    order.id = ++last_id_;
    const bool is_quick =
        order.what == failover_order::kind::replace || order.what == failover_order::kind::resume;
    if (!order.is_aside && !is_quick) awaited_ = order.id;
    orders_.push_back(std::move(order));
}

/// Unless the plan waits for one already.
void failover_machine::order_once(failover_order what)
{
    if (awaited_ == 0) order(std::move(what));
}

std::optional<order_result> failover_machine::take_result()
{
    return std::exchange(result_, std::nullopt);
}

void failover_machine::want_look(int node)
{
    looks_.push_back(node);
    wake_in(look_pause);
}

void failover_machine::say(message_level level, std::string message, std::string detail,
                           std::string hint)
{
    log_.push_back({level, std::move(message), std::move(detail), std::move(hint)});
}

/// The same again says nothing new.
void failover_machine::say_once(std::string message, std::string detail, std::string hint)
{
    const auto what = message + detail;
    if (std::exchange(said_, what) == what) return;
    say(message_level::warning, std::move(message), std::move(detail), std::move(hint));
}

}  // namespace pgtorii::ha
