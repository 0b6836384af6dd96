#include "ha/monitor/cluster_state.hpp"

#include "core/base/always_assert.hpp"
#include "protocol/server_refusal.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <limits>
#include <utility>

namespace pgtorii::ha {
namespace {

using namespace std::chrono_literals;

constexpr clock::duration pause_while_searching = 1s;  // Pgpool-II's
constexpr clock::duration pause_while_down = 1s;
constexpr clock::duration pause_while_starting = 1s;
constexpr clock::duration pause_while_denied = 5s;  // each look is a FATAL in the server's log
constexpr clock::duration pause_min = 100ms;

bool is_same_server(const node_config& one, const node_config& other)
{
    return one.is_configured == other.is_configured && one.hostname == other.hostname &&
           one.port == other.port;
}

bool has_check(const node_config& node)
{
    return node.health_period > 0ms || node.checks_writes;
}

/// health_check_write enables the health check even if that has no period of its own.
clock::duration check_period(const node_config& node)
{
    if (node.health_period > 0ms) return node.health_period;
    return node.look_period > 0ms ? node.look_period : 10s;
}

/// Null: there is no such server, or a hole between node ids.
template <class Records>
auto find_configured(Records& records, int node) -> decltype(records.data())
{
    const auto id = static_cast<std::size_t>(node);
    const bool is_known = node >= 0 && id < records.size() && records[id].config.is_configured;
    return is_known ? &records[id] : nullptr;
}

/// The server starts, recovers or ends, and lets nobody in.
bool is_closed(verdict found, const std::string& sqlstate)
{
    return found == verdict::refused && protocol::refusal_of(sqlstate) == protocol::refusal::closed;
}

bool is_unavailable(const observation& seen)
{
    return seen.verdict == verdict::absent || is_closed(seen.verdict, seen.sqlstate);
}

std::optional<login_rejection> rejection_in(const observation& seen)
{
    if (seen.verdict != verdict::refused || is_unavailable(seen)) return std::nullopt;
    return login_rejection{seen.failure, seen.sqlstate, seen.message};
}

/// The host responds, but the server has ended or is shutting down.
bool has_ended(const observation& seen)
{
    namespace os = boost::system::errc;
    return is_closed(seen.verdict, seen.sqlstate) || seen.failure == os::connection_refused ||
           seen.failure == os::no_such_file_or_directory;
}

}  // namespace

cluster_state::cluster_state(cluster_config config, moment start,
                             const std::vector<remembered_status>& remembered,
                             cluster_record stored)
    : config_(std::move(config)),
      delays_(config_.delay),
      decided_(std::move(stored)),
      started_(start.now)
{
    for (const auto& node : config_.nodes) records_.push_back(record{.config = node});
    remember(remembered);
    settle(start);
    publish_if_changed(start.wall);
}

void cluster_state::remember(const std::vector<remembered_status>& statuses)
{
    apply_statuses(decided_, statuses, config_);
    const auto count = std::min(statuses.size(), records_.size());
    for (std::size_t id = 0; id < count; ++id) {
        auto& node = records_[id];
        const auto status = statuses[id];
        if (!node.config.is_configured || status == remembered_status::usable) continue;
        node.is_down = status == remembered_status::unreachable && !node.config.disallow_failover;
        if (why_down(node) == down_reason::none) continue;
        tell(cluster_event::kind::node_remembered, node);
        events_.back().why_down = why_down(node);
        node.told = unfitness_of(node);
    }
}

cluster_state::record* cluster_state::find(int node)
{
    return find_configured(records_, node);
}

const cluster_state::record* cluster_state::find(int node) const
{
    return find_configured(records_, node);
}

cluster_view_ptr cluster_state::on(observation seen, moment when)
{
    always_assert(seen.node >= 0 && static_cast<std::size_t>(seen.node) < records_.size());
    auto& node = records_[static_cast<std::size_t>(seen.node)];
    now_ = when.now;
    note_trust(node, seen, when);
    note_addresses(node, seen);
    if (node.config.is_discovered) note_discovered(node, seen);
    note_life(node, seen, seen.begun);
    const auto before = std::exchange(node.look, sight{++look_count_, seen.verdict, seen.sqlstate,
                                                       seen.begun, rejection_in(seen)});
    // A server that only refuses pgtorii's login may still be taking writes.
    const bool was_failing = node.progress.failing_since != clock::time_point{};
    if (is_unavailable(seen)) {
        if (!was_failing) node.progress.failing_since = seen.begun;
        expect_successor(node);
    } else if (was_failing) {
        node.progress.failing_since = {};
        node.progress.returned_at = now_;
    }
    if (!is_closed(seen.verdict, seen.sqlstate))
        node.closed_since.reset();
    else if (!node.closed_since)
        node.closed_since = seen.begun;
    switch (counts_as_failure(seen) ? verdict::absent : seen.verdict) {
    case verdict::absent:
        if (has_check(node.config))
            note_roleless(node, before, seen);
        else
            note_absent(node, seen);
        break;
    case verdict::refused: note_refused(node, before, seen, false); break;
    case verdict::answered: note_answered(node, seen); break;
    }
    bring_back(node);
    settle(when);
    const bool is_answered = seen.verdict == verdict::answered;
    if (is_answered) measure(node, when.now);
    auto next = publish_if_changed(when.wall);
    if (is_answered) tell_delay(node.config.id, when.now);
    return next;
}

cluster_view_ptr cluster_state::on_check(observation seen, clock::time_point begun, moment when)
{
    always_assert(seen.node >= 0 && static_cast<std::size_t>(seen.node) < records_.size());
    auto& node = records_[static_cast<std::size_t>(seen.node)];
    note_trust(node, seen, when);
    note_life(node, seen, begun);
    if (node.config.checks_writes) {
        node.writes.on_test(seen);
        if (node.writes.has_test_failed() &&
            (seen.has_write_failed || seen.verdict == verdict::refused)) {
            seen.verdict = verdict::absent;
            seen.message = node.writes.failure();
            seen.has_write_failed = true;
            seen.was_reported = seen.saw_shutdown = false;  // all retries apply
        }
    }
    const auto before = std::exchange(
        node.check, sight{++look_count_, seen.verdict, seen.sqlstate, begun, rejection_in(seen)});
    auto how = check_counter::outcome::success;
    now_ = when.now;
    if (is_unavailable(seen) && !seen.has_write_failed) expect_successor(node);
    const int failure_count = node.failure_count;
    switch (counts_as_failure(seen) ? verdict::absent : seen.verdict) {
    case verdict::absent:
        note_absent(node, seen);
        how = is_tolerated(node) ? check_counter::outcome::retry : check_counter::outcome::failure;
        break;
    case verdict::refused:
        note_refused(node, before, seen, true);
        // The node stays up, but a check that cannot log in is no success.
        if (!protocol::is_server_unavailable(seen.sqlstate)) how = check_counter::outcome::failure;
        break;
    case verdict::answered: node.failure_count = 0; break;
    }
    if (how != check_counter::outcome::retry || node.failure_count != failure_count)
        node.tally.on_attempt(how, begun, when.now, when.wall);
    bring_back(node);
    settle(when);
    return publish_if_changed(when.wall);
}

void cluster_state::on_disk_full(int node)
{
    if (auto* const at = find(node)) at->writes.on_disk_full();
}

void cluster_state::on_disk_test(const observation& seen)
{
    auto* const at = find(seen.node);
    if (at && !at->config.checks_writes) at->writes.on_test(seen);
}

void cluster_state::on_check_skipped(int node, moment when)
{
    if (auto* const at = find(node)) at->tally.on_skip(when.wall);
}

check_statistics cluster_state::statistics(int node) const
{
    const auto* const at = find(node);
    return at ? at->tally.statistics() : check_statistics{};
}

cluster_view_ptr cluster_state::on_delays(const std::vector<int>& nodes,
                                          const std::vector<std::chrono::microseconds>& delays,
                                          moment when)
{
    always_assert(nodes.size() == delays.size());
    for (std::size_t i = 0; i < nodes.size(); ++i) delays_.on_command(nodes[i], delays[i]);
    auto next = publish_if_changed(when.wall);
    for (const auto node : nodes) tell_delay(node, when.now);
    return next;
}

cluster_view_ptr cluster_state::on_connected(int node, moment when)
{
    always_assert(node >= 0 && static_cast<std::size_t>(node) < records_.size());
    auto& connected = records_[static_cast<std::size_t>(node)];
    // A late report: the node went down meanwhile.
    if (status_of(connected) == node_status::waiting) connected.was_connected = true;
    return publish_if_changed(when.wall);
}

cluster_view_ptr cluster_state::on_configuration(cluster_config config, moment when)
{
    auto before = std::exchange(records_, {});
    for (const auto& node : before)
        unused_generation_ = std::max(unused_generation_, node.generation_max + 1);
    config_ = std::move(config);
    delays_.configure(config_.delay);
    for (std::size_t id = 0; id < config_.nodes.size(); ++id) {
        if (id < before.size() && is_same_server(before[id].config, config_.nodes[id])) {
            records_.push_back(std::move(before[id]));
            records_.back().config = config_.nodes[id];
            if (!config_.nodes[id].is_discovered) records_.back().discovered = {};
        } else {
            // One that joins while sessions are served gets none before it has answered.
            records_.push_back(record{.config = config_.nodes[id], .is_down = true});
            // A connection to a removed server with this id may still be opening.
            auto& added = records_.back();
            added.generation = added.generation_min = added.generation_max = unused_generation_;
            delays_.forget(static_cast<int>(id));
        }
    }
    if (!config_.failover.asks_patroni) manager_.reset();
    settle(when);
    return publish_if_changed(when.wall);
}

cluster_view_ptr cluster_state::on_record(cluster_record decided, moment when)
{
    for (auto& node : records_) {
        const auto before = decided_.node(node.config.id).state;
        const auto state = decided.node(node.config.id).state;
        if (state == before || !node.config.is_configured) continue;
        if (state == node_state::detached) {
            node.restriction = local_restriction::none;
            tell(cluster_event::kind::node_detached, node);
        }
        if (before == node_state::detached) tell(cluster_event::kind::node_attached, node);
        if (before == node_state::detached || before == node_state::down)
            node.was_connected = false;
        if (decided_.node(node.config.id).needs_follow_command) node.was_connected = false;
    }
    if (decided.primary != decided_.primary) {
        for (auto& node : records_) node.writes = {};
    }
    decided_ = std::move(decided);
    settle(when);
    return publish_if_changed(when.wall);
}

cluster_view_ptr cluster_state::on_manager(std::optional<manager_report> report, moment when)
{
    manager_responds_ = report.has_value();
    if (report || !config_.failover.asks_patroni) manager_ = std::move(report);
    settle(when);
    return publish_if_changed(when.wall);
}

std::optional<clock::duration> cluster_state::pause_until_next_look(int node) const
{
    const auto* const found = find(node);
    if (!found) return std::nullopt;
    const auto& at = *found;

    std::optional<clock::duration> pause;
    const auto at_most = [&pause](clock::duration limit) {
        pause = pause ? std::min(*pause, limit) : limit;
    };
    // The server lives but doesn't know our user, password or database: time alone will not change
    // that.
    const bool is_refused = at.look.found == verdict::refused;
    const bool is_denied = is_refused && !protocol::is_server_unavailable(at.look.sqlstate);
    if (at.config.look_period > 0ms) at_most(at.config.look_period);
    if (is_searching()) at_most(is_denied ? pause_while_denied : pause_while_searching);
    if ((is_refused && !is_denied) || lets_nobody_in(at)) at_most(pause_while_starting);
    if (at.is_down) at_most(is_denied ? pause_while_denied : pause_while_down);
    if (at.look.number > 0 && at.look.found == verdict::absent) {
        at_most(is_tolerated(at) ? std::max<clock::duration>(at.config.retry_delay, pause_min)
                                 : pause_while_down);
    }
    if (at.successor_generation && at.look.found == verdict::answered) at_most(pause_while_down);
    const bool refuses_writes =
        at.facts.fenced_timeline != 0 || (at.facts.in_recovery && !may_be_in_recovery(at));
    if (node == primary_ && refuses_writes) at_most(pause_while_starting);
    if (at.look.found == verdict::answered && at.writes.is_wal_pending()) at_most(pause_while_down);
    if (helps_verification(at)) at_most(pause_while_down);
    if (at.untrusted_since) at_most(pause_while_down);
    if (wants_second_look(at) || awaits_trust_probe(at)) at_most(clock::duration::zero());
    return pause;
}

std::optional<clock::duration> cluster_state::pause_until_next_check(int node) const
{
    const auto* const at = find(node);
    if (!at || !has_check(at->config)) return std::nullopt;
    if (skips_check(node)) return check_period(at->config);
    // What a look at its role has found since the last check is to be confirmed: that a lost server
    // is back, or that nobody is there.
    const bool is_behind = at->look.number > at->check.number;
    const bool is_missed =
        at->failure_count == 0 && (at->look.found == verdict::absent ||
                                   (config_.fails_over_on_shutdown && lets_nobody_in(*at)));
    const bool is_back = has_failed(*at) && at->look.found == verdict::answered;
    if (is_behind && (at->is_down || is_missed || is_back)) return clock::duration::zero();
    if (at->failure_count > 0 && is_tolerated(*at))
        return std::max<clock::duration>(at->config.retry_delay, pause_min);
    return check_period(at->config);
}

std::optional<clock::duration> cluster_state::pause_until_disk_test(int node) const
{
    const auto* const at = find(node);
    if (!at || node != primary_ || at->config.checks_writes || !at->writes.needs_test())
        return std::nullopt;
    return pause_while_down;
}

/// A primary that is being replaced must write no more WAL, unless it is to show that it can again.
bool cluster_state::checks_writes(int node) const
{
    const auto* const at = find(node);
    if (!at || !at->config.checks_writes || node != decided_.primary) return false;
    return view_->primary == node || (at->writes.has_test_failed() && !decided_.plan.is_switchover);
}

bool cluster_state::skips_check(int node) const
{
    const auto* const at = find(node);
    if (!at || is_detached(*at)) return true;
    return at->is_down && (!shows_itself(*at) || at->look.number < at->loss);
}

std::vector<cluster_event> cluster_state::take_events()
{
    tell_returns();
    if (primary_ != told_primary_) tell_primary(std::exchange(told_primary_, primary_));
    tell_fitness();
    tell_search(now_);
    return std::exchange(events_, {});
}

// What one look means for its node.

bool cluster_state::counts_as_failure(const observation& seen) const
{
    return config_.fails_over_on_shutdown && is_closed(seen.verdict, seen.sqlstate);
}

bool cluster_state::has_failed(const record& node)
{
    // A node that pgpool_status calls down has no health check until it answers.
    const bool is_absent = node.look.number > 0 && node.look.found == verdict::absent;
    return (node.is_down && (node.loss > 0 || is_absent)) ||
           node.failure_count > node.config.failure_count_max;
}

/// The end of a server closes the connection of the last replication check, which starts a probe at
/// once. The server was therefore running until the first probe that finds it ended.
void cluster_state::note_life(record& node, const observation& seen, clock::time_point begun)
{
    const bool was_connected =
        node.look.found == verdict::answered && node.failure_count == 0 && !lets_nobody_in(node);
    if (!is_unavailable(seen) || (was_connected && has_ended(seen)))
        node.progress.alive_at = std::max(node.progress.alive_at, begun);
}

void cluster_state::note_absent(record& node, const observation& seen)
{
    node.cause = seen.message.empty() ? seen.failure.message() : seen.message;
    const bool was_down = node.is_down;
    const bool is_confirmed =
        (seen.was_reported && config_.trusts_reports && seen.verdict == verdict::absent) ||
        (seen.saw_shutdown && config_.fails_over_on_shutdown);
    // A probe ahead of its schedule may be the first failure, but it is no retry.
    const bool is_too_early = seen.may_be_early && node.failure_count > 0 &&
                              seen.begun < node.counted_at + node.config.retry_delay;
    if (is_too_early && !is_confirmed && !was_down) return;
    node.counted_at = now_;
    const bool had_failed = has_failed(node);
    if (node.failure_count < std::numeric_limits<int>::max()) ++node.failure_count;
    // A standby that can't be marked down must not keep reads waiting on its connections.
    if (node.config.disallow_failover && node.config.id != primary_ && has_failed(node) &&
        !had_failed)
        node.generation_min = node.generation = ++node.generation_max;
    const bool is_final = is_confirmed || node.failure_count > node.config.failure_count_max;
    if (was_down || (is_final && !node.config.disallow_failover)) {
        node.is_down = true;
        node.loss = look_count_;
    }
    if (was_down || is_detached(node)) return;
    if (node.is_down)
        tell(cluster_event::kind::node_down, node, node.cause);
    else if (node.failure_count == 1)
        tell(cluster_event::kind::check_failed, node, node.cause);
}

/// Another attempt may still find the server.
bool cluster_state::is_tolerated(const record& node)
{
    return node.failure_count <= node.config.failure_count_max && !node.is_down;
}

/// As the newer one of its last look and its last check found it.
bool cluster_state::lets_nobody_in(const record& node)
{
    const auto& newest = node.look.number > node.check.number ? node.look : node.check;
    return is_closed(newest.found, newest.sqlstate);
}

bool cluster_state::is_unverified(const record& node)
{
    if (node.look.found == verdict::absent) return node.missed_role_told;
    return node.look.found == verdict::refused && !is_closed(node.look.found, node.look.sqlstate);
}

void cluster_state::note_refused(record& node, const sight& before, const observation& seen,
                                 bool is_check)
{
    const bool is_judge = is_check || !has_check(node.config);
    if (is_judge) node.failure_count = 0;
    node.cause = seen.message.empty() ? seen.failure.message()
                                      : fmt::format("{} ({})", seen.message, seen.sqlstate);
    const bool is_news = before.found != verdict::refused || before.sqlstate != seen.sqlstate;
    if (!is_news || node.is_down || is_detached(node)) return;
    if (is_judge) {
        tell(cluster_event::kind::check_refused, node, node.cause);
        events_.back().is_closed = is_closed(seen.verdict, seen.sqlstate);
    } else if (!protocol::is_server_unavailable(seen.sqlstate)) {
        tell(cluster_event::kind::role_untold, node, node.cause);
    }
}

void cluster_state::note_answered(record& node, observation& seen)
{
    const bool was_standby = node.has_facts && node.facts.in_recovery;
    if (!has_check(node.config)) node.failure_count = 0;
    note_identity(node, seen.facts);
    note_progress(node, seen.facts);
    node.writes.on_facts(seen.facts, seen.begun, now_);
    // Without a sender a standby tells the timeline of its last restartpoint, which may be older.
    const bool tells_less = was_standby && seen.facts.in_recovery && !seen.facts.is_receiving &&
                            seen.facts.system_identifier == node.facts.system_identifier &&
                            seen.facts.start_time == node.facts.start_time;
    if (tells_less) seen.facts.timeline = std::max(seen.facts.timeline, node.facts.timeline);
    node.facts = std::move(seen.facts);
    node.has_facts = true;
    note_start(node);
    if (!is_raw() && node.facts.in_recovery && !was_standby) {
        tell(cluster_event::kind::standby_found, node);
    }
}

/// A look at the role of a server that has a health check found nobody. The check says whether that
/// matters; the log hears of a server that is well and yet never tells.
void cluster_state::note_roleless(record& node, const sight& before, const observation& seen)
{
    const bool was_missed = before.number > 0 && before.found == verdict::absent;
    const bool is_well = node.check.number > before.number && node.failure_count == 0;
    if (!was_missed || !is_well) node.missed_role_told = false;
    if (!was_missed || !is_well || std::exchange(node.missed_role_told, true)) return;
    tell(cluster_event::kind::role_untold, node,
         seen.message.empty() ? seen.failure.message() : seen.message);
}

/// Its last look speaks for a server that was lost. Without histories to compare, one that doesn't
/// know the user will do.
bool cluster_state::shows_itself(const record& node) const
{
    if (node.look.found == verdict::answered) return true;
    return node.look.found == verdict::refused && !compares_histories() &&
           !is_closed(node.look.found, node.look.sqlstate);
}

/// A lost server that both kinds of looks have found again is not down any more.
void cluster_state::bring_back(record& node)
{
    if (!node.is_down || !shows_itself(node) || node.look.number < node.loss) return;
    const bool is_checked = node.check.number > node.loss && node.check.found != verdict::absent &&
                            !is_closed(node.check.found, node.check.sqlstate);
    if (has_check(node.config) && !is_checked) return;
    node.is_down = false;
    node.was_connected = true;
    node.has_returned = true;
}

// How far standbys are behind.

void cluster_state::measure(const record& node, clock::time_point now)
{
    if (node.config.id == primary_)
        delays_.on_primary(node.facts, config_.nodes, now);
    else if (node.facts.in_recovery)
        delays_.on_standby(node.config.id, node.facts.lsn, now);
}

void cluster_state::tell_delay(int node, clock::time_point now)
{
    const auto id = static_cast<std::size_t>(node);
    if (id >= records_.size() || primary_ < 0 || node == primary_) return;
    const auto& seen = view_->nodes[id];
    if (!seen.is_valid() || !delays_.begins_log(node, seen.replication_delay, now)) return;
    tell(cluster_event::kind::standby_delayed, records_[id]);
    events_.back().delay_bytes = seen.replication_delay;
    if (delays_.config().by_time) events_.back().delay_time = seen.replication_delay_time;
}

void cluster_state::settle(moment when)
{
    now_ = when.now;
    wall_ = when.wall;
    for (auto& node : records_) {
        if (node.config.is_discovered) verify(node);
    }
    const int before = std::exchange(primary_, usable_primary());
    had_primary_ = had_primary_ || primary_ >= 0;
    if (primary_ != before) delays_.on_primary_changed();
}

}  // namespace pgtorii::ha
