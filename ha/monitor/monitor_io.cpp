#include "ha/monitor/monitor_io.hpp"

#include "core/base/always_assert.hpp"
#include "core/runtime/control/subprocess.hpp"
#include "core/runtime/log/log.hpp"
#include "ha/client/address_source_io.hpp"
#include "ha/monitor/check_schedule.hpp"
#include "ha/monitor/delay_command.hpp"
#include "ha/monitor/down_request.hpp"
#include "ha/view/cluster_config.hpp"
#include "ha/view/error.hpp"

#include <boost/asio/error.hpp>
#include <boost/asio/post.hpp>
#include <fmt/format.h>

#include <optional>
#include <string>
#include <utility>

namespace pgtorii::ha {
namespace {

constexpr std::size_t delay_output_bytes_max = 4096;
/// A query that a server can't answer is an error in its log: it is repeated only this often.
constexpr std::chrono::minutes unsupported_pause{1};

moment present()
{
    return {clock::now(), std::chrono::system_clock::now()};
}

bool is_backend(const node_config& server, const cluster_config& config)
{
    const auto id = static_cast<std::size_t>(server.id);
    return id < config.nodes.size() && config.nodes[id].port == server.port &&
           config.nodes[id].hostname == server.hostname;
}

const char* text_of(trouble why)
{
    switch (why) {
    case trouble::connect_failed: return "a session could not connect";
    case trouble::link_lost: return "a connection was lost";
    case trouble::read_only: return "the primary refused to write";
    case trouble::shutdown: return "the server reported a shutdown to a session";
    case trouble::disk_full: return "the server reported a full disk to a session";
    case trouble::unspecified: break;
    }
    return "a session reported an error";
}

}  // namespace

/// What belongs to one kind of looks at one server.
struct monitor::watcher {
    watcher(runtime::executor home, const node_config& node, look_for purpose)
        : what(purpose),
          config(node),
          wake(home)
    {
    }

    const look_for what;
    node_config config;  // a copy: a look must not see it change
    check_schedule schedule;
    runtime::timer wake;
    std::shared_ptr<runtime::control_connection> kept;
    std::shared_ptr<probe> kept_talk;
    clock::time_point reusable_until{};
    // PostgreSQL waits 5 s for the other connections to a database.
    static constexpr std::chrono::seconds lock_check_period{2};
    clock::time_point locks_checked_at =
        clock::now();             // in the future while the server refuses that
    bool lacks_database = false;  // at the last probe
    bool session_failed = false;  // since the last probe began
    bool session_saw_shutdown = false;
    unsigned unsupported = 0;  // see observation
    clock::time_point unsupported_until{};
};

/// Made once for each node id, and kept until the end.
struct monitor::node_watch {
    node_watch(runtime::executor home, const node_config& node)
        : look(home, node, look_for::role),
          check(home, node, look_for::life),
          disk(home, node, look_for::space)
    {
    }

    /// What one look has learned of the name serves the other.
    std::shared_ptr<address_source> addresses_of(const node_config& node, runtime::executor home)
    {
        if (!addresses || !addresses->is_of(node.hostname, node.port))
            addresses = address_source::shared(home, node.hostname, node.port);
        return addresses;
    }

    watcher look;
    watcher check;
    watcher disk;
    std::shared_ptr<address_source> addresses;
};

monitor::monitor(boost::asio::io_context& control, const settings_ptr& settings,
                 shared_check_statistics& checks, cluster_record stored, publisher publish)
    : home_(control.get_executor()),
      down_requests_(settings->health_check_test ? work_file(*settings, "backend_down_request")
                                                 : std::string{}),
      state_(cluster_config_of(*settings), present(),
             load_status_file(work_file(*settings, status_file::name)), std::move(stored)),
      checks_(checks),
      publish_(std::move(publish)),
      delay_wake_(home_),
      self_(std::make_shared<monitor*>(this)),
      status_(home_, work_file(*settings, status_file::name)),
      tasks_(home_)
{
    always_assert(state_.config().nodes.size() <= node_count_max);
}

monitor::~monitor() = default;

void monitor::start()
{
    write_log();
    add_watchers();
    tasks_.spawn([this] { return measure_delays(); });
    status_.start();
    status_.keep(status_file_text(*view()));
}

void monitor::stop()
{
    tasks_.stop();
    for (auto& at : watches_) {
        if (const auto kept = std::exchange(at->look.kept, nullptr)) disconnect(*kept);
    }
}

runtime::awaitable<void> monitor::join()
{
    co_await tasks_.join();
    co_await status_.finish();
}

void monitor::reconfigure(cluster_config config)
{
    always_assert(config.nodes.size() <= node_count_max);
    for (const auto& node : state_.config().nodes) {
        const auto id = static_cast<std::size_t>(node.id);
        if (id >= watches_.size() || is_backend(node, config)) continue;
        auto& look = watches_[id]->look;
        if (const auto kept = std::exchange(look.kept, nullptr)) disconnect(*kept);
        look.unsupported = 0;
        look.schedule = {};
        checks_.put(node.id, {});
    }
    publish(state_.on_configuration(std::move(config), present()));
    add_watchers();
    wake_all();
    delay_wake_.cancel();
    news_();
}

void monitor::apply(cluster_record decided)
{
    // Another node of the watchdog may have decided on newer evidence than ours.
    const auto& before = state_.decided();
    const bool is_new_plan = decided.primary != before.primary ||
                             decided.is_fenced != before.is_fenced ||
                             decided.plan.is_active() != before.plan.is_active();
    for (const auto& node : state_.config().nodes) {
        const bool has_changed = decided.node(node.id).state != before.node(node.id).state ||
                                 decided.node(node.id).history != before.node(node.id).history;
        if (before.primary >= 0 && (has_changed || (is_new_plan && node.id == decided.primary)))
            probe_from(node.id, clock::now());
    }
    publish(state_.on_record(std::move(decided), present()));
    wake_all();
}

void monitor::take_report(std::optional<manager_report> report)
{
    publish(state_.on_manager(std::move(report), present()));
    news_();
}

void monitor::take_lags(const lag_reports& lags)
{
    publish(state_.on_lags(lags, present()));
}

void monitor::restrict(int node, local_restriction how)
{
    publish(state_.restrict(node, how, present()));
}

void monitor::probe_from(int node, clock::time_point from)
{
    const auto id = static_cast<std::size_t>(node);
    if (id >= watches_.size()) return;
    watches_[id]->look.schedule.want(from);
    watches_[id]->look.wake.cancel();
}

void monitor::add_watchers()
{
    const auto& nodes = state_.config().nodes;
    while (watches_.size() < nodes.size()) {
        watches_.push_back(std::make_unique<node_watch>(home_, nodes[watches_.size()]));
        auto& made = *watches_.back();
        tasks_.spawn([this, at = &made.look] { return watch(at); });
        tasks_.spawn([this, at = &made.check] { return watch(at); });
        tasks_.spawn([this, at = &made.disk] { return watch(at); });
    }
}

runtime::awaitable<void> monitor::watch(watcher* at)
{
    for (;;) {
        co_await until_due(*at);
        const auto begun = clock::now();
        at->schedule.begin(begun);
        const bool was_reported = std::exchange(at->session_failed, false);
        const bool saw_shutdown = std::exchange(at->session_saw_shutdown, false);
        if (begun >= at->unsupported_until) at->unsupported = 0;
        const int node = at->config.id;
        if (at->what == look_for::life && state_.skips_check(node)) {
            state_.on_check_skipped(node, present());
            checks_.put(node, state_.statistics(node));
        } else {
            auto outcome = co_await run_probe(*at);
            if (tasks_.is_stopped()) co_return;  // what ended the look was ours
            outcome.seen.was_reported = was_reported;
            outcome.seen.saw_shutdown = saw_shutdown;
            outcome.seen.may_be_early = true;
            outcome.seen.begun = begun;
            at->unsupported |= outcome.seen.unsupported;
            if (outcome.seen.unsupported != 0) at->unsupported_until = begun + unsupported_pause;
            take(*at, std::move(outcome), begun);
        }
        at->schedule.end(clock::now());
        wake_all();
        news_();
    }
}

/// A probe logs in, as a new client would. In a switchover, where probes follow each other closely
/// and clients wait for them, a recent login is used again.
runtime::awaitable<probe_outcome> monitor::run_probe(watcher& at)
{
    constexpr std::chrono::milliseconds reuse_time{500};
    const auto now = clock::now();
    const auto kept = std::exchange(at.kept, nullptr);
    if (kept && now < at.reusable_until) {
        auto outcome = co_await probe_again({.seen = {}, .connection = kept, .talk = at.kept_talk},
                                            now + reuse_time);
        outcome.seen.node = at.config.id;
        if (outcome.connection || tasks_.is_stopped()) co_return outcome;
    }
    if (kept) disconnect(*kept);
    at.reusable_until = state_.decided().plan.is_switchover ? now + reuse_time : now;
    const auto addresses =
        watches_[static_cast<std::size_t>(at.config.id)]->addresses_of(at.config, home_);
    const bool writes = at.what == look_for::life && state_.checks_writes(at.config.id);
    const auto what = writes ? look_for::write : at.what;
    co_return co_await look_at(home_, at.config, what, *addresses, tls_, at.unsupported);
}

void monitor::take(watcher& at, probe_outcome outcome, clock::time_point begun)
{
    auto& seen = outcome.seen;
    // A reload may have removed the node meanwhile, and another one may have reused its id.
    if (!is_backend(at.config, state_.config())) {
        if (outcome.connection) disconnect(*outcome.connection);
        return;
    }
    if (at.what == look_for::role) {
        at.lacks_database = seen.verdict == verdict::refused && seen.sqlstate == "3D000";
        at.kept = std::move(outcome.connection);
        at.kept_talk = std::move(outcome.talk);
        if (at.kept) keep_open(at);
        auto& probed_at = seen.verdict == verdict::absent ? absent_at_ : present_at_;
        publish(state_.on(std::move(seen), present()));
        probed_at.at(static_cast<std::size_t>(at.config.id)) = begun;
        return;
    }
    if (outcome.connection) disconnect(*outcome.connection);
    if (at.what == look_for::space) return state_.on_disk_test(seen);
    const bool is_test = !down_requests_.empty() && seen.verdict == verdict::answered;
    if (is_test && is_marked_down(read_work_file(down_requests_), seen.node)) {
        seen.verdict = verdict::absent;
        seen.failure = errc::called_down;
    }
    publish(state_.on_check(seen, begun, present()));
    checks_.put(seen.node, state_.statistics(seen.node));
}

std::optional<clock::duration> monitor::pause_of(const watcher& at) const
{
    if (at.what == look_for::space) return state_.pause_until_disk_test(at.config.id);
    return at.what == look_for::role ? state_.pause_until_next_look(at.config.id)
                                     : state_.pause_until_next_check(at.config.id);
}

runtime::awaitable<void> monitor::until_due(watcher& at)
{
    for (;;) {
        const auto& nodes = state_.config().nodes;
        const auto id = static_cast<std::size_t>(at.config.id);
        auto due = clock::time_point::max();
        if (id < nodes.size() && nodes[id].is_configured) {
            at.config = nodes[id];
            const auto pause = pause_of(at);
            const bool is_off = at.what != look_for::role && !pause;
            if (!is_off) due = at.schedule.due(pause);
        }
        const auto now = clock::now();
        auto wake_at = due;
        if (at.kept && at.config.id == view()->primary && !state_.decided().plan.is_switchover &&
            (due > now || at.schedule.is_routine())) {
            // A probe gives up this connection, and its login would wait for the lock.
            const clock::duration pause =
                due > now ? watcher::lock_check_period : check_schedule::report_interval;
            if (at.locks_checked_at + pause <= now) {
                co_await leave_locked_databases(at);
                continue;
            }
            wake_at = std::min(due, at.locks_checked_at + pause);
        } else if (at.lacks_database) {
            // If the database is back, nobody sees its locks until the next probe.
            if (at.locks_checked_at + watcher::lock_check_period <= now) {
                at.locks_checked_at = now;
                leave_(at.config.id, at.config.login.database);
            }
            wake_at = std::min(due, at.locks_checked_at + watcher::lock_check_period);
        }
        if (due <= now) co_return;
        at.wake.expires_at(wake_at);
        const auto woken = co_await at.wake.async_wait(runtime::tuple_token);
        static_cast<void>(woken);
    }
}

/// Runs the command every period while one is configured; a reload begins a period anew.
runtime::awaitable<void> monitor::measure_delays()
{
    for (;;) {
        const auto& config = state_.config().delay;
        const bool is_asked = config.is_measured && !config.command.empty();
        if (is_asked && state_.view()->primary >= 0) co_await ask_for_delays();
        if (tasks_.is_stopped()) co_return;
        const auto& present_config = state_.config().delay;
        if (!present_config.is_measured || present_config.command.empty())
            delay_wake_.expires_at(clock::time_point::max());
        else
            delay_wake_.expires_after(present_config.period);
        const auto woken = co_await delay_wake_.async_wait(runtime::tuple_token);
        static_cast<void>(woken);
    }
}

/// Without a usable answer the delays stay as they are; the log hears of the first one in a row.
runtime::awaitable<void> monitor::ask_for_delays()
{
    const auto& config = state_.config().delay;
    std::vector<int> nodes;
    runtime::shell_command command;
    command.text = delay_command_line(config.command, *state_.view(), nodes);
    command.time_limit = config.command_timeout;
    command.output_bytes_max = delay_output_bytes_max;
    if (nodes.empty()) co_return;
    const auto outcome = co_await runtime::run_shell(home_, command);
    if (tasks_.is_stopped()) co_return;
    std::string cause;
    if (!outcome.succeeded()) {
        cause = outcome.text_of_failure();
    } else if (const auto delays = read_delays(outcome.output, nodes.size())) {
        publish(state_.on_delays(nodes, *delays, present()));
    } else {
        cause = delays.error().message();
    }
    const bool had_failed = std::exchange(delay_command_failed_, !cause.empty());
    if (cause.empty() || had_failed) co_return;
    runtime::log::write(
        config::message_level::warning, {},
        {.message = "could not get replication lag from replication_delay_source_cmd",
         .detail = cause,
         .hint = "The last measured values stay in effect."});
}

void monitor::wake_all()
{
    for (auto& at : watches_) {
        at->look.wake.cancel();
        at->check.wake.cancel();
        at->disk.wake.cancel();
    }
}

void monitor::keep_open(watcher& at)
{
    const auto on_news = [weak_self = std::weak_ptr(self_), node = at.config.id,
                          weak_kept = std::weak_ptr(at.kept)](error_code failure) {
        const auto self = weak_self.lock();
        const auto kept = weak_kept.lock();
        if (failure == boost::asio::error::operation_aborted || !self || !kept) return;
        auto& present_one = (*self)->watches_[static_cast<std::size_t>(node)]->look.kept;
        if (present_one != kept) return;  // the next probe or query has begun
        disconnect(*std::exchange(present_one, nullptr));
        (*self)->on_lost(node);
    };
    at.kept->stream.async_wait(runtime::control_connection::socket::wait_read, on_news);
}

void monitor::on_lost(int node)
{
    publish(state_.on_disconnected(node, present()));
    on_kick(node, trouble::unspecified);
}

runtime::awaitable<void> monitor::leave_locked_databases(watcher& at)
{
    // The next probe waits meanwhile.
    constexpr std::chrono::milliseconds answer_limit{500};
    const auto kept = std::exchange(at.kept, nullptr);
    const auto talk = at.kept_talk;
    const int node = at.config.id;
    const auto failure = co_await find_locked_databases(*kept, *talk, clock::now() + answer_limit);
    const bool is_refused = !failure && !talk->refusal().empty();  // do not fill the server's log
    at.locks_checked_at = clock::now();
    if (is_refused) at.locks_checked_at += unsupported_pause;
    if (tasks_.is_stopped() || !is_backend(at.config, state_.config())) co_return disconnect(*kept);
    const auto& locked = talk->locked_databases();
    for (const auto& database : locked) leave_(node, database);
    if (!failure && std::ranges::count(locked, at.config.login.database) == 0) {
        at.kept = kept;
        co_return keep_open(at);
    }
    disconnect(*kept);
    // The next login waits for the command, so it is back as early as those of the other
    // components.
    if (!failure)
        at.schedule.want(clock::now());
    else if (failure == errc::check_late)
        at.schedule.want(clock::now() + watcher::lock_check_period);
    else
        on_lost(node);
}

void monitor::kick(int node, trouble why)
{
    if (node < 0 || static_cast<std::size_t>(node) >= node_count_max) return;
    const auto bit = 1U << static_cast<unsigned>(why);
    if ((posted_kicks_[static_cast<std::size_t>(node)].fetch_or(bit) & bit) != 0) return;
    boost::asio::post(home_, [weak = std::weak_ptr(self_), node, why, bit] {
        const auto self = weak.lock();
        if (!self) return;
        (*self)->posted_kicks_[static_cast<std::size_t>(node)] &= ~bit;
        (*self)->on_kick(node, why);
    });
}

std::optional<bool> monitor::was_absent(int node, clock::time_point since) const
{
    const auto id = static_cast<std::size_t>(node);
    if (absent_at_.at(id).load() >= since) return true;
    if (present_at_.at(id).load() >= since) return false;
    return std::nullopt;
}

void monitor::on_kick(int node, trouble why)
{
    const auto id = static_cast<std::size_t>(node);
    if (tasks_.is_stopped() || id >= watches_.size()) return;
    if (runtime::log::enabled(config::message_level::debug1)) {
        const auto text = fmt::format("checking node {} now: {}", node, text_of(why));
        runtime::log::write(config::message_level::debug1, {}, {.message = text});
    }
    auto& at = *watches_[id];
    if (why == trouble::disk_full) {
        state_.on_disk_full(node);
        at.disk.wake.cancel();
        return;
    }
    for (auto* const each : {&at.look, &at.check}) {
        // When a server that is down answers to the look, its check follows.
        if (each == &at.check && state_.skips_check(node)) return;
        each->session_failed |= why != trouble::unspecified && why != trouble::shutdown;
        each->session_saw_shutdown |= why == trouble::shutdown;
        each->schedule.on_report();
        each->wake.cancel();
    }
}

void monitor::session_connected(int node)
{
    boost::asio::post(home_, [weak = std::weak_ptr(self_), node] {
        const auto self = weak.lock();
        if (!self || (*self)->tasks_.is_stopped()) return;
        auto& state = (*self)->state_;
        const auto id = static_cast<std::size_t>(node);
        if (node < 0 || id >= state.config().nodes.size()) return;
        (*self)->publish(state.on_connected(node, present()));
    });
}

void monitor::publish(const cluster_view_ptr& next)
{
    write_log();
    if (!next) return;
    status_.keep(status_file_text(*next));
    publish_(next);
}

void monitor::write_log()
{
    for (const auto& event : state_.take_events()) {
        const auto text = text_of(event);
        runtime::log::write(text.level, {},
                            {.message = text.message, .detail = text.detail, .hint = text.hint});
    }
}

}  // namespace pgtorii::ha
