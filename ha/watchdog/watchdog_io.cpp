#include "ha/watchdog/watchdog_io.hpp"

#include "config/text/secret_file.hpp"
#include "core/runtime/log/log.hpp"
#include "ha/peers/peer_settings.hpp"
#include "ha/view/basic_record.hpp"
#include "ha/view/boot_clock.hpp"
#include "ha/view/state_file_io.hpp"
#include "ha/view/status_file_io.hpp"
#include "ha/watchdog/peer_reports.hpp"
#include "ha/watchdog/serve_alone.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>
#include <random>
#include <utility>

namespace pgtorii::ha {
namespace {

using namespace std::chrono_literals;
using config::message_level;
using runtime::awaitable;
using runtime::tuple_token;

constexpr std::string_view node_id_file = "pgpool_node_id";
constexpr std::size_t node_id_bytes_max = 100;
/// Timers stop while the machine is suspended. This bounds the delay until the consensus learns the
/// time after a resume.
constexpr clock::duration tick_period = 250ms;
/// If a write of the state file takes longer, the node does not vote, and a leader steps down.
constexpr std::chrono::seconds state_write_timeout = 5s;
/// The time allowed for sending the last messages at shutdown.
constexpr clock::duration shutdown_send_delay = 50ms;

void log_watchdog(message_level level, const std::string& message, const std::string& detail,
                  const std::string& hint = {})
{
    runtime::log::write(level, {}, {.message = message, .detail = detail, .hint = hint});
}

/// Loads the state file. An unreadable file is treated as corrupt, not as missing.
persistent_state load_persistent_state(const std::string& path)
{
    auto text = read_work_file(path, agreed_state::total_bytes_max * 2);
    std::error_code failure;
    if (text.empty() && std::filesystem::exists(path, failure)) text = "unusable";
    auto memory = read_persistent_state(text);
    if (memory.memory == file_condition::lost) {
        log_watchdog(message_level::warning, fmt::format("ignoring state file \"{}\"", path),
                     "The file is corrupt, was written by a later version, or could not be read.",
                     "This node votes again after it has reached all other watchdog nodes.");
    }
    return memory;
}

consensus_config with_seed(consensus_config built)
{
    std::random_device entropy;
    built.seed = std::uint64_t{entropy()} << 32U | entropy();
    return built;
}

peer_network_config network_config_of(const watchdog_config& config,
                                      const config::settings& settings)
{
    peer_network_config built{.self = config.consensus.self,
                              .members = {},
                              .key = config::secret{settings.wd_authkey},
                              .settings =
                                  shared_settings_of(settings, config.consensus.times.election)};
    for (const auto& each : config.nodes) {
        built.members.push_back({.id = each.id,
                                 .hosts = each.addresses,
                                 .port = static_cast<std::uint16_t>(each.wd_port)});
    }
    return built;
}

}  // namespace

watchdog_config read_watchdog_config(const config::settings& settings,
                                     const std::string& config_file)
{
    const auto path =
        (std::filesystem::absolute(config_file).parent_path() / node_id_file).string();
    const auto file = config::read_secret_file(path, node_id_bytes_max);
    return watchdog_config_of(settings, file.bytes.view(), path);
}

watchdog::watchdog(boost::asio::io_context& control, settings_ptr settings, watchdog_config config,
                   shared_watchdog_report& published, virtual_address::cache_clearer clear_cache)
    : home_(control.get_executor()),
      config_(std::move(config)),
      path_(work_file(*settings, failover_file::name)),
      published_(published),
      delegate_ip_(settings->delegate_ip),
      consensus_(with_seed(config_.consensus), load_persistent_state(path_), boot_now()),
      decisions_(home_, consensus_, [this] { flush_and_wake(); }),
      proposals_(home_, consensus_, [this] { flush_and_wake(); }),
      network_(control, network_config_of(config_, *settings),
               [this](const watchdog_message& message) {
                   consensus_.on_message(message, boot_now());
                   commands_.on_message(message);
                   flush_and_wake();
               }),
      commands_(
          home_, consensus_, config_,
          [this](const watchdog_message& message) { network_.send(message); },
          [this] { flush_and_wake(); }),
      address_(control, *settings, std::move(clear_cache)),
      vote_log_(config_.consensus.times.election / 2),
      rules_{.failover_when_quorum_exists = settings->failover_when_quorum_exists,
             .failover_require_consensus = settings->failover_require_consensus,
             .allow_multiple_failover_requests_from_node =
                 settings->allow_multiple_failover_requests_from_node},
      promotes_(cluster_config_of(*settings).failover.promotes()),
      trusted_(home_, settings,
               [this](std::size_t answer_count, std::size_t count) {
                   on_trusted_servers_checked(answer_count, count);
               }),
      life_check_(home_, settings, config_, network_,
                  [this](const std::string& reason) {
                      life_check_failure_ = reason;
                      update_eligibility();
                  }),
      wake_(home_),
      write_wake_(home_),
      tasks_(home_)
{
    report();
}

void watchdog::serve(callbacks handlers)
{
    callbacks_ = std::move(handlers);
    proposals_.serve(callbacks_.decide);
    commands_.serve(callbacks_.execute);
}

void watchdog::start()
{
    network_.start();
    address_.start();
    trusted_.start();
    life_check_.start();
    tasks_.spawn([this] { return write(); });
    tasks_.spawn([this] { return work(); });
}

void watchdog::reconfigure(const settings_ptr& settings)
{
    promotes_ = cluster_config_of(*settings).failover.promotes();
    trusted_.reconfigure(settings);
    life_check_.reconfigure(settings);
    address_.reconfigure(*settings);
    network_.set_settings(shared_settings_of(*settings, config_.consensus.times.election));
    network_.set_key(config::secret{settings->wd_authkey});
}

void watchdog::use_tls(const runtime::tls_contexts& tls)
{
    network_.use_tls(tls.members);
    life_check_.use_tls(tls.servers);
}

void watchdog::stop()
{
    life_check_.stop();
    trusted_.stop();
    address_.stop();
    network_.stop();
    tasks_.stop();
}

awaitable<void> watchdog::join()
{
    co_await life_check_.join();
    co_await trusted_.join();
    co_await address_.join();
    co_await network_.join();
    co_await tasks_.join();
}

/// Releases the virtual IP. A lease renewal in the meantime must not add it again.
awaitable<void> watchdog::release_vip()
{
    is_vip_released_ = true;
    co_await address_.release(clock::now() + config_.consensus.times.election);
}

/// Releases the virtual IP and the leadership, so that the successor need not wait for a timeout.
awaitable<void> watchdog::hand_over(std::string why)
{
    co_await release_vip();
    consensus_.leave(boot_now(), std::move(why), !is_stopping_);
    flush_and_wake();
    runtime::timer pause{home_};
    // No timeout is needed here: the consensus state machine ends the handover in bounded time.
    while (consensus_.is_handing_over()) {
        pause.expires_after(shutdown_send_delay / 5);
        const auto passed = co_await pause.async_wait(tuple_token);
        static_cast<void>(passed);
    }
}

/// Like hand_over(), for a node that keeps running. It is ineligible while isolated_ has a
/// reason.
awaitable<void> watchdog::step_down(std::string why)
{
    co_await hand_over(std::move(why));
    update_eligibility();
    is_stepping_down_ = false;
    is_vip_released_ = is_stopping_;  // this node may lead again later
}

void watchdog::set_availability(availability state)
{
    consensus_.on_availability(state, boot_now());
    wake_.cancel();
}

bool watchdog::has_successor() const
{
    return consensus_.has_successor(boot_now());
}

awaitable<bool> watchdog::transfer_leadership(std::string why)
{
    const auto term = consensus_.term();
    if (!std::exchange(is_stepping_down_, true)) co_await step_down(std::move(why));
    // Wait until the successor has replicated its first state, which gives it the leader lease.
    // Until then it may need this node's vote.
    const auto limit = clock::now() + config_.consensus.times.election;
    while (!(has_leader() && agreed().id.term > term) && clock::now() < limit) {
        runtime::timer pause{home_, shutdown_send_delay / 5};
        static_cast<void>(co_await pause.async_wait(tuple_token));
    }
    co_return is_following();
}

/// A leader that cannot set the virtual IP lets another node try. It stays eligible, because a
/// leader is needed even if no node can set the address.
void watchdog::watch_address()
{
    const auto now = boot_now();
    const auto address = address_.report();
    // A node whose carrier is back is a good successor again.
    if (std::exchange(lacked_carrier_, address.lacks_carrier) && !address.lacks_carrier)
        consensus_.on_vip_result(false, now);
    if (is_vip_released_ || !can_decide()) return;
    if (address.has_failed_to_set || address.step == address_step::holding)
        consensus_.on_vip_result(address.has_failed_to_set || address.lacks_carrier, now);
    const bool is_busy = newest().is_closed || newest().plan.what != agreed_plan::kind::none;
    if (is_busy || !consensus_.should_step_down_for_vip(now) ||
        std::exchange(is_stepping_down_, true))
        return;
    const auto why =
        fmt::format("it could not set the virtual IP {}: {}", delegate_ip_, address.failure);
    tasks_.spawn([this, why] { return step_down(why); });
}

/// Logs once why the running nodes can't elect a leader, if that outlasts a normal start.
void watchdog::log_missing_quorum()
{
    const auto now = boot_now();
    const auto problem_reason = why_too_few_vote(consensus_, now);
    if (problem_reason.empty()) {
        quorum_problem_since_.reset();
        logged_quorum_problem_.clear();
        return;
    }
    if (!quorum_problem_since_) quorum_problem_since_ = now;
    if (now < *quorum_problem_since_ + 3 * config_.consensus.times.election) return;
    if (std::exchange(logged_quorum_problem_, problem_reason) != problem_reason)
        log_watchdog(message_level::warning, "the watchdog cannot elect a leader", problem_reason);
}

awaitable<void> watchdog::leave()
{
    is_stopping_ = true;
    // A cluster-wide shutdown needs no successor.
    if (commands_.is_cluster_shutdown())
        co_await release_vip();
    else
        co_await hand_over("it is shutting down");
    consensus_.announce_shutdown(boot_now());
    flush();
    runtime::timer pause{home_};
    pause.expires_after(shutdown_send_delay);
    const auto passed = co_await pause.async_wait(tuple_token);
    static_cast<void>(passed);
}

awaitable<void> watchdog::work()
{
    for (;;) {
        report_servers();
        watch_address();
        log_missing_quorum();
        commands_.repeat();
        consensus_.tick(boot_now());
        flush();
        const auto now = boot_now();
        auto length = consensus_.wake_at() - now;
        const auto granted = consensus_.grant_until();
        if (granted > now) length = std::min(length, granted - now);
        wake_.expires_after(std::clamp(length, clock::duration{}, tick_period));
        const auto woken = co_await wake_.async_wait(tuple_token);
        static_cast<void>(woken);
    }
}

/// Passes this node's probe results to the consensus. If only its peers reach the primary, a leader
/// steps down for a while.
void watchdog::report_servers()
{
    const auto observed = callbacks_.get_evidence();
    const auto now = boot_now();
    consensus_.on_reports(reports_of(observed, clock::now()), now);
    if (leading_term() > 0)
        consensus_.set_unreachable(unreachable_standbys(observed, consensus_, rules_, now));
    log_votes(now);
    const bool counts_peer_votes =
        rules_.failover_require_consensus || !rules_.failover_when_quorum_exists;
    if (const auto text = outvoted_.step(observed, consensus_, promotes_ && counts_peer_votes, now))
        log_watchdog(text->level, text->message, text->detail, text->hint);
    if (serve_alone_primary_ >= 0) {
        const auto objection = why_cannot_serve_alone(serve_alone_primary_, newest(), observed);
        if (!objection.empty()) stop_serving_alone(objection);
    }
    switch (isolated_.step(observed, consensus_, now)) {
    case isolated_leader::action::none: break;
    case isolated_leader::action::become_eligible: update_eligibility(); break;
    case isolated_leader::action::step_down:
        if (!std::exchange(is_stepping_down_, true))
            tasks_.spawn([this, why = isolated_.reason()] { return step_down(why); });
        break;
    }
}

/// Processes the output of the consensus and wakes the main loop. Call it after each event outside
/// that loop, because the consensus may have a new wake-up time.
void watchdog::flush_and_wake()
{
    flush();
    wake_.cancel();
}

/// Logs the votes on servers that some nodes cannot reach.
void watchdog::log_votes(clock::time_point now)
{
    std::vector<log_text> texts;
    const auto add = [&texts](const std::vector<log_text>& more) {
        texts.insert(texts.end(), more.begin(), more.end());
    };
    const auto is_down = [this](int node) -> bool {
        return consensus_.unreachable_servers()[static_cast<std::size_t>(node)];
    };
    using reachability = server_report::reachability;
    for (const auto& each : consensus_.reports()) {
        const bool is_unreachable = each.found == reachability::unreachable;
        add(vote_log_.on_own_vote(each.node, is_unreachable, opinion_on(each.node, consensus_, now),
                                  now));
    }
    if (leading_term() > 0) {
        for (const auto& peer : consensus_.peers()) {
            for (const auto& each : peer.reports) {
                const bool is_unreachable = each.found == reachability::unreachable;
                add(vote_log_.on_vote(peer.id, each.node, is_unreachable, is_down(each.node)));
            }
        }
    }
    for (const auto& each : texts) log_watchdog(each.level, each.message, each.detail);
}

/// Processes the pending events, writes and messages of the consensus.
void watchdog::flush()
{
    for (const auto& each : consensus_.take_events()) on_event(each);
    renew_vip_lease();
    track_quorum();
    // Apply the write permission before any message reports that this node's clients have stopped
    // writing.
    if (const auto now = current_permission(); now != permission_) {
        permission_ = now;
        callbacks_.on_permission();
    }
    if (auto text = consensus_.take_write()) {
        pending_write_ = std::move(text);
        write_wake_.cancel();
    }
    for (const auto& each : consensus_.take_messages()) network_.send(each);
    log_state_change();
    report();
}

void watchdog::on_event(const consensus_event& event)
{
    if (event.what == consensus_event::kind::stepped_down) {
        address_.give_up();
        has_led_ = false;
    }
    using kind = consensus_event::kind;
    if ((event.what == kind::leads || event.what == kind::follows) &&
        !std::exchange(has_had_leader_, true)) {
        log_watchdog(message_level::log, "watchdog: lifecheck started", {});
    }
    if (event.what == consensus_event::kind::agreed) callbacks_.on_agreed(consensus_.agreed());
    if (event.what == consensus_event::kind::proposal_received)
        tasks_.spawn([this, event] { return proposals_.answer(event); });
    if (event.what == consensus_event::kind::proposal_ended) proposals_.end(event);
    for (const auto& each : text_of(event, config_))
        log_watchdog(each.level, each.message, each.detail, each.hint);
}

void watchdog::renew_vip_lease()
{
    const auto now = boot_now();
    const auto until = consensus_.lease_until();
    if (until <= now || is_vip_released_) return;
    if (!has_led_ && !accepts_clients(consensus_.own_availability())) return;
    if (!std::exchange(has_led_, true)) {
        log_watchdog(message_level::log,
                     "I am the cluster leader node. Starting escalation process", {});
        if (!delegate_ip_.empty()) callbacks_.on_taking_address();
    }
    // The lease of a single-node watchdog never ends, so limit the lifetime of the address.
    const auto length = std::min(until - now, config_.consensus.times.election);
    address_.on_lease(clock::now() + length);
}

void watchdog::track_quorum()
{
    if (!lacks_voters(consensus_, boot_now()))
        no_quorum_since_.reset();
    else if (!no_quorum_since_)
        no_quorum_since_ = clock::now();
    // End pcp_serve_alone once there is a leader, which assumes that only nodes with its permission
    // write.
    if (serve_alone_primary_ >= 0 && has_leader())
        stop_serving_alone("The watchdog has a leader again.");
}

outcome watchdog::serve_alone()
{
    const auto observed = callbacks_.get_evidence();
    auto objection = why_cannot_serve_alone(observed.primary, newest(), observed);
    if (!no_quorum_since_) objection = "The watchdog has a quorum, or has only just lost it.";
    if (!objection.empty())
        return refusal{.message = "this node cannot serve alone", .detail = objection};
    serve_alone_primary_ = observed.primary;
    log_watchdog(message_level::warning, "this watchdog node serves writes without a quorum",
                 "There is no failover until the watchdog has a leader again.",
                 "Do not start the other watchdog nodes where they cannot reach this one.");
    flush_and_wake();
    return std::nullopt;
}

void watchdog::stop_serving_alone(const std::string& why)
{
    serve_alone_primary_ = -1;
    log_watchdog(message_level::log, "this watchdog node no longer serves alone", why);
}

write_permission watchdog::current_permission() const
{
    using enum write_permission::kind;
    if (serve_alone_primary_ >= 0)
        return {
            .level = open, .primary = serve_alone_primary_, .no_quorum_since = no_quorum_since_};
    const auto now = boot_now();
    const auto& agreed = consensus_.agreed();
    const auto& state = agreed.id.number > 0 ? agreed : consensus_.newest();
    const auto until = consensus_.grant_until();
    const bool is_draining = state.plan.what == agreed_plan::kind::switchover;
    // New transactions wait during a switchover, and when the leader's write permission is about to
    // expire.
    const bool is_ending = is_draining || until <= now + config_.consensus.times.lease() / 4;
    return {.level = until <= now ? closed
                     : is_ending  ? ending
                                  : open,
            .primary = state.memory.primary,
            .unreachable_servers = consensus_.unreachable_servers(),
            .no_quorum_since = no_quorum_since_};
}

cluster_evidence watchdog::with_peer_votes(cluster_evidence observed) const
{
    observed = apply_peer_votes(std::move(observed), consensus_, rules_, boot_now());
    outvoted_.apply(observed, consensus_.unreachable_servers());
    return observed;
}

void watchdog::log_state_change()
{
    const auto state = own_state(consensus_, boot_now());
    const auto before = std::exchange(logged_state_, state);
    if (before == state) return;
    log_watchdog(message_level::log,
                 fmt::format("watchdog node state changed from [{}] to [{}]",
                             name_of(before.value_or(watchdog_state::dead)), name_of(state)),
                 {});
}

void watchdog::report()
{
    const auto now = boot_now();
    auto built = report_of(
        consensus_, config_, [this](int member) { return network_.connection_error(member); }, now);
    for (auto& each : built.members) each.different_settings = network_.different_settings(each.id);
    const auto until = consensus_.lease_until();
    if (until > now)
        built.lease_until = clock::now() + std::min(until - now, config_.consensus.times.election);
    const auto address = address_.report();
    built.delegate_ip = delegate_ip_;
    built.address_step = name_of(address.step);
    built.address_failure = address.failure;
    built.lacks_carrier = address.lacks_carrier;
    built.is_escalated = address.is_escalated;
    if (serve_alone_primary_ >= 0)
        built.why_leaderless += "; this node serves writes alone (pcp_serve_alone)";
    published_.set(std::move(built));
}

/// Handles a check of trusted_servers. This node may lead if at least one host responds, but half
/// of the votes are a quorum only if all do.
void watchdog::on_trusted_servers_checked(std::size_t answer_count, std::size_t count)
{
    consensus_.on_trusted_servers_checked(answer_count == count);
    const bool was_lost = !network_failure_.empty();
    network_failure_ = answer_count == 0 ? "none of the trusted_servers responds" : "";
    if (was_lost == !network_failure_.empty()) return;
    if (was_lost) {
        log_watchdog(message_level::log, "trusted_servers respond again", {});
    } else {
        log_watchdog(message_level::warning, "none of the trusted_servers responds",
                     "This node is not eligible as watchdog leader until one of them responds.");
    }
    update_eligibility();
}

void watchdog::update_eligibility()
{
    const auto& reason = !network_failure_.empty()      ? network_failure_
                         : !disk_failure_.empty()       ? disk_failure_
                         : !life_check_failure_.empty() ? life_check_failure_
                                                        : isolated_.reason();
    consensus_.set_ineligible(reason, boot_now());
    flush_and_wake();
}

awaitable<void> watchdog::write()
{
    for (;;) {
        if (auto text = std::exchange(pending_write_, std::nullopt)) {
            co_await write_now(std::move(*text));
            continue;
        }
        write_wake_.expires_at(clock::time_point::max());
        const auto woken = co_await write_wake_.async_wait(tuple_token);
        static_cast<void>(woken);
    }
}

/// Writes must not overlap, or an older text could replace a newer one.
awaitable<void> watchdog::write_now(std::string text)
{
    using written = std::optional<config::problem>;
    runtime::background_job<written> writing{
        home_, [path = path_, text] { return write_state_file(path, text); }};
    co_await writing.wait(clock::now() + state_write_timeout);
    if (!writing.is_over()) {
        disk_failure_ = "its disk does not respond";
        log_watchdog(message_level::warning,
                     fmt::format("could not write state file \"{}\" within {} s", path_,
                                 state_write_timeout.count()),
                     "This node does not vote until the write completes.");
        update_eligibility();
    }
    while (!writing.is_over()) co_await writing.wait(clock::time_point::max());
    const auto result = writing.take();
    const bool is_written = result && !*result;
    if (!std::exchange(write_has_failed_, !is_written) && !is_written) {
        log_watchdog(
            message_level::warning,
            fmt::format("could not write state file \"{}\": this node does not vote", path_),
            result ? (*result)->message : "Could not create a thread.",
            "Set work_dir to a directory that this process may write to.");
    }
    consensus_.on_written(is_written, boot_now());
    if (!disk_failure_.empty()) {
        disk_failure_.clear();
        update_eligibility();
    }
    flush_and_wake();
}

}  // namespace pgtorii::ha
