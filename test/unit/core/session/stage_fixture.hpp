#pragma once

#include "core/session/checkout/check_out.hpp"
#include "core/session/finish/finish.hpp"
#include "core/session/read/read.hpp"
#include "core/session/relay/relay.hpp"
#include "core/session/route/route.hpp"
#include "core/session/send/send.hpp"
#include "test/unit/core/session/session_fixture.hpp"

#include <catch2/catch.hpp>

#include <string>
#include <string_view>

namespace pgtorii::core::stage_test {

using messages = protocol::message_buffer;

inline constexpr int primary_node = 0;
inline constexpr int standby_node = 1;
inline constexpr std::string_view a_read = "SELECT 1";
inline constexpr std::string_view a_write = "DELETE FROM t";

inline messages query(std::string_view sql)
{
    return messages{}.query(sql);
}
/// Parse, Bind and Execute, without a Sync.
inline messages parse_bind_execute(std::string_view sql)
{
    return messages{}.parse("", sql).bind("", "").execute("");
}
inline messages completion_reply(std::string_view tag, char status = 'I')
{
    return messages{}.command_complete(tag).ready_for_query(status);
}
inline messages error_and_ready(const std::string& sqlstate, char status = 'I')
{
    return messages{}
        .error_response({.sqlstate = sqlstate, .message = "no"})
        .ready_for_query(status);
}
/// A RowDescription and one DataRow, without CommandComplete.
inline messages row(const std::string& value)
{
    return messages{}.row_description({"column"}).data_row(std::span{&value, 1});
}
inline messages one_row(const std::string& value, char status = 'I')
{
    return row(value).command_complete("SELECT 1").ready_for_query(status);
}

/// A session that has logged in, with a primary and a standby. The test plays all three peers, and
/// runs the worker on the test's thread. The worker's clock is stopped.
class stage_fixture : worker_fixture {
public:
    /// With `trust` no request waits for the catalog, which would need a connection of its own.
    explicit stage_fixture(const std::string& parameters = {})
        : worker_fixture(
              settings_without_failover_hold("pin_unknown_functions = trust\n" + parameters), 2)
    {
        add_idle_connection(primary, primary_node);
        add_idle_connection(standby, standby_node);
        session.take_work();
        session.checkout.select_cluster(*cluster_);
        session.client.join(pool_, {});
        session.client.begin_statistics();
        session.client.is_logged_in = session.client.is_served = true;
    }

    /// Lets the session react to all that has happened.
    void react() { loop_.poll(); }
    void send_from(peer& sender, const messages& outgoing)
    {
        sender.send(outgoing);
        react();
    }
    void disconnect(peer& lost)
    {
        lost.hang_up();
        react();
    }
    /// Expires the deadlines that are at most `length` long.
    void advance_time(clock::duration length)
    {
        loop_.deadlines().expire(loop_.now() + length);
        react();
    }
    /// Publishes a view in which the health check has found the standby down.
    void mark_standby_down()
    {
        change_view([](ha::cluster_view& next) {
            next.nodes[standby_node].status = ha::node_status::down;
        });
        session.client.events.raise(event_view);
        react();
    }
    /// Publishes a view in which commits wait for a standby.
    void make_synchronous()
    {
        change_view([](ha::cluster_view& next) { next.is_synchronous = true; });
    }
    boost::asio::io_context& control() { return control_; }
    /// Runs a task up to its first wait for a peer.
    template <class Value>
    runtime::task<Value> start(runtime::task<Value> task)
    {
        task.start();
        react();
        return task;
    }
    /// Returns the result of a task that needs nothing more from a peer.
    template <class Value>
    Value run(runtime::task<Value> task)
    {
        return result_of(task = start(std::move(task)));
    }
    template <class Value>
    static Value result_of(runtime::task<Value>& task)
    {
        REQUIRE(task.is_done());
        return task.take();
    }

    // A request passes the stages read, analyze, route, check out, send and relay. Each function
    // below takes a new request through them, up to the stage in its name.
    const request_framing& read(const messages& sent)
    {
        send_from(client, sent);
        session.client.begin_request();
        return request = read_request(session);
    }
    analyzed_request analyze(const messages& sent) { return analyze_request(session, read(sent)); }
    const request_route& route(const messages& sent)
    {
        const auto analyzed = analyze(sent);
        begin_routing(session);
        chosen = route_request(session, request, analyzed);
        REQUIRE_FALSE(must_wait(session, chosen));
        return chosen;
    }
    server_connection& check_out(const messages& sent)
    {
        route(sent);
        auto* const server = run(core::check_out(session, request, chosen));
        REQUIRE(server);
        return *server;
    }
    server_connection& send(const messages& sent)
    {
        auto& server = check_out(sent);
        send_request(session, server, request);
        return server;
    }
    void relay(const messages& sent) { relay_from(send(sent)); }

    /// Starts relaying the replies on this server connection. Each react() continues that.
    void relay_from(server_connection& server)
    {
        relayed = {&server};
        relay_ = start(relay_to_end());
    }
    /// Finishes a request after the relay of the server's replies has stopped.
    runtime::task<request_outcome> end_request()
    {
        result_of(relay_);
        if (must_wait_to_close(session.work(), relayed))
            co_return co_await wait_and_close_request(session, relayed);
        co_return close_request(session, relayed.server);
    }
    /// Serves a whole Query on the primary, as preparation for a test.
    void serve(std::string_view sql, const messages& answer)
    {
        relay(query(sql));
        REQUIRE(primary.received() == "Q(" + std::string{sql} + ")");
        send_from(primary, answer);
        REQUIRE(run(end_request()) == request_outcome::answered);
        (void)client.received();
    }
    void begin_transaction() { serve("BEGIN", completion_reply("BEGIN", 'T')); }

    peer client;
    peer primary;
    peer standby;
    session_state session{worker_, 1, client.connect(), "[local]", 0};
    request_framing request;
    request_route chosen;
    relay_state relayed{};

private:
    void change_view(void (*change)(ha::cluster_view&))
    {
        auto next = *cluster_->view;
        ++next.epoch;
        change(next);
        cluster_->publish(std::make_shared<const ha::cluster_view>(std::move(next)));
    }
    runtime::task<> relay_to_end()
    {
        while (relayed.is_running()) {
            if (auto detour = core::relay(session, relayed, request))
                co_await detour;
            else if (relayed.is_running())
                take_relay_events(session, relayed, co_await session.client.next_events());
        }
    }

    runtime::task<> relay_;
};

}  // namespace pgtorii::core::stage_test
