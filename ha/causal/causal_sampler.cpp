#include "ha/causal/causal_sampler.hpp"

#include "core/base/always_assert.hpp"

#include <algorithm>

namespace pgtorii::ha {

static_assert(causal_board::node_count_max > config::backend_index_max);

void causal_sampler::configure(const config::settings& settings)
{
    // WAL positions of different servers say something of each other only in one history.
    is_on_ = settings.backend_clustering_mode == config::clustering_mode::streaming_replication;
    poll_ = std::max<clock::duration>(settings.causal_reads_poll, std::chrono::milliseconds(1));
    lifetime_ = std::max<clock::duration>(want_lifetime, settings.causal_reads_timeout);
    timeout_ = settings.causal_reads_timeout;
    is_cluster_wide_ = is_on_ && settings.causal_reads == config::causality::cluster;
    validates_cache_ = is_cluster_wide_ && settings.memory_cache_enabled;
    publish_primary();
}

void causal_sampler::on_view(const cluster_view& view)
{
    always_assert(view.nodes.size() <= causal_board::node_count_max);
    // While no primary is known, what is known of the last one stays true.
    if (view.primary >= 0 && view.primary != primary_) {
        primary_ = view.primary;
        forget_history();
    }
    for (auto id = view.nodes.size(); id < nodes_.size(); ++id)
        forget_position(static_cast<int>(id));
    nodes_.resize(view.nodes.size());
    for (const auto& seen : view.nodes) {
        auto& node = nodes_[static_cast<std::size_t>(seen.id)];
        const bool is_primary = seen.id == view.primary;
        // A smart shutdown waits for the connection. Cluster-wide reads never leave it idle.
        const bool is_valid =
            seen.is_valid() && !seen.rejects_logins && !(is_cluster_wide_ && seen.is_closed);
        const bool is_same = node.is_valid == is_valid && node.is_primary == is_primary &&
                             node.addresses == seen.addresses &&
                             node.server_generation == seen.generation_min;
        if (is_same) continue;
        const bool is_other_server =
            std::exchange(node.server_generation, seen.generation_min) != seen.generation_min;
        if (is_other_server && is_primary) forget_history();
        node.is_valid = is_valid;
        node.is_primary = is_primary;
        node.addresses = seen.addresses;
        node.next = clock::time_point::min();
        ++node.generation;
        node.has_failed = false;
        node.previous_lag = {};
        forget_position(seen.id);
    }
    publish_primary();
}

void causal_sampler::add_deferred_ticket()
{
    board_.note_write_of_all(board_.add_ticket());
    ++requested_;  // read_requests() still notices the tickets of sessions
}

void causal_sampler::step(clock::time_point now)
{
    for (;;) {
        if (board_.take_want()) {
            last_call_ = now;
            full_rate_until_ = std::max(full_rate_until_, now + use_lifetime);
            for (auto& each : nodes_) {
                if (!each.has_failed) each.next = std::min(each.next, now + poll_);
            }
        }
        read_requests(now);
        if (!is_awake_)
            full_rate_until_ = std::max(full_rate_until_, now + polls_after_want * poll_);
        is_awake_ = is_needed(now);
        if (is_awake_) return board_.stay_awake();
        if (board_.fall_asleep(requested_)) return;
    }
}

void causal_sampler::read_requests(clock::time_point now)
{
    const auto requested = board_.last_ticket();
    if (requested != requested_) last_call_ = now;
    requested_ = requested;
}

bool causal_sampler::is_needed(clock::time_point now) const
{
    if (!is_on_ || !last_call_) return false;
    if (!validates_cache_ && std::ranges::none_of(nodes_, is_standby)) return false;
    if (now < *last_call_ + polls_after_want * poll_) return true;
    if (now >= *last_call_ + lifetime_) return false;
    return has_open_ticket() ||
           std::ranges::any_of(nodes_, [this](const record& node) { return is_behind(node); });
}

void causal_sampler::read_use(int node, clock::time_point now)
{
    if (!board_.take_use(node)) return;
    nodes_.at(static_cast<std::size_t>(node)).was_used = true;
    full_rate_until_ = std::max(full_rate_until_, now + use_lifetime);
}

/// A standby is asked only while it is behind, so its questions follow the rate of the primary's.
clock::duration causal_sampler::interval(const record& node, clock::time_point now) const
{
    const bool is_slowed = node.is_primary && !is_cluster_wide_ && now >= full_rate_until_;
    return is_slowed ? polls_after_want * poll_ : poll_;
}

/// A standby whose next answer could let it serve more reads.
bool causal_sampler::is_behind(const record& node) const
{
    if (!is_standby(node)) return false;
    return node.position.timeline == 0 || node.ticket < history_.newest_ticket();
}

bool causal_sampler::has_question(const record& node) const
{
    return node.is_primary ? has_open_ticket() : node.needs_renewal || is_behind(node);
}

/// Returns true for a standby that hurried reads do not wait for.
bool causal_sampler::is_slow(int node) const
{
    const auto made = board_.progress_of(node);
    return std::max(made.lag, made.previous_lag) >= timeout_;
}

clock::time_point causal_sampler::due(int node) const
{
    const auto id = static_cast<std::size_t>(node);
    if (!is_awake_ || id >= nodes_.size() || !nodes_[id].is_valid) {
        return clock::time_point::max();
    }
    const auto& at = nodes_[id];
    if (!has_question(at)) return at.next;
    const auto reached =
        at.is_primary ? history_.newest_ticket() : board_.progress_of(node).replayed;
    const bool is_hurried = is_cluster_wide_ && board_.hurried_ticket() > reached && !at.has_failed;
    if (is_hurried && at.is_primary) return clock::time_point::min();
    const bool is_awaited = is_hurried ? !is_slow(node) : board_.has_waiters();
    return is_awaited ? std::min(at.next, at.hurried_next) : at.next;
}

std::optional<position_question> causal_sampler::begin(int node, clock::time_point now)
{
    if (due(node) > now) return std::nullopt;
    auto& at = nodes_[static_cast<std::size_t>(node)];
    read_use(node, now);
    const bool is_early = now < std::exchange(at.next, now + interval(at, now));
    board_.note_poll();
    read_requests(now);
    if (!has_question(at)) return std::nullopt;
    if (is_early && at.is_primary) board_.note_extra_sample(now);
    at.needs_renewal = false;
    at.hurried_next = now + at.hurried_interval;
    at.hurried_interval = std::min(2 * at.hurried_interval, poll_);
    return position_question{.node = node,
                             .of_primary = at.is_primary,
                             .covers = requested_,
                             .generation = at.generation,
                             .time = now};
}

void causal_sampler::on_answer(const position_question& asked, const wal_position& position)
{
    const auto id = static_cast<std::size_t>(asked.node);
    if (id >= nodes_.size() || nodes_[id].generation != asked.generation) return;
    auto& at = nodes_[id];
    at.has_failed = position.timeline == 0;
    if (!asked.of_primary) {
        if (is_cluster_wide_ && history_.ticket_at(position) > at.ticket) {
            const auto lag = board_.progress_of(asked.node).lag;
            at.previous_lag = lag == causal_board::unknown_lag ? clock::duration::zero() : lag;
            at.hurried_next = asked.time;
        }
        at.position = position;
        at.answered = asked;
        return publish(asked.node);
    }
    if (at.has_failed) return publish_primary();
    if (std::exchange(snapshot_, position.snapshot) != position.snapshot)
        snapshot_ticket_ = asked.covers;
    at.hurried_interval = hurried_poll;
    std::vector<std::uint64_t> in_use;
    for (const auto& each : nodes_) {
        if (is_standby(each)) in_use.push_back(each.ticket);
    }
    history_.add({asked.covers, position, asked.time}, in_use);
    publish_all();
}

void causal_sampler::on_failure(const position_question& asked, clock::time_point now,
                                clock::duration pause)
{
    const auto id = static_cast<std::size_t>(asked.node);
    if (id >= nodes_.size() || nodes_[id].generation != asked.generation) return;
    nodes_[id].next = nodes_[id].hurried_next = now + pause;
    nodes_[id].has_failed = true;
    forget_position(asked.node);
    publish_primary();
}

void causal_sampler::on_disconnected(int node)
{
    if (static_cast<std::size_t>(node) < nodes_.size()) forget_position(node);
}

bool causal_sampler::renew(int node, clock::time_point now)
{
    auto& at = nodes_.at(static_cast<std::size_t>(node));
    read_use(node, now);
    if (!std::exchange(at.was_used, false) || !is_standby(at)) return false;
    at.needs_renewal = true;
    last_call_ = now;
    return true;
}

void causal_sampler::publish(int node)
{
    auto& at = nodes_[static_cast<std::size_t>(node)];
    causal_board::progress made;
    if (!at.is_primary && (at.has_failed || (is_cluster_wide_ && !at.is_valid)))
        made.lag = causal_board::unknown_lag;
    if (at.position.timeline != 0) {
        made = {.replayed = history_.ticket_at(at.position),
                .sampled = at.answered.covers,
                .lsn = at.position.timeline == history_.timeline() ? at.position.lsn : 0};
        made.lag = history_.lag_of(made.replayed, at.answered.time);
        if (std::exchange(at.ticket, made.replayed) < made.replayed)
            at.hurried_interval = hurried_poll;
        // A read may have been routed by the position of the previous server, so another one counts
        // only once it has as much.
        if (at.position.server != at.server && made.replayed >= at.promised) {
            at.server = at.position.server;
            board_.publish_server(node, at.server);
        }
        if (at.position.server != at.server) made = {.lag = made.lag};
        at.promised = std::max(at.promised, made.replayed);
    }
    made.previous_lag = at.previous_lag;
    if (made == board_.progress_of(node)) return;
    board_.publish(node, made);
    has_news_ = true;
}

void causal_sampler::publish_primary()
{
    const auto answers = [](const record& node) {
        return node.is_primary && node.is_valid && !node.has_failed;
    };
    // `first_ticket` never goes back, because a reader may combine it with an older snapshot.
    causal_board::primary_sample newest{.first_ticket = snapshot_ticket_};
    if (is_cluster_wide_) {
        newest.ticket = history_.newest_ticket();
        newest.snapshot = snapshot_;
        newest.is_available = std::ranges::any_of(nodes_, answers);
    }
    if (newest == board_.primary()) return;
    board_.publish(newest);
    has_news_ = true;
}

void causal_sampler::publish_all()
{
    for (std::size_t id = 0; id < nodes_.size(); ++id) publish(static_cast<int>(id));
    publish_primary();
}

void causal_sampler::forget_position(int node)
{
    nodes_[static_cast<std::size_t>(node)].position = {};
    publish(node);
}

void causal_sampler::forget_history()
{
    history_.clear();
    snapshot_ = 0;
    publish_all();
}

}  // namespace pgtorii::ha
