#include "ha/failover/failover_io.hpp"

#include "core/runtime/log/log.hpp"
#include "ha/consensus/agreed_record.hpp"
#include "ha/failover/slot_plan.hpp"
#include "ha/orders/script_io.hpp"
#include "ha/record/node_identity.hpp"
#include "ha/record/replication.hpp"

#include <boost/asio/post.hpp>
#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace pgtorii::ha {
namespace {

using namespace std::chrono_literals;
using runtime::awaitable;
using runtime::tuple_token;

/// The reports of other watchdog nodes trigger no callback, so they are polled.
constexpr clock::duration vote_poll_period = 100ms;
/// In a switchover, transactions at the other nodes of a watchdog get this long to end.
constexpr clock::duration peer_drain_delay = 500ms;
constexpr clock::duration script_poll_period = 50ms;

bool needs_leader(const failover_config& config)
{
    return config.is_managed || !config.failover_command.empty();
}

}  // namespace

failover::failover(runtime::executor home, const config::settings& settings, monitor& servers,
                   shared_failover_history& published, sessions clients, watchdog* watchdog_driver,
                   bool discards_status)
    : home_(home),
      servers_(servers),
      published_(published),
      clients_(std::move(clients)),
      watchdog_(watchdog_driver),
      discards_status_(discards_status),
      file_(home, settings, servers.state().decided().epoch),
      patroni_(home, servers),
      version_(servers.state().decided().term, servers.state().decided().serial),
      machine_(servers.state().decided(), clock::now()),
      wake_(home_),
      queue_wake_(home_),
      tasks_(home_)
{
    patroni_.configure(settings);
    if (discards_status) machine_.allow_new_cluster();
    publish_events();
}

void failover::start()
{
    servers_.tell([this] { schedule_step(); });
    tasks_.spawn([this] { return work(); });
    tasks_.spawn([this] { return run_queue(); });
    tasks_.spawn([this] { return patroni_.watch(); });
}

awaitable<void> failover::release_slot_copies()
{
    const auto record = machine_.record();
    const auto is_copy = [](const created_slot& each) { return each.standby < 0; };
    if (!servers_.state().config().failover.moves_standbys() || record.plan.is_active() ||
        std::ranges::none_of(record.slots, is_copy))
        co_return;
    const auto observed = servers_.state().evidence();
    slot_surveys surveys;
    for (const auto& each : observed.servers) {
        if (!each.answers || is_foreign(record, each.facts)) continue;
        const failover_order order{.what = failover_order::kind::maintain_slots, .node = each.id()};
        auto result = co_await result_of(order);
        if (result.slots.survey) surveys[each.id()] = std::move(*result.slots.survey);
    }
    for (const auto& [node, survey] : surveys) {
        failover_order order{.what = failover_order::kind::maintain_slots, .node = node};
        order.slots = {.in_recovery = true, .changes = plan_release(record, surveys, node)};
        if (order.slots.is_empty()) continue;
        const auto result = co_await result_of(order);
        for (const auto& each : result.slots.changes)
            runtime::log::write(
                config::message_level::log, {},
                {.message =
                     fmt::format("dropped replication slot \"{}\" on node {}", each.name, node),
                 .detail = "It would retain WAL without a limit while pgtorii is stopped."});
    }
}

void failover::use_tls(const runtime::tls_contexts& tls)
{
    tls_ = tls.servers;
    patroni_.use_tls(tls.patroni);
}

void failover::schedule_step()
{
    needs_step_ = true;
    wake_.cancel();
}

awaitable<void> failover::work()
{
    for (;;) {
        needs_step_ = false;
        auto wake_at = clock::time_point::max();
        if (watchdog_) update_role();
        if (role_ != role::following && (term_ == 0 || watchdog_->can_decide()))
            wake_at = co_await decide();
        if (watchdog_) {
            publish_events();
            wake_at = std::min(wake_at, clock::now() + vote_poll_period);
        }
        if (needs_step_ || wake_at <= clock::now()) {
            co_await boost::asio::post(home_, tuple_token);
            continue;
        }
        wake_.expires_at(wake_at);
        static_cast<void>(co_await wake_.async_wait(tuple_token));
    }
}

void failover::adopt(const agreed_state& agreed)
{
    if (watchdog_->leading_term() == 0) incoming_ = agreed;
    schedule_step();
}

void failover::update_role()
{
    const auto term = watchdog_->leading_term();
    auto agreed = std::exchange(incoming_, std::nullopt);
    if (term != term_) agreed = watchdog_->newest();
    if (agreed) is_agreed_current_ = record_of(*agreed).term == agreed->id.term;
    const auto next = term != 0                                          ? role::deciding
                      : is_agreed_current_ && watchdog_->has_leader()    ? role::following
                      : needs_leader(servers_.state().config().failover) ? role::observing
                                                                         : role::independent;
    if (!agreed && next == role_) return;
    term_ = term;
    role_ = next;
    // A follower discards its local observations and uses the agreed record.
    auto record = next == role::following ? record_of(watchdog_->agreed())
                  : agreed                ? merged_with(*agreed)
                                          : machine_.record();
    if (next == role::deciding && discards_status_)
        apply_statuses(record, {}, servers_.state().config());
    if (next == role::following) version_ = {record.term, record.serial};
    restart_machine(std::move(record));
    if (next == role::following) publish(machine_.record());
    if (next == role::following || next == role::deciding) discards_status_ = false;
}

/// Returns the record to continue with when this node is not following a leader.
cluster_record failover::merged_with(const agreed_state& agreed)
{
    const auto& config = servers_.state().config();
    auto own = servers_.state().decided();
    auto record = record_of(agreed);
    if (config.compares_histories() && record.has_history) {
        renumber_nodes(record, config);
        renumber_nodes(own, config);
    }
    const std::pair version{record.term, record.serial};
    const bool is_complete = record.serial != 0 && record.primary >= 0;
    // A new leader starts from the record that the watchdog nodes agreed on, so that it runs the
    // scripts for changes that it had only observed.
    const bool prefers_agreed =
        version > version_ || (role_ == role::deciding && needs_leader(config.failover));
    const bool differs = record.plan.is_active() || own.plan.is_active() ||
                         (record.primary >= 0 && record.primary != own.primary);
    if (version >= version_) own.is_paused = record.is_paused;
    version_ = std::max(version_, version);
    if (is_complete ? prefers_agreed : differs) {
        if (!is_complete) record.nodes.resize(config.nodes.size());
        return record;
    }
    own.epoch = std::max(own.epoch, record.epoch);
    apply_detached_nodes(own, with_record({}, record));
    return own;
}

void failover::restart_machine(cluster_record record)
{
    machine_ = failover_machine{std::move(record), clock::now(), role_ == role::observing};
    if (discards_status_) machine_.allow_new_cluster();
    ++machine_number_;
    queue_.clear();
    while (!waiters_.empty())
        answer(waiters_.begin()->first,
               not_promotable("another watchdog node has become the leader"));
}

/// Returns this node's probe results. On the leader they are combined with the peers' votes.
cluster_evidence failover::evidence()
{
    auto observed = servers_.state().evidence();
    return term_ == 0 ? observed : watchdog_->with_peer_votes(std::move(observed));
}

/// Runs one step of the failover state machine, and returns the time of the next one.
awaitable<clock::time_point> failover::decide()
{
    auto output = machine_.step(evidence(), servers_.state().config(),
                                {clock::now(), std::chrono::system_clock::now()});
    const bool has_changed = machine_.record() != servers_.state().decided();
    const bool is_unstored = watchdog_ ? version_.first != term_ : file_.is_stale();
    // Log before storing, so that a crash cannot leave a stored decision whose data loss was never
    // logged.
    for (const auto& each : output.log)
        runtime::log::write(each.level, {},
                            {.message = each.message, .detail = each.detail, .hint = each.hint});
    if (role_ == role::deciding && (has_changed || is_unstored) &&
        !co_await store(machine_.record())) {
        restart_machine(record_of(watchdog_->newest()));
        co_return clock::time_point::max();
    }
    if (has_changed) publish(machine_.record());
    for (auto& each : output.orders) issue(std::move(each));
    for (const auto& [node, from] : output.probes) servers_.probe_from(node, from);
    for (auto& [id, ended] : output.answers) answer(id, std::move(ended));
    co_return has_changed ? clock::now() : output.wake_at;
}

/// Stores the record in the state file, or on a quorum of watchdog nodes. Returns false if another
/// node has become the leader.
awaitable<bool> failover::store(cluster_record record)
{
    record.term = term_;
    record.serial = version_.second + 1;
    is_storing_record_ = true;
    bool is_stored = true;
    if (watchdog_)
        is_stored = co_await watchdog_->agree(record);
    else
        co_await file_.store(record);
    is_storing_record_ = false;
    if (is_stored) version_ = {record.term, record.serial};
    co_return is_stored;
}

void failover::publish(const cluster_record& record)
{
    if (!record.plan.is_switchover)
        idle_.reset();
    else if (!idle_)
        idle_ = std::make_shared<idle_connections>();
    servers_.apply(record);
    publish_events();
}

/// Publishes the events. Without a leader a blocked failover cannot be recorded, so this node adds
/// a local event for it.
void failover::publish_events()
{
    const auto& record = servers_.state().decided();
    const auto& view = *servers_.view();
    if (role_ != role::observing || watchdog_->has_leader() || record.primary < 0 ||
        view.is_valid(record.primary)) {
        no_quorum_.reset();
    } else if (!no_quorum_) {
        no_quorum_ = {.kind = "no quorum",
                      .node = record.primary,
                      .started = std::chrono::system_clock::now(),
                      .outcome = std::string{failover_record::blocked},
                      .cause = "The primary is down.",
                      .detail = "There is no failover while the watchdog has no leader.",
                      .hint = "Start the other watchdog nodes. SHOW POOL_WATCHDOG lists them."};
    }
    auto events = record.events;
    if (no_quorum_) events.push_back(*no_quorum_);
    published_.update(events);
    published_.set_synchronous_count(record.sync.is_optional ? 0 : record.sync.count);
}

void failover::issue(failover_order order)
{
    if (order.is_queued) {
        queue_.push_back(std::move(order));
        queue_wake_.cancel();
        return;
    }
    tasks_.spawn([this, order = std::move(order), machine = machine_number_] {
        return carry_out(order, machine);
    });
}

awaitable<void> failover::run_queue()
{
    for (;;) {
        while (!queue_.empty()) {
            auto next = std::move(queue_.front());
            queue_.pop_front();
            co_await carry_out(std::move(next), machine_number_);
        }
        queue_wake_.expires_at(clock::time_point::max());
        static_cast<void>(co_await queue_wake_.async_wait(tuple_token));
    }
}

awaitable<void> failover::carry_out(failover_order order, std::uint64_t machine)
{
    order_result ended{.is_done = true};
    const bool is_script = order.what == failover_order::kind::command;
    if (is_script) ++script_count_;
    if (role_ == role::deciding && machine == machine_number_) ended = co_await result_of(order);
    if (is_script) --script_count_;
    if (tasks_.is_stopped() || machine != machine_number_) co_return;
    const bool has_only_read = order.what == failover_order::kind::maintain_slots &&
                               order.slots.is_empty() && ended.is_done;
    machine_.on_result(order.id, std::move(ended));
    if (!has_only_read) servers_.probe_from(order.node, clock::now());
    schedule_step();
}

awaitable<order_result> failover::result_of(failover_order order)
{
    using enum failover_order::kind;
    if (order.is_exclusive) co_return co_await run_exclusively(std::move(order));
    // Change the primary's synchronous_standby_names only while the state file is current.
    // Otherwise, after a restart, the file would claim a stronger guarantee than the primary gives.
    if (order.what == set_standby_names && order.node == order.other && !watchdog_ &&
        file_.is_stale())
        co_return order_result{
            .cause = fmt::format("node {}: the state file cannot be written", order.node)};
    if (order.what == command)
        co_return co_await run_script(home_, order.text,
                                      order.is_restart ? &kill_restart_ : nullptr);
    std::string failure;
    if (order.what == close) {
        co_await clients_.synchronize();
    } else if (order.what == stop_restart) {
        if (kill_restart_) kill_restart_();
    } else if (order.what == delegate) {
        failure = co_await patroni_.switch_over(order.node);
    } else if (order.what == leave) {
        runtime::timer pause{home_, watchdog_ ? peer_drain_delay : clock::duration{}};
        static_cast<void>(co_await pause.async_wait(tuple_token));
        failure = co_await clients_.leave(order.node, order.limit);
    } else {
        if (order.what == promote)
            runtime::log::write(config::message_level::log, {},
                                {.message = fmt::format("promoting node {}", order.node)});
        const auto config_of = [&nodes = servers_.state().config().nodes](int node) {
            const auto id = static_cast<std::size_t>(node);
            return id < nodes.size() ? nodes[id] : node_config{};
        };
        // `unfence` needs a new connection: the session that fenced the server has its own value of
        // pgtorii.fenced, which hides the configured one.
        const order_target target{home_,
                                  tls_,
                                  config_of(order.node),
                                  config_of(order.other),
                                  config_of(order.sender),
                                  order.what == unfence ? nullptr : idle_,
                                  std::bind_front(&monitor::ask, &servers_, order.node)};
        co_return co_await run_sql_order(target, order);
    }
    co_return order_result{.is_done = failure.empty(), .cause = failure};
}

/// Runs failover_command after its previous run has ended. Pgpool-II does the same, so scripts have
/// no locks of their own.
awaitable<order_result> failover::run_exclusively(failover_order order)
{
    const auto decided = [this] {
        return std::pair{machine_number_, machine_.record().plan.candidate};
    };
    const auto before = decided();
    while (is_script_running_) {
        runtime::timer pause{home_, script_poll_period};
        static_cast<void>(co_await pause.async_wait(tuple_token));
    }
    if (!order.is_queued && decided() != before)
        co_return order_result{.cause = "it was canceled while the previous run was unfinished"};
    is_script_running_ = true;
    auto result = co_await run_script(home_, order.text, nullptr);
    is_script_running_ = false;
    co_return result;
}

void failover::answer(std::uint64_t request, outcome ended)
{
    const auto found = waiters_.extract(request);
    if (found.empty()) return;
    found.mapped()->answer.emplace(std::move(ended));
    found.mapped()->wake.cancel();
}

switchover_preview failover::preview(int node)
{
    return machine_.preview(node, evidence(), servers_.state().config(),
                            {clock::now(), std::chrono::system_clock::now()});
}

awaitable<outcome> failover::request(admin_request admin_command)
{
    if (watchdog_ && !is_storing_record_) update_role();
    if (role_ != role::deciding) co_return not_promotable("this node is not the watchdog leader");
    const auto waiting = std::make_shared<waiter>(runtime::timer{home_, clock::time_point::max()});
    admin_command.id = ++request_count_;
    waiters_[admin_command.id] = waiting;
    machine_.on_request(admin_command);
    schedule_step();
    static_cast<void>(co_await waiting->wake.async_wait(tuple_token));
    co_return waiting->answer.value_or(not_promotable("pgpool-II is shutting down"));
}

}  // namespace pgtorii::ha
