#include "ha/monitor/monitor_io.hpp"

#include "core/base/always_assert.hpp"
#include "core/runtime/control/subprocess.hpp"
#include "core/runtime/log/log.hpp"
#include "ha/client/address_source_io.hpp"
#include "ha/monitor/delay_command.hpp"
#include "ha/monitor/down_request.hpp"
#include "ha/monitor/standing_connection_io.hpp"
#include "ha/view/cluster_config.hpp"
#include "ha/view/error.hpp"

#include <boost/asio/post.hpp>
#include <fmt/format.h>

#include <deque>
#include <optional>
#include <string>
#include <utility>

namespace pgtorii::ha {
namespace {

constexpr std::size_t delay_output_bytes_max = 4096;
/// A query that a server can't answer is an error in its log: it is repeated only this often.
constexpr std::chrono::minutes unsupported_pause{1};

constexpr const char* locked_databases_query =
    "SELECT d.datname FROM pg_catalog.pg_lock_status() l JOIN pg_catalog.pg_database d"
    " ON l.objid OPERATOR(pg_catalog.=) d.oid WHERE l.classid OPERATOR(pg_catalog.=) 1262"
    " AND l.mode OPERATOR(pg_catalog.=) ANY ('{ShareLock,AccessExclusiveLock}')"
    " AND l.locktype OPERATOR(pg_catalog.=) 'object'";

/// The caller of monitor::ask(). The timer is canceled when the query has ended.
struct waiting_query {
    runtime::timer wake;
    std::string sql;
    std::optional<std::string> answer{};
};

/// The caller of monitor::borrow_connection(). The timer is canceled when the check has ended.
struct waiting_borrower {
    runtime::timer wake;
    connection_loan loan{};
};

void discard(probe_outcome& unused)
{
    if (const auto connection = std::exchange(unused, {}).connection) disconnect(*connection);
}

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

/// Returns false if a reload has changed any of the node's parameters.
bool is_current(const node_config& server, const cluster_config& config)
{
    return is_backend(server, config) &&
           config.nodes[static_cast<std::size_t>(server.id)] == server;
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
    watcher(runtime::executor home, const node_config& node, look_for purpose,
            std::function<void()> on_lost = {})
        : what(purpose),
          config(node),
          wake(home),
          standing(std::move(on_lost))
    {
    }

    const look_for what;
    node_config config;  // a copy: a look must not see it change
    check_schedule schedule;
    runtime::timer wake;
    standing_connection standing;  // only looks at the role have one
    probe_outcome offered;         // the health check that the next look relies on
    std::deque<std::weak_ptr<waiting_query>> queries;
    clock::time_point takes_queries_at{};  // in the future after one has ended the connection
    clock::time_point reusable_until{};
    // PostgreSQL waits 5 s for the other connections to a database.
    static constexpr std::chrono::seconds lock_check_period{2};
    clock::time_point locks_checked_at =
        clock::now();             // in the future while the server refuses that
    bool is_waiting = false;      // for its next probe
    bool lacks_database = false;  // at the last probe
    bool session_failed = false;  // since the last probe began
    bool session_saw_shutdown = false;
    unsigned unsupported = 0;  // see observation
    clock::time_point unsupported_until{};
};

/// Made once for each node id, and kept until the end.
struct monitor::node_watch {
    node_watch(runtime::executor home, const node_config& node, std::function<void()> on_lost)
        : look(home, node, look_for::role, std::move(on_lost)),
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
    std::weak_ptr<waiting_borrower> borrower;
    clock::time_point lent_at{};  // when the health check's connection was lent, until it is back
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
        at->look.standing.close();
        discard(at->look.offered);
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
    for (auto& at : watches_) {
        discard(at->look.offered);
        if (const auto borrower = std::exchange(at->borrower, {}).lock()) borrower->wake.cancel();
    }
    for (const auto& node : state_.config().nodes) {
        const auto id = static_cast<std::size_t>(node.id);
        if (id >= watches_.size() || is_backend(node, config)) continue;
        auto& look = watches_[id]->look;
        look.standing.close();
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
    watches_[id]->look.schedule.request(from, clock::now());
    watches_[id]->look.wake.cancel();
}

runtime::awaitable<std::optional<std::string>> monitor::ask(int node, std::string sql)
{
    constexpr std::chrono::seconds wait_limit{1};
    const auto id = static_cast<std::size_t>(node);
    if (id >= watches_.size() || state_.decided().plan.is_active() ||
        clock::now() < watches_[id]->look.takes_queries_at)
        co_return std::nullopt;
    const auto query =
        std::make_shared<waiting_query>(runtime::timer{home_, wait_limit}, std::move(sql));
    auto& look = watches_[id]->look;
    std::erase_if(look.queries, [](const auto& each) { return each.expired(); });
    look.queries.emplace_back(query);
    look.wake.cancel();
    static_cast<void>(co_await query->wake.async_wait(runtime::tuple_token));
    co_return query->answer;
}

runtime::awaitable<connection_loan> monitor::borrow_connection(int node, check_login login)
{
    const auto id = static_cast<std::size_t>(node);
    const auto pause = state_.pause_until_next_check(node);
    if (id >= watches_.size() || !pause || state_.skips_check(node) ||
        state_.config().nodes[id].health_login != login)
        co_return connection_loan{};
    auto& at = *watches_[id];
    const auto until = at.check.schedule.due(pause) + login_sharing::patience;
    if (until <= clock::now()) co_return connection_loan{};
    const auto borrower = std::make_shared<waiting_borrower>(runtime::timer{home_, until});
    at.borrower = borrower;
    static_cast<void>(co_await borrower->wake.async_wait(runtime::tuple_token));
    co_return std::move(borrower->loan);
}

void monitor::add_watchers()
{
    const auto& nodes = state_.config().nodes;
    while (watches_.size() < nodes.size()) {
        const auto& node = nodes[watches_.size()];
        watches_.push_back(
            std::make_unique<node_watch>(home_, node, [this, id = node.id] { on_lost(id); }));
        auto& made = *watches_.back();
        tasks_.spawn([this, at = &made.look] { return watch(at); });
        tasks_.spawn([this, at = &made.check] { return watch(at); });
        tasks_.spawn([this, at = &made.disk] { return watch(at); });
    }
}

runtime::awaitable<void> monitor::watch(watcher* at)
{
    for (;;) {
        at->is_waiting = true;
        co_await until_due(*at);
        at->is_waiting = false;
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

/// A probe logs in, as a new client would, unless a health check has just done so. In a switchover,
/// where probes follow each other closely and clients wait for them, a recent login is used again.
runtime::awaitable<probe_outcome> monitor::run_probe(watcher& at)
{
    constexpr std::chrono::milliseconds reuse_time{500};
    const auto now = clock::now();
    probe_outcome outcome;
    if (auto check = std::exchange(at.offered, {}); check.connection)
        outcome =
            co_await at.standing.probe_after(std::move(check), at.config, tls_, at.unsupported);
    else if (at.standing.is_open() && now < at.reusable_until)
        outcome = co_await at.standing.repeat_probe(at.unsupported, now + reuse_time);
    outcome.seen.node = at.config.id;
    if (outcome.connection || tasks_.is_stopped()) co_return outcome;
    at.standing.prepare_for_login(at.config, tls_);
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
        at.standing.keep(outcome);
        auto& probed_at = seen.verdict == verdict::absent ? absent_at_ : present_at_;
        publish(state_.on(std::move(seen), present()));
        probed_at.at(static_cast<std::size_t>(at.config.id)) = begun;
        return;
    }
    if (at.what == look_for::space) {
        state_.on_disk_test(seen);
        return discard(outcome);
    }
    const bool is_test = !down_requests_.empty() && seen.verdict == verdict::answered;
    if (is_test && is_marked_down(read_work_file(down_requests_), seen.node)) {
        seen.verdict = verdict::absent;
        seen.failure = errc::called_down;
    }
    publish(state_.on_check(seen, begun, present()));
    checks_.put(seen.node, state_.statistics(seen.node));
    if (seen.verdict != verdict::answered || !is_current(at.config, state_.config()))
        discard(outcome);
    pass_on(at.config, std::move(outcome));
}

/// Gives the connection of a health check to its borrower first, and then to the look at the role.
void monitor::pass_on(const node_config& checked, probe_outcome check)
{
    auto& at = *watches_[static_cast<std::size_t>(checked.id)];
    const auto borrower = std::exchange(at.borrower, {}).lock();
    if (borrower) borrower->wake.cancel();
    if (!check.connection) return;
    if (!borrower) return offer_login(checked, std::move(check));
    at.lent_at = clock::now();
    borrower->loan.connection = check.connection;
    borrower->loan.give_back = [weak = std::weak_ptr(self_), checked, check = std::move(check),
                                until = at.lent_at + login_sharing::patience]() mutable {
        const auto self = weak.lock();
        if (!self || (*self)->tasks_.is_stopped() || clock::now() > until) return discard(check);
        (*self)->offer_login(checked, std::move(check));
    };
}

void monitor::offer_login(const node_config& checked, probe_outcome check)
{
    auto& at = *watches_[static_cast<std::size_t>(checked.id)];
    auto& look = at.look;
    at.lent_at = {};
    look.wake.cancel();
    const auto sharing = is_current(checked, state_.config()) ? sharing_of(look) : std::nullopt;
    // A look with the standing connection may be running.
    if (!sharing || !look.is_waiting ||
        !sharing->uses_login(look.schedule.due(pause_of(look)), clock::now()))
        return discard(check);
    discard(look.offered);
    look.offered = std::move(check);
}

/// Returns nullopt if the next look at the role must log in by itself, and on time.
std::optional<login_sharing> monitor::sharing_of(const watcher& look) const
{
    const auto& node = look.config;
    if (node.health_period.count() == 0 || state_.skips_check(node.id) ||
        state_.decided().plan.is_active() || !look.schedule.is_routine() ||
        pause_of(look) != node.look_period || !look.standing.can_follow_check(node, tls_))
        return std::nullopt;
    if (look.schedule.has_planned_probe())
        return login_sharing{node.health_period, check_schedule::planned_pause_min};
    return login_sharing{node.health_period, node.look_period};
}

clock::time_point monitor::due_time(watcher& at)
{
    const auto& nodes = state_.config().nodes;
    const auto id = static_cast<std::size_t>(at.config.id);
    if (id >= nodes.size() || !nodes[id].is_configured) return clock::time_point::max();
    at.config = nodes[id];
    const auto pause = pause_of(at);
    if (at.what != look_for::role) return pause ? at.schedule.due(pause) : clock::time_point::max();
    const auto due = at.schedule.due(pause);
    const auto sharing = sharing_of(at);
    if (!sharing) {
        discard(at.offered);
        return due;
    }
    const auto now = clock::now();
    if (at.offered.connection) return now;
    const auto& node = *watches_[id];
    const bool is_lent = now < node.lent_at + login_sharing::patience;
    return sharing->own_login_at(due, is_lent ? node.lent_at
                                              : node.check.schedule.due(pause_of(node.check)));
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
        const auto due = due_time(at);
        const auto now = clock::now();
        const bool is_switchover = state_.decided().plan.is_switchover;
        if (due > now && !is_switchover && at.standing.needs_login_state(at.config)) {
            if (const auto failure = co_await at.standing.read_login_state())
                on_query_failure(at, failure);
            continue;
        }
        if (due > now && !at.queries.empty()) {
            co_await run_query(at);
            continue;
        }
        auto wake_at = due;
        if (at.standing.is_open() && at.config.id == view()->primary && !is_switchover &&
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

void monitor::on_lost(int node)
{
    publish(state_.on_disconnected(node, present()));
    on_kick(node, trouble::unspecified);
}

/// Runs the oldest query of ask().
runtime::awaitable<void> monitor::run_query(watcher& at)
{
    const auto query = at.queries.front().lock();
    at.queries.pop_front();
    if (!query) co_return;
    if (at.standing.is_open()) {
        auto values = co_await at.standing.ask(query->sql);
        if (values) {
            query->answer = values->empty() ? std::string{} : std::move(values->back());
        } else {
            if (!at.standing.is_open())
                at.takes_queries_at = clock::now() + std::chrono::minutes{1};
            on_query_failure(at, values.error());
        }
    }
    query->wake.cancel();
}

/// Replaces the standing connection if a query has ended it. Slowness is no sign of a failure.
void monitor::on_query_failure(watcher& at, error_code failure)
{
    if (at.standing.is_open() || tasks_.is_stopped() || !is_backend(at.config, state_.config()))
        return;
    if (failure == errc::check_late)
        at.schedule.want(clock::now() + watcher::lock_check_period);
    else
        on_lost(at.config.id);
}

runtime::awaitable<void> monitor::leave_locked_databases(watcher& at)
{
    const auto locked = co_await at.standing.ask(locked_databases_query);
    at.locks_checked_at = clock::now();
    if (!locked) {
        // Do not fill the server's log with a query that it rejects.
        if (at.standing.is_open()) at.locks_checked_at += unsupported_pause;
        co_return on_query_failure(at, locked.error());
    }
    for (const auto& database : *locked) leave_(at.config.id, database);
    if (!std::ranges::contains(*locked, at.config.login.database)) co_return;
    at.standing.close();
    // The next login waits for the command, so it is back as early as those of the other
    // components.
    at.schedule.want(clock::now());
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
