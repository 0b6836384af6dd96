#include "ha/failover/failover_io.hpp"

#include "config/secret_file.hpp"
#include "core/runtime/errand.hpp"
#include "core/runtime/log.hpp"
#include "core/runtime/subprocess.hpp"
#include "ha/client/conninfo.hpp"
#include "ha/client/sql_connection_io.hpp"
#include "ha/consensus/consensus_file.hpp"
#include "ha/view/status_file_io.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <utility>

namespace pgtorii::ha {
namespace {

using namespace std::chrono_literals;
using config::message_level;
using runtime::awaitable;
using runtime::tuple_token;

constexpr std::chrono::milliseconds promotion_limit = 65s;  // the server itself gives up after 60
constexpr std::chrono::milliseconds visit_limit = 10s;
constexpr clock::duration save_limit = 2s;
constexpr clock::duration stream_pause = 50ms;
constexpr clock::duration votes_period = 100ms;
/// How often the log is told that a script still runs.
constexpr clock::duration report_period = 60s;
/// A script may be copying a server.
constexpr std::chrono::milliseconds script_limit = 24h * 365;

void log(message_level level, const std::string& message, const std::string& detail = {},
         const std::string& hint = {})
{
    runtime::log::write(level, {}, {.message = message, .detail = detail, .hint = hint});
}

void log_output(const std::string& output)
{
    for (std::size_t at = 0; at < output.size();) {
        const auto end = std::min(output.find('\n', at), output.size());
        log(message_level::log, output.substr(at, end - at));
        at = end + 1;
    }
}

failover_memory load(const std::string& path)
{
    const auto read =
        read_consensus_memory(read_work_file(path, agreed_state::total_bytes_max * 2));
    if (read.memory == recall::lost) {
        log(message_level::warning, fmt::format("\"{}\" is not used", path),
            "It is damaged, or of a later version.",
            "If a failover was under way, look which server is the primary.");
    }
    return read.state.memory;
}

/// Tells the log now and then that a script runs, as long as it lives.
class long_run {
public:
    long_run(runtime::executor home, std::string command)
        : timer_(std::make_shared<runtime::timer>(home))
    {
        arm(timer_, std::move(command), clock::now());
    }
    ~long_run() { timer_->cancel(); }
    long_run(const long_run&) = delete;
    long_run& operator=(const long_run&) = delete;

private:
    static void arm(const std::shared_ptr<runtime::timer>& timer, std::string command,
                    clock::time_point begun)
    {
        timer->expires_after(report_period);
        timer->async_wait([timer, command = std::move(command), begun](error_code cancelled) {
            if (cancelled) return;
            const auto length =
                std::chrono::duration_cast<std::chrono::seconds>(clock::now() - begun);
            log(message_level::log, fmt::format("a script has run for {} s", length.count()),
                command);
            arm(timer, command, begun);
        });
    }

    std::shared_ptr<runtime::timer> timer_;
};

}  // namespace

failover::failover(boost::asio::io_context& control, const config::settings& settings,
                   monitor& servers, failover_board& board, leaver leave, watchdog* members)
    : home_(control.get_executor()),
      path_(work_file(settings, failover_file::name)),
      servers_(servers),
      board_(board),
      leave_(std::move(leave)),
      members_(members),
      adopted_(members ? members->newest().memory : failover_memory{}),
      machine_(members ? adopted_ : load(path_)),
      saved_(machine_.memory()),
      wake_(home_),
      aside_wake_(home_),
      answered_(home_),
      tasks_(home_)
{
}

void failover::start()
{
    servers_.remember_primary(machine_.memory().primary);
    servers_.tell([this] { on_news(); });
    tasks_.spawn([this] { return work(); });
    tasks_.spawn([this] { return work_aside(); });
}

void failover::on_news()
{
    has_news_ = true;
    wake_.cancel();
}

awaitable<void> failover::work()
{
    for (;;) {
        has_news_ = false;
        if (leads()) {
            think();
            // Until it is on disk, nothing of it is done.
            if (is_saved() || co_await save())
                for (auto& each : machine_.take_orders()) give(std::move(each));
            else
                begin_anew();
        }
        if (has_news_) continue;
        wake_.expires_at(next_step());
        const auto woken = co_await wake_.async_wait(tuple_token);
        static_cast<void>(woken);
    }
}

void failover::think()
{
    machine_.configure(servers_.failover());
    machine_.step(present_sight(), clock::now(), std::chrono::system_clock::now());
    if (!machine_.is_at_work()) has_announced_ = has_closed_ = false;
    for (const auto& each : machine_.take_log())
        log(each.level, each.message, each.detail, each.hint);
    for (auto& each : machine_.take_records()) board_.add(std::move(each));
    for (const int node : machine_.wanted_looks()) servers_.look(node);
    if (auto told = machine_.take_answer()) {
        answer_ = std::move(told);
        answered_.cancel();
    }
}

/// Whether this member may act for all.
bool failover::leads()
{
    if (!members_) return true;
    const auto term = members_->leading_term();
    if (std::exchange(term_, term) != term) begin_anew();
    return term != 0 && members_->can_decide();
}

void failover::begin_anew()
{
    adopted_ = members_->newest().memory;
    const bool is_in_the_middle = is_promoting(members_->newest());
    machine_ =
        is_in_the_middle ? failover_machine::successor(adopted_) : failover_machine{adopted_};
    if (is_in_the_middle) put_aside(adopted_.primary);
    saved_ = adopted_;
    ++machine_number_;
    has_announced_ = false;
    has_closed_ = is_in_the_middle;  // the old primary may be alive, and must not get ahead again
    was_usable_.clear();
    aside_.clear();
    if (!is_asked_) return;
    answer_.emplace(refusal{.message = "could not process promote request",
                            .detail = "another node leads the watchdog now"});
    answered_.cancel();
}

/// Until the members agree that it is the primary all the same.
void failover::put_aside(int node)
{
    if (node < 0 || std::exchange(aside_node_, node) == node) return;
    servers_.put_aside(node);
}

/// While it isn't certain which server is the primary, no member's clients write.
bool failover::wants_closed() const
{
    return has_closed_ || (machine_.is_at_work() && machine_.memory().candidate >= 0);
}

bool failover::is_saved() const
{
    if (machine_.memory() != saved_) return false;
    if (!members_) return true;
    const auto& agreed = members_->newest();
    const bool is_announced = agreed.plan.what == agreed_plan::kind::switchover;
    return agreed.is_closed == wants_closed() && (!is_announced || has_announced_);
}

/// The servers as this member sees them; in a watchdog, as the members do together.
cluster_evidence failover::present_sight()
{
    if (!members_) return servers_.sight();
    auto seen = members_->judged(servers_.sight(), was_usable_);
    was_usable_.clear();
    for (const auto& each : seen.servers) was_usable_.push_back(each.is_usable);
    return seen;
}

clock::time_point failover::next_step() const
{
    // What other members see comes without a call.
    return members_ ? std::min(machine_.wake_at(), clock::now() + votes_period)
                    : machine_.wake_at();
}

/// What the leader does to its own servers by orders of its machine.
void failover::adopt(const agreed_state& agreed)
{
    const auto before = std::exchange(adopted_, agreed.memory);
    const auto& now = agreed.memory;
    const auto seen = servers_.sight();
    for (std::size_t id = 0; id < std::min(agreed.servers.size(), seen.servers.size()); ++id) {
        const bool is_detached = agreed.servers[id].is == agreed_server::standing::detached;
        if (is_detached == seen.servers[id].is_detached) continue;
        const int node = static_cast<int>(id);
        static_cast<void>(is_detached ? servers_.detach(node) : servers_.attach(node));
    }
    const bool is_other = now.primary != before.primary;
    if (members_->leading_term() == 0) {
        if (is_promoting(agreed))
            put_aside(now.primary);
        else if (now.epoch != before.epoch && is_other)
            servers_.put_aside(before.primary);
        servers_.remember_primary(now.primary);
        if (is_other) servers_.look(now.primary);
    }
    // None has taken its place.
    if (!agreed.is_closed && std::exchange(aside_node_, -1) == now.primary)
        servers_.restore(now.primary);
    on_news();
}

/// False: the members don't agree, since another one leads.
awaitable<bool> failover::save()
{
    if (members_) {
        const auto agreed = machine_.memory();
        if (!co_await members_->agree(agreed, wants_closed())) co_return false;
        saved_ = agreed;
        co_return true;
    }
    using written = std::optional<config::problem>;
    const auto memory = machine_.memory();
    runtime::errand<written> writing{home_, [path = path_, text = text_of(memory)] {
                                         return config::replace_own_file(path, text);
                                     }};
    const auto until = clock::now() + save_limit;
    while (!writing.is_over() && clock::now() < until) co_await writing.wait(until);
    const auto outcome = writing.take();
    const bool is_written = outcome && !*outcome;
    saved_ = memory;
    if (std::exchange(save_has_failed_, !is_written) || is_written) co_return true;
    log(message_level::warning, fmt::format("\"{}\" could not be written", path_),
        outcome ? (*outcome)->message : "The disk does not answer.",
        "If pgtorii ends in the middle of a failover, look which server is the primary.");
    co_return true;
}

/// Returns who has a transaction there, or why the others still write; empty: nobody.
awaitable<std::string> failover::leave_primary(int node)
{
    constexpr auto deposed = "this node leads the watchdog no more";
    has_announced_ = true;
    if (members_ && !co_await members_->announce_leaving()) co_return deposed;
    auto who = co_await leave_(node, machine_.until_left());
    if (!members_ || !who.empty()) co_return who;
    has_closed_ = true;
    if (!co_await members_->agree(saved_, true)) co_return deposed;
    co_return std::string{};
}

void failover::give(failover_order order)
{
    switch (order.what) {
    case failover_order::kind::replace: servers_.put_aside(order.node); return;
    case failover_order::kind::resume: servers_.restore(order.node); return;
    default: break;
    }
    if (order.is_aside) {
        aside_.push_back(std::move(order));
        aside_wake_.cancel();
        return;
    }
    tasks_.spawn([this, order = std::move(order)] { return carry_out(order); });
}

awaitable<void> failover::work_aside()
{
    for (;;) {
        if (!aside_.empty()) {
            auto next = std::move(aside_.front());
            aside_.pop_front();
            co_await carry_out(std::move(next));
            continue;
        }
        aside_wake_.expires_at(clock::time_point::max());
        const auto woken = co_await aside_wake_.async_wait(tuple_token);
        static_cast<void>(woken);
    }
}

awaitable<void> failover::carry_out(failover_order order)
{
    const auto machine = machine_number_;
    auto how = co_await result_of(order);
    if (tasks_.is_stopped() || machine != machine_number_) co_return;
    if (order.is_aside && order.what == failover_order::kind::follow) {
        log(how.is_done ? message_level::log : message_level::warning,
            how.is_done
                ? fmt::format("node {} follows node {}", order.node, order.leader)
                : fmt::format("node {} could not be led to node {}", order.node, order.leader),
            how.cause);
    }
    machine_.on_result(order.id, std::move(how));
    on_news();
}

awaitable<order_result> failover::result_of(failover_order order)
{
    switch (order.what) {
    case failover_order::kind::command: co_return co_await run_command(order.text);
    case failover_order::kind::promote: co_return co_await promote_server(order.node);
    case failover_order::kind::follow: co_return co_await lead(order.node, order.leader);
    case failover_order::kind::position: co_return co_await position_of(order.node);
    case failover_order::kind::leave: {
        servers_.leave(order.node);
        auto who = co_await leave_primary(order.node);
        co_return order_result{.is_done = who.empty(), .cause = std::move(who)};
    }
    case failover_order::kind::replace:
    case failover_order::kind::resume: break;
    }
    co_return order_result{.is_done = true};
}

/// What a script prints goes to the log; it is never killed, but for the end of this process.
awaitable<order_result> failover::run_command(std::string command)
{
    log(message_level::log, fmt::format("execute command: {}", command));
    const long_run reports{home_, command};
    const auto how =
        co_await runtime::run_shell(home_, {.text = command, .time_limit = script_limit});
    log_output(how.output);
    if (how.succeeded()) co_return order_result{.is_done = true};
    log(message_level::warning, "a script has failed", how.text_of_failure(),
        "What it has written to standard error stands before this.");
    co_return order_result{.is_done = false, .cause = how.text_of_failure()};
}

node_config failover::config_of(int node) const
{
    auto seen = servers_.sight();
    const auto id = static_cast<std::size_t>(node);
    return node >= 0 && id < seen.servers.size() ? seen.servers[id].config : node_config{};
}

awaitable<order_result> failover::promote_server(int node)
{
    log(message_level::log, fmt::format("promoting node {}", node));
    sql_connection there{home_, config_of(node), tls_, promotion_limit};
    const auto said = co_await there.ask("SELECT pg_catalog.pg_promote(true, 60)");
    if (said == "t") co_return order_result{.is_done = true};
    co_return order_result{.is_done = false,
                           .cause =
                               there.cause().empty() ? "pg_promote() has given up" : there.cause()};
}

/// A standby gets another sender without a restart (PostgreSQL 13 and later). Its slot is made
/// there before.
awaitable<order_result> failover::lead(int node, int leader)
{
    const auto to = config_of(leader);
    sql_connection standby{home_, config_of(node), tls_, visit_limit};
    sql_connection sender{home_, to, tls_, visit_limit};
    const auto fail = [](const sql_connection& at) {
        return order_result{.is_done = false, .cause = at.cause()};
    };
    const auto before =
        co_await standby.ask("SELECT pg_catalog.current_setting('primary_conninfo'),"
                             " pg_catalog.current_setting('primary_slot_name')");
    if (!standby.cause().empty()) co_return fail(standby);
    const auto slot = sql_text(standby.row()[1]);
    if (!standby.row()[1].empty()) {
        static_cast<void>(co_await sender.ask(fmt::format(
            "SELECT pg_catalog.pg_create_physical_replication_slot({0}, true) WHERE NOT EXISTS"
            " (SELECT FROM pg_catalog.pg_replication_slots WHERE slot_name"
            " OPERATOR(pg_catalog.=) {0}::pg_catalog.name)",
            slot)));
        if (!sender.cause().empty()) co_return fail(sender);
    }
    const auto after = conninfo_to(before, to.hostname, to.port);
    if (after != before) {
        // It may hold a password, which is no matter of the server's log.
        static_cast<void>(
            co_await standby.ask("SELECT pg_catalog.set_config('log_statement', 'none', false)"));
        static_cast<void>(
            co_await standby.ask("ALTER SYSTEM SET primary_conninfo = " + sql_text(after)));
        if (!standby.cause().empty()) co_return fail(standby);
        static_cast<void>(co_await standby.ask("SELECT pg_catalog.pg_reload_conf()"));
    }
    runtime::timer pause{home_};
    for (const auto until = clock::now() + visit_limit / 2; clock::now() < until;) {
        const auto is_there = co_await standby.ask(
            fmt::format("SELECT 1 FROM pg_catalog.pg_stat_wal_receiver WHERE status"
                        " OPERATOR(pg_catalog.=) 'streaming' AND sender_port"
                        " OPERATOR(pg_catalog.=) {}",
                        to.port));
        if (!standby.cause().empty()) co_return fail(standby);
        if (is_there == "1") co_return order_result{.is_done = true};
        pause.expires_after(stream_pause);
        const auto passed = co_await pause.async_wait(tuple_token);
        static_cast<void>(passed);
    }
    co_return order_result{.is_done = false, .cause = "it does not stream from there"};
}

/// The end of all that was written until now: what is committed by this is flushed, too.
awaitable<order_result> failover::position_of(int node)
{
    sql_connection there{home_, config_of(node), tls_, visit_limit};
    static_cast<void>(co_await there.ask(
        "SELECT pg_catalog.pg_logical_emit_message(true, 'pgtorii', 'switchover')"));
    const auto text = co_await there.ask("SELECT pg_catalog.pg_current_wal_flush_lsn()");
    const auto lsn = lsn_from(text);
    if (!lsn) co_return order_result{.is_done = false, .cause = there.cause()};
    co_return order_result{.is_done = true, .cause = {}, .lsn = *lsn};
}

awaitable<outcome> failover::promote(int node, std::chrono::milliseconds until_left)
{
    if (!leads()) {
        co_return refusal{.message = "could not process promote request",
                          .detail = "this node does not lead the watchdog"};
    }
    machine_.configure(servers_.failover());
    if (auto refused = machine_.request(node, servers_.sight(), until_left)) co_return refused;
    answer_.reset();
    is_asked_ = true;
    on_news();
    while (!answer_) {
        answered_.expires_at(clock::time_point::max());
        const auto woken = co_await answered_.async_wait(tuple_token);
        static_cast<void>(woken);
        if (tasks_.is_stopped()) {
            co_return refusal{.message = "could not process promote request",
                              .detail = "pgpool-II is shutting down"};
        }
    }
    is_asked_ = false;
    co_return std::exchange(answer_, std::nullopt).value();
}

}  // namespace pgtorii::ha
