#pragma once

#include "core/base/clock.hpp"
#include "test/unit/core/session/model_server.hpp"
#include "test/unit/core/session/script.hpp"
#include "test/unit/core/session/script_judge.hpp"
#include "test/unit/core/session/session_fixture.hpp"

#include <catch2/catch.hpp>

#include <array>
#include <chrono>
#include <optional>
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
    slow_servers,  ///< They do nothing for two seconds.
};

/// Plays scripts through whole sessions, on the test's thread and with a virtual clock.
class script_fixture : virtual_clock, worker_fixture {
public:
    explicit script_fixture(const std::string& parameters)
        : worker_fixture(
              config::load_text("pgpool.conf", "pin_unknown_functions = trust\n" + parameters)
                  .values,
              2, 4)
    {
        publish_view();
    }

    /// Plays a new session to its end, and injects `what` before the step `at`. Returns false if
    /// the script has fewer steps.
    bool play(const script& played, framing form, fault what = fault::none, int at = 0)
    {
        log_in();
        pending_fault_ = what;
        steps_to_fault_ = at;
        prepare(played, form);
        for (const auto& each : played.rounds) {
            if (!is_connected_) break;
            if (each.empty()) run_for(std::chrono::seconds{2});
            protocol::message_buffer out;
            for (const auto& statements : each) {
                encode(statements, form, prepared_, out);
                judge_.sent(statements);
            }
            client_.send(out);
            await_replies(form);
            if (is_connected_ && judge_.is_idle())
                run_until([this] { return !is_connected_ || !has_open_transaction(); });
        }
        const bool was_injected = std::exchange(pending_fault_, fault::none) != what;
        if (!is_connected_) judge_.end(what == fault::lost_client);
        client_.hang_up();
        is_connected_ = false;
        run_until([this] { return worker_.session_count == 0 && !has_open_transaction(); });
        return was_injected;
    }

    /// Returns what the last session has got wrong.
    std::vector<std::string> violations() const
    {
        auto all = judge_.violations(data_.rows);
        if (has_stalled_) all.emplace_back("the session has stalled, or left a transaction open");
        return all;
    }
    const std::set<std::string>& sqlstates() const { return judge_.sqlstates(); }
    /// The client's replies so far, as peer::received() shows them.
    const std::string& transcript() const { return transcript_; }
    const server& primary() const { return servers_[0]; }
    const server& standby() const { return servers_[1]; }
    void delete_rows()
    {
        data_.rows.clear();
        if (cache_) cache_->invalidate_all();
    }

private:
    static constexpr std::chrono::milliseconds tick{50};

    void log_in()
    {
        judge_ = {};
        prepared_.clear();
        transcript_ += "\n";
        ++worker_.session_count;
        ++session_id_;
        worker_.adopt(client_.connect(), "[local]", 0);
        const auto packet = protocol::startup_packet("u", "d", {});
        client_.send(protocol::message_buffer{}.raw(std::as_bytes(std::span{packet})));
        await_setup();
    }

    void prepare(const script& played, framing form)
    {
        if (form != framing::prepared) return;
        const auto what = std::exchange(pending_fault_, fault::none);
        protocol::message_buffer out;
        for (const auto& each : played.rounds) {
            for (const auto& statements : each) {
                for (const auto& sql : statements) {
                    if (prepared_.insert(sql).second) out.parse(sql, sql).describe_statement(sql);
                }
            }
        }
        client_.send(out.sync());
        await_setup();
        pending_fault_ = what;
    }

    void await_replies(framing form)
    {
        const auto is_answered = [this] { return !is_connected_ || !judge_.awaits_replies(); };
        if (form == framing::without_sync) {
            // After an error in an extended message, a server skips the Query and waits for a Sync.
            run_until([&] { return is_answered() || judge_.has_failed(); });
            if (!is_answered()) run_for(std::chrono::seconds{1});
            if (!is_answered()) client_.send(protocol::message_buffer{}.sync());
        }
        run_until(is_answered);
    }

    void await_setup()
    {
        std::string replies;
        is_connected_ = false;
        run_until([&] { return (replies += client_.received()).ends_with("Z(I)"); });
        REQUIRE_THAT(replies, Catch::EndsWith("Z(I)") && !Catch::Contains("E("));
        is_connected_ = true;
    }

    bool has_open_transaction() const
    {
        return std::ranges::any_of(servers_, &server::has_open_transaction);
    }

    template <class Condition>
    void run_until(Condition is_met)
    {
        const auto limit = clock::now() + std::chrono::minutes{2};
        while (!is_met() && !(has_stalled_ |= clock::now() > limit)) {
            if (pending_fault_ != fault::none && steps_to_fault_-- == 0) inject();
            step();
            while (!is_met() && !step_servers() && clock::now() <= limit) {
                step();
                if (is_met() || step_servers()) break;
                advance(tick);
                publish_view();
            }
        }
    }
    void run_for(clock::duration length)
    {
        run_until([end = clock::now() + length] { return clock::now() >= end; });
    }

    bool step_servers()
    {
        return std::ranges::any_of(servers_, [](server& each) { return each.step(); });
    }

    /// Runs the session until it waits, and reads its replies.
    void step()
    {
        loop_.poll_at(clock::now());
        while (is_connected_) {
            const auto message = client_.receive({});
            if (message.empty()) break;
            const auto detail = message[0] == 'C' ? text_between(message.substr(5), "", '\0')
                                                  : peer::detail_of(message);
            if (message[0] == 'E' && message.find("FATAL") != message.npos) is_connected_ = false;
            transcript_ += fmt::format("{}({}) ", message[0], detail);
            judge_.received(message[0], detail);
        }
    }

    void inject()
    {
        transcript_ += "<fault> ";
        switch (std::exchange(pending_fault_, fault::none)) {
        case fault::none: break;
        case fault::late_primary_crash: servers_[0].run_ahead(); [[fallthrough]];
        case fault::primary_crash: servers_[0].crash(); break;
        case fault::standby_crash: servers_[1].crash(); break;
        case fault::lost_connections:
            for (auto& each : servers_) each.close_connections();
            break;
        case fault::lost_client:
            client_.hang_up();
            is_connected_ = false;
            break;
        case fault::slow_servers:
            for (int i = 0; i < 4; ++i) {
                step();
                advance(std::chrono::milliseconds{500});
            }
            break;
        case fault::cancel:
            loop_.poll_at(clock::now());  // or the request could be taken for a later one
            worker_.wake(session_id_, event_cancel);
            break;
        }
    }

    /// Does what the health check and the failover would.
    void publish_view()
    {
        auto next = *cluster_->view;
        for (auto& node : next.nodes) {
            const auto& each = servers_.at(static_cast<std::size_t>(node.id));
            node.addresses = {each.address()};
            if (!each.is_running()) node.status = ha::node_status::down;
        }
        if (next.nodes == cluster_->view->nodes && next.primary >= 0) return;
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
    peer client_;
    script_judge judge_;
    std::set<std::string> prepared_;
    std::string transcript_;
    std::uint64_t session_id_ = 0;
    fault pending_fault_ = fault::none;
    int steps_to_fault_ = 0;
    bool is_connected_ = false;
    bool has_stalled_ = false;
};

}  // namespace pgtorii::core::model
