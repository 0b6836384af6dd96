#pragma once

#include "core/base/clock.hpp"
#include "test/unit/core/session/model_server.hpp"
#include "test/unit/core/session/script_client.hpp"
#include "test/unit/core/session/session_fixture.hpp"

#include <catch2/catch.hpp>

#include <array>
#include <chrono>
#include <list>
#include <set>
#include <string>

namespace pgtorii::core::model {

enum class fault : std::uint8_t {
    none,
    primary_crash,       ///< The standby is promoted a moment later.
    late_primary_crash,  ///< Likewise, after it has run all that it has received.
    standby_crash,
    lost_connections,  ///< Both servers stay up.
    lost_client,
    cancel,
    slow_servers,       ///< They do nothing for two seconds.
    slow_cancel,        ///< The request ends before its cancel request reaches the server process.
    lost_cancel,        ///< The server never confirms it, and acts on it much later.
    blocked_statement,  ///< The next read or write waits until the client cancels it.
    silent_standby,     ///< So does each commit from now on.
    /// Likewise, but the connections are lost, and an administrator cancels later waits.
    lost_during_wait,
    other_client,  ///< A second session runs while the first one's server processes stand still.
    late_other_client,  ///< Likewise, after they have run all that they have received.
    silent_primary,     ///< Like a late crash, but only the health check notices it.
    outage,             ///< Both servers crash.
    count,
};

/// Returns the errors that a fault may cause.
inline std::set<std::string> errors_of(fault what, const script& played, framing form,
                                       const config::settings& settings)
{
    switch (what) {
    case fault::cancel:
        // A deferred BEGIN that is canceled counts as the loss of its connection.
        if (settings.load_balance_driver_transactions) return {"57014", "40001"};
        return {"57014"};
    case fault::slow_cancel:
    case fault::lost_cancel:
    case fault::blocked_statement: return {"57014"};
    case fault::silent_standby: return {"08007"};
    case fault::standby_crash:
        // A read is not retried if a Flush has sent it before the end of its request.
        if (!played.may_lose_reads && form != framing::flushed) return {};
        return {"40001", "08006"};
    case fault::outage: return {"40001", "08006", "08007", "57P01", "57P03"};
    case fault::primary_crash:
    case fault::late_primary_crash:
    case fault::silent_primary:
    case fault::lost_during_wait:
    case fault::lost_connections: return {"40001", "08006", "08007", "57P01"};
    default: return {};
    }
}

/// Plays scripts through whole sessions, on the test's thread and with a virtual clock.
class script_fixture : virtual_clock, worker_fixture {
public:
    explicit script_fixture(const std::string& parameters)
        : worker_fixture(
              config::load_text("pgpool.conf", "failover_hold_timeout = 2s\n" + parameters).values,
              2, 4)
    {
        publish_view();
    }

    /// Plays a new session to its end, and injects `what` before the step `at`. Returns false if
    /// the script has fewer steps.
    bool play(const script& played, framing form, fault what = fault::none, int at = 0)
    {
        data_.replayed_rows = played.has_lag ? std::optional{data_.rows} : std::nullopt;
        auto& client = log_in(form, data_.rows);
        client.prepare(played);
        await_replies(client);
        uses_session_objects_ |= played.has_predecessor;
        if (played.has_predecessor) play_other_client();
        pending_fault_ = what;
        steps_to_fault_ = at;
        for (const auto& each : played.rounds) {
            if (!client.is_connected() || !violations_.empty() ||
                !client.judge().violations().empty())
                break;
            if (each.empty()) pause(client);
            if (may_be_stale() && std::ranges::any_of(each | std::views::join, is_write))
                client.judge().expect(script_judge::visibility::any);
            client.send(each);
            await_replies(client);
            if (client.is_connected() && client.judge().is_idle())
                run_until([&] { return !client.is_connected() || !has_open_transaction(); });
        }
        const bool was_injected = std::exchange(pending_fault_, fault::none) != what;
        if (!client.is_connected()) client.judge().end(what == fault::lost_client);
        client.hang_up();
        run_until([this] { return worker_.session_count == 0 && !has_open_transaction(); });
        while (step_servers()) step();  // a server goes on with what it has received
        client.judge().check_data();
        note_violations(client, errors_of(what, played, form, *settings_));
        end_faults();
        return was_injected;
    }

    /// Returns what the sessions so far have got wrong.
    const std::vector<std::string>& violations() const { return violations_; }
    /// Returns the errors of the first session that its statements do not explain.
    const std::set<std::string>& interruptions()
    {
        return clients_.front().judge().interruptions();
    }
    std::string transcript() const
    {
        std::string all;
        for (const auto& each : clients_) all += each.transcript() + "\n\n";
        for (const auto& each : servers_)
            all += fmt::format("A server has received {::.70}\n", each.statements());
        return all;
    }
    const server& primary() const { return servers_[0]; }
    const server& standby() const { return servers_[1]; }

private:
    static constexpr std::chrono::milliseconds tick{50};

    static bool is_write(const std::string& sql)
    {
        return sql.starts_with("INSERT") || sql.contains("writes(");
    }
    bool may_be_stale() const
    {
        return data_.replayed_rows && settings_->causal_reads == config::causality::off;
    }
    bool has_open_transaction() const
    {
        return std::ranges::any_of(servers_, &server::has_open_transaction);
    }

    script_client& log_in(framing form, const row_set& known_rows)
    {
        auto& client = clients_.emplace_back(clients_.size() + 1, form, data_, known_rows);
        ++worker_.session_count;
        worker_.adopt(client.connect(), "[local]", 0);
        await_replies(client);
        return client;
    }

    void note_violations(script_client& client, const std::set<std::string>& allowed_errors)
    {
        violations_.append_range(client.judge().violations());
        for (const auto& each : client.judge().interruptions()) {
            if (!allowed_errors.contains(each))
                violations_.push_back("an unexpected error " + each);
        }
    }

    void await_replies(script_client& client)
    {
        run_until([&] { return client.is_answered() || client.may_need_sync(); });
        // Twice, because slow servers use up one of the waits.
        for (int i = 0; i < 2 && !client.is_answered(); ++i) run_for(std::chrono::seconds{1});
        if (!client.is_answered() && client.may_need_sync()) client.sync();
        run_until([&] { return client.is_answered(); });
    }

    void pause(script_client& client)
    {
        replay();
        run_for(std::chrono::seconds{2});
        if (client.judge().is_idle()) client.judge().expect(script_judge::visibility::exact);
    }

    template <class Condition>
    void run_until(Condition is_met)
    {
        const auto limit = clock::now() + std::chrono::minutes{2};
        while (!is_met() && clock::now() <= limit) {
            if (pending_fault_ != fault::none && steps_to_fault_-- == 0) inject();
            step();
            while (!is_met() && !step_servers() && clock::now() <= limit) {
                step();
                if (is_met() || step_servers()) break;
                let_time_pass();
            }
        }
        if (!is_met())
            violations_.emplace_back("a session has stalled, or left a transaction open");
    }
    void run_for(clock::duration length)
    {
        run_until([end = clock::now() + length] { return clock::now() >= end; });
    }

    bool step_servers()
    {
        const bool has_stepped =
            std::ranges::any_of(servers_, [](server& each) { return each.step(); });
        if (std::ranges::none_of(servers_, &server::is_blocked)) has_canceled_wait_ = false;
        return has_stepped;
    }

    /// Runs the sessions until they wait, and reads their replies.
    void step()
    {
        sample_standby();
        loop_.poll_at(clock::now());
        for (auto& each : clients_) each.read_replies();
    }

    /// Does what happens while everything waits.
    void let_time_pass()
    {
        advance(tick);
        publish_view();
        if (!may_be_stale()) replay();
        for (auto& each : servers_) {
            each.answer_slow_cancels();
            if (injected_ == fault::lost_during_wait) each.cancel_waits();
        }
        if (std::ranges::any_of(servers_, &server::is_blocked) &&
            !std::exchange(has_canceled_wait_, true))
            cancel();
    }

    void replay()
    {
        if (data_.replayed_rows) data_.replayed_rows = data_.rows;
    }

    /// Does what the sampler of causal reads would.
    void sample_standby()
    {
        const auto ticket = causal_.last_ticket();
        if (causal_.progress_of(1).replayed == ticket ||
            data_.replayed_rows.value_or(data_.rows) != data_.rows)
            return;
        causal_.publish(1, {.replayed = ticket, .sampled = ticket, .lsn = ticket});
        cluster_->on_causal_sample();
    }

    void cancel()
    {
        loop_.poll_at(clock::now());  // or the request could be taken for a later one
        worker_.wake(clients_.front().id(), event_cancel);
    }

    void inject()
    {
        auto& client = clients_.front();
        client.note("<fault>");
        client.judge().note_fault();
        const auto what = injected_ = std::exchange(pending_fault_, fault::none);
        data_.is_standby_silent = what == fault::silent_standby || what == fault::lost_during_wait;
        if (data_.is_standby_silent) publish_view();
        const bool runs_ahead = what == fault::late_other_client || what == fault::lost_during_wait;
        if (runs_ahead) step();
        for (auto& each : servers_) {
            if (runs_ahead) each.run_ahead();
            if (what == fault::lost_connections || what == fault::lost_during_wait)
                each.close_connections();
            if (what == fault::slow_cancel) each.delay_cancels(stray_cancel::slow);
            if (what == fault::lost_cancel) each.delay_cancels(stray_cancel::lost);
            each.block_next_statement(what == fault::blocked_statement);
        }
        switch (what) {
        case fault::late_primary_crash: servers_[0].run_ahead(); [[fallthrough]];
        case fault::primary_crash: servers_[0].crash(); break;
        case fault::silent_primary:
            servers_[0].run_ahead();
            servers_[0].vanish();
            break;
        case fault::outage: servers_[0].crash(); [[fallthrough]];
        case fault::standby_crash: servers_[1].crash(); break;
        case fault::lost_client: client.hang_up(); break;
        case fault::slow_servers:
            for (int i = 0; i < 4; ++i) {
                step();
                advance(std::chrono::milliseconds{500});
            }
            break;
        case fault::cancel:
        case fault::slow_cancel:
        case fault::lost_cancel: cancel(); break;
        case fault::other_client:
        case fault::late_other_client: play_other_client(); break;
        default: break;
        }
    }

    /// Its first read is new to the query cache, and its second is that of many scripts.
    /// As a predecessor, and after one, it leaves objects with the names that scripts use.
    void play_other_client()
    {
        for (auto& each : servers_) each.suspend_busy(true);
        auto& client = log_in(framing::simple, clients_.front().judge().committed_rows());
        client.judge().expect(data_.replayed_rows ? script_judge::visibility::any
                                                  : script_judge::visibility::growing);
        std::vector<request> requests{{select(60)},
                                      {select(1)},
                                      {"BEGIN"},
                                      {"SET work_mem = '6MB'"},
                                      {insert(61), select(61)},
                                      {"ROLLBACK"}};
        if (uses_session_objects_)
            requests.append_range(std::array{
                request{currval}, request{"PREPARE p7 AS " + select(67)}, request{"EXECUTE p7"},
                request{"SELECT nextval('r')"}, request{setval(66)}});
        for (const auto& each : requests) {
            client.send({each});
            await_replies(client);
        }
        // A session that still holds its connection would reset it.
        if (uses_session_objects_) run_for(2 * tick);
        client.hang_up();
        note_violations(client, {});
        for (auto& each : servers_) each.suspend_busy(false);
    }

    void end_faults()
    {
        if (injected_ == fault::silent_primary) run_for(2 * tick);
        data_.is_standby_silent = false;
        data_.unconfirmed_rows.clear();
        for (auto& each : servers_) each.block_next_statement(false);
    }

    /// Does what the health check and the failover would.
    void publish_view()
    {
        auto next = *cluster_->view;
        for (auto& node : next.nodes) {
            const auto& each = servers_.at(static_cast<std::size_t>(node.id));
            node.addresses = {each.address()};
            node.replay_lsn = 1;
            if (!each.is_running()) node.status = ha::node_status::down;
        }
        const bool is_unchanged =
            next.nodes == cluster_->view->nodes &&
            std::exchange(next.is_synchronous, data_.is_standby_silent) == data_.is_standby_silent;
        if (is_unchanged && (next.primary >= 0 || !servers_[1].is_running())) return;
        if (next.primary < 0) {
            servers_[1].promote();
            next.primary = 1;
            next.nodes[1].role = ha::node_role::primary;
            if (cache_) cache_->invalidate_all();
        } else if (!next.is_valid(next.primary)) {
            next.primary = -1;
        }
        ++next.epoch;
        cluster_->publish(std::make_shared<const ha::cluster_view>(std::move(next)));
    }

    database data_;
    std::array<server, 2> servers_{server{data_, role::primary}, server{data_, role::standby}};
    std::list<script_client> clients_;  // faults concern the first
    std::vector<std::string> violations_;
    fault pending_fault_ = fault::none;
    fault injected_ = fault::none;
    int steps_to_fault_ = 0;
    bool has_canceled_wait_ = false;
    bool uses_session_objects_ = false;
};

/// Plays a script with a fault, and then checks that the next session finds nothing of the first.
/// Returns false if the script ends before the step `at`.
inline bool check_script(script_fixture& fixture, const script& played, framing form, fault what,
                         int at)
{
    const bool was_injected = fixture.play(played, form, what, at);
    script next{"", "", {{request{insert(50), select(50)}}, {request{select(51)}}}};
    // An error rolls back a reset that was sent with its statement.
    if (at % 2 == 1)
        next.rounds.insert_range(next.rounds.begin(), std::array{round{request{"SELECT 1/0"}},
                                                                 round{request{select(52)}}});
    if (played.has_predecessor)
        next.rounds.insert_range(next.rounds.begin(),
                                 std::array{round{request{currval}}, round{request{"EXECUTE p7"}}});
    if (fixture.violations().empty() && what != fault::outage) fixture.play(next, framing::simple);
    if (!fixture.violations().empty())
        FAIL_CHECK(fmt::format("{}\n{}", fixture.violations(), fixture.transcript()));
    return was_injected && fixture.violations().empty();
}

}  // namespace pgtorii::core::model
