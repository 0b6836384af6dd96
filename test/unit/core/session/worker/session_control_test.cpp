// What reaches a session from outside: cancel requests, signals, lockouts, evictions and PAUSE.

#include "core/base/clock.hpp"
#include "test/unit/core/session/model_server.hpp"
#include "test/unit/core/session/session_fixture.hpp"

#include <catch2/catch.hpp>

#include <algorithm>
#include <chrono>
#include <list>
#include <set>
#include <string>
#include <vector>

namespace pgtorii::core::control_test {
namespace {

using namespace std::literals;
using messages = protocol::message_buffer;

constexpr auto a_write = "INSERT INTO t VALUES (1)";
constexpr auto a_lock = "SELECT pg_advisory_lock(1)";

struct test_client : peer {
    /// Like received(), with "." for the end of the connection.
    std::string replies()
    {
        auto all = received();
        const auto* const session = worker->find(id);
        if (!session || session->socket() < 0) all += all.empty() ? "." : " .";
        return all;
    }
    hosted_session& session() const
    {
        REQUIRE(worker->find(id));
        return *worker->find(id);
    }

    worker_context* worker = nullptr;
    std::uint64_t id = 0;
    cancel_key key;
};

/// Whole sessions on the test's thread, with a virtual clock and a model of a primary.
class control_fixture : virtual_clock, protected worker_fixture {
public:
    explicit control_fixture(const std::string& parameters = {}, std::size_t pool_size = 4)
        : worker_fixture(settings_without_failover_hold("pool_mode = transaction\n" + parameters),
                         1, pool_size)
    {
        auto next = *view_;
        next.nodes[0].addresses = {primary.address()};
        cluster_->publish(std::make_shared<const ha::cluster_view>(std::move(next)));
    }

    cluster_context& cluster() { return *cluster_; }
    /// Runs the sessions and the server until they wait, after `length` of virtual time.
    void settle(clock::duration length = {})
    {
        advance(length);
        for (int idle_count = 0; idle_count < 3;) {
            loop_.poll_at(clock::now());
            idle_count = primary.step() ? 0 : idle_count + 1;
        }
    }
    test_client& connect(const messages& first)
    {
        auto& client = clients_.emplace_back();
        client.worker = &worker_;
        client.id = clients_.size();
        ++worker_.session_count;
        worker_.adopt(client.connect(), "[local]", 0);
        client.send(first);
        settle();
        return client;
    }
    test_client& log_in(std::string_view database = "d")
    {
        auto& client = connect(messages{}.startup_message("u", database, {}));
        for (auto next = client.receive({}); !next.starts_with('Z'); next = client.receive({})) {
            REQUIRE_FALSE(next.empty());
            if (next.front() != 'K') continue;
            const auto body = std::as_bytes(std::span{next}).subspan(protocol::frame_header::size);
            client.key = {protocol::read_uint32(body.data()), {body.begin() + 4, body.end()}};
        }
        return client;
    }
    std::string query(test_client& client, std::string_view sql)
    {
        client.send(messages{}.query(sql));
        settle();
        return client.replies();
    }
    test_client& begin_transaction()
    {
        auto& client = log_in();
        REQUIRE(query(client, "BEGIN") == "C Z(T)");
        REQUIRE(query(client, a_write) == "C Z(T)");
        return client;
    }
    /// Returns a client whose statement waits until it is canceled.
    test_client& begin_blocked_write()
    {
        auto& client = log_in();
        primary.block_next_statement(true);
        REQUIRE(query(client, a_write).empty());
        REQUIRE(primary.is_blocked());
        return client;
    }

    model::database data;
    model::server primary{data, model::role::primary};

private:
    std::list<test_client> clients_;
};

void send_signal(const cluster_context& cluster, std::uint32_t pid, session_signal signal)
{
    cluster.worker().for_each_session([=](hosted_session& each) { each.signal(pid, signal); });
}

}  // namespace

TEST_CASE_METHOD(control_fixture, "A cancel request needs both the process ID and its secret")
{
    auto& other = log_in();
    auto& client = begin_blocked_write();
    auto wrong_secret = client.key.secret;
    wrong_secret.back() ^= std::byte{1};
    CHECK(connect(messages{}.cancel_request(client.key.pid, wrong_secret)).replies() == ".");
    CHECK(connect(messages{}.cancel_request(0, client.key.secret)).replies() == ".");
    CHECK(figures_.count_of(cancel_result::unknown) == 2);
    CHECK(connect(messages{}.cancel_request(other.key.pid, other.key.secret)).replies() == ".");
    CHECK(client.replies().empty());

    const auto request = messages{}.cancel_request(client.key.pid, client.key.secret);
    CHECK(connect(request).replies() == ".");
    CHECK(client.replies() == "E(57014) Z(I)");
    CHECK(figures_.count_of(cancel_result::local) == 2);

    client.hang_up();
    settle();
    connect(request);
    CHECK(figures_.count_of(cancel_result::unknown) == 3);
}

TEST_CASE_METHOD(control_fixture, "A cancel request that another instance repeats acts once")
{
    auto& client = begin_blocked_write();
    const auto forward = [&](std::uint32_t id) {
        connect(messages{}.peer_cancel_request(id, client.key.pid, client.key.secret));
        return client.replies();
    };
    CHECK(forward(7) == "E(57014) Z(I)");
    primary.block_next_statement(true);
    REQUIRE(query(client, a_write).empty());
    CHECK(forward(7).empty());
    CHECK(forward(8) == "E(57014) Z(I)");
}

TEST_CASE("A signal affects only the session that has the process ID")
{
    const auto [signal, when_idle, when_writing] =
        GENERATE(table<session_signal, std::string, std::string>(
            {{session_signal::cancel, "", "E(57014) Z(I)"},
             {session_signal::terminate, "E(57P01) .", "E(08007) ."},
             {session_signal::terminate_backend, "E(57P01) .", "E(57P01) ."}}));
    control_fixture fixture;
    auto& idle = fixture.log_in();
    auto& writer = fixture.begin_blocked_write();

    send_signal(fixture.cluster(), idle.key.pid, signal);
    fixture.settle();
    CHECK(idle.replies() == when_idle);
    CHECK(writer.replies().empty());

    send_signal(fixture.cluster(), writer.key.pid, signal);
    fixture.settle();
    CHECK(writer.replies() == when_writing);
    CHECK_FALSE(fixture.primary.is_blocked());
}

TEST_CASE_METHOD(control_fixture, "Ending the sessions of a database spares those of others")
{
    auto& other = log_in("other");
    auto& client = begin_transaction();
    cluster().end_sessions_of("d");
    settle();
    CHECK(client.replies() == "E(57P01) .");
    CHECK_FALSE(primary.has_open_transaction());
    CHECK(other.replies().empty());
}

TEST_CASE_METHOD(control_fixture, "A lockout ends the earlier sessions of its pool")
{
    const bool spares_transactions = GENERATE(false, true);
    auto& other = log_in("other");
    auto& idle = log_in();
    auto& busy = begin_transaction();
    settle(1ms);
    auto& later = log_in();
    cluster().lock_out({{.of = pool_,
                         .reason = "The role is gone.",
                         .begun_before = clock::now(),
                         .spares_transactions = spares_transactions}});
    settle();
    const auto error = idle.receive({});
    CHECK(error.contains("C57P01"));
    CHECK(error.contains("DThe role is gone."));
    CHECK(idle.replies() == ".");
    if (spares_transactions)
        CHECK(query(busy, "COMMIT") == "C Z(I) E(57P01) .");
    else
        CHECK(busy.replies() == "E(57P01) .");
    CHECK(other.replies().empty());
    CHECK(later.replies().empty());
}

TEST_CASE("client_idle_limit_in_recovery ends only idle sessions that hold up the node")
{
    const auto awaited = GENERATE(node_wait::transactions, node_wait::connections);
    const int limit = GENERATE(0, 5);
    control_fixture fixture{"client_idle_limit_in_recovery = " + std::to_string(limit)};
    auto& unbound = fixture.log_in();
    auto& holder = fixture.begin_transaction();
    auto& writer = fixture.begin_blocked_write();
    const auto evict_after = [&](clock::duration length, int node) {
        fixture.settle(length);
        fixture.cluster().evict_idle_sessions(node, awaited);
        fixture.settle();
        return holder.replies();
    };
    CHECK(evict_after(4s, 0).empty());
    CHECK(evict_after(1s, 1).empty());
    CHECK(evict_after(0s, 0) == (limit == 0 ? "" : "E(57000) ."));
    CHECK(unbound.replies().empty());
    CHECK(writer.replies().empty());
}

TEST_CASE("An idle session ends when its idle limit is reached")
{
    control_fixture fixture{"client_idle_limit = 10\nidle_in_transaction_timeout = 5"};
    auto& idle = fixture.log_in();
    auto& holder = fixture.begin_transaction();
    fixture.settle(4s);
    CHECK(holder.replies().empty());
    fixture.settle(2s);
    CHECK(holder.replies() == "E(25P03) .");
    CHECK_FALSE(fixture.primary.has_open_transaction());
    CHECK(idle.replies().empty());
    fixture.settle(5s);
    CHECK(idle.replies() == "E(57000) .");
}

TEST_CASE_METHOD(control_fixture, "PAUSE holds new transactions of its database until RESUME")
{
    const auto pause = [&](const std::string& database) {
        cluster().publish(std::make_shared<const std::set<std::string>>(std::set{database}));
    };
    auto& client = log_in();
    auto& holder = begin_transaction();
    pause("other");
    CHECK(query(client, a_write) == "C Z(I)");

    pause(GENERATE("d", ""));
    CHECK(query(client, a_write).empty());
    CHECK(query(holder, "COMMIT") == "C Z(I)");
    settle(2s);
    const auto facts = client.session().describe();
    CHECK(facts.wait == session_wait::pause);
    CHECK(facts.turn_wait == 2s);
    CHECK(facts.statement == a_write);

    cluster().publish(paused_databases{});
    settle();
    CHECK(client.replies() == "C Z(I)");
}

TEST_CASE("The session list shows who holds the pool and who waits for it")
{
    control_fixture fixture{"", 1};
    auto& waiter = fixture.log_in();
    auto& holder = fixture.begin_transaction();
    const auto began = clock::now();
    fixture.settle(2s);
    REQUIRE(fixture.query(holder, "INSERT INTO t VALUES (2)") == "C Z(T)");
    REQUIRE(fixture.query(waiter, a_write).empty());
    fixture.settle(1s);

    const auto held = holder.session().describe();
    CHECK(held.pid == holder.key.pid);
    CHECK(held.activity == session_activity::idle_in_transaction);
    CHECK(held.wait == session_wait::none);
    CHECK(held.has_pool_slot);
    CHECK_FALSE(held.has_only_standbys);
    CHECK(held.links.size() == 1);
    CHECK(held.bound_node == 0);
    CHECK(held.bound_by == "a transaction");
    CHECK(held.statement.empty());
    CHECK(held.last_statement == "INSERT INTO t VALUES (2)");
    CHECK(held.idle_duration == 1s);
    CHECK(held.state_time == 1s);
    CHECK(held.hold_time == 3s);
    CHECK(held.transaction_time == 3s);
    CHECK(holder.session().is_busy_since(began));
    CHECK_FALSE(holder.session().is_busy_since(began - 1ms));

    const auto waiting = waiter.session().describe();
    CHECK(waiting.activity == session_activity::serving);
    CHECK(waiting.wait == session_wait::pool);
    CHECK(waiting.turn_wait == 1s);
    CHECK_FALSE(waiting.has_pool_slot);
    CHECK(waiting.pool_id == held.pool_id);
    CHECK(waiting.bound_node == -1);
    CHECK(waiting.statement == a_write);

    REQUIRE(fixture.query(holder, "COMMIT") == "C Z(I)");
    CHECK(waiter.replies() == "C Z(I)");
    CHECK(holder.session().describe().activity == session_activity::idle);
    CHECK(holder.session().describe().bound_node == -1);
    CHECK_FALSE(holder.session().is_busy_since(clock::now()));
}

TEST_CASE_METHOD(control_fixture, "A running statement or session state binds a session to a node")
{
    auto& stranger = connect({});
    CHECK(stranger.session().describe().activity == session_activity::logging_in);
    CHECK_FALSE(stranger.session().as_process());
    CHECK_FALSE(stranger.session().is_busy_since(clock::now()));

    auto& locker = log_in();
    REQUIRE(query(locker, a_lock).ends_with("C Z(I)"));
    const auto pinned = locker.session().describe();
    CHECK(pinned.bound_node == 0);
    CHECK(pinned.bound_by.contains("advisory lock"));
    CHECK(locker.session().as_process().value().active_node == -1);

    auto& writer = begin_blocked_write();
    const auto running = writer.session().describe();
    CHECK(running.bound_node == 0);
    CHECK(running.bound_by == "a statement");
    CHECK(running.statement == a_write);
    CHECK(running.statement_node == 0);
    const auto process = writer.session().as_process().value();
    CHECK(process.id == writer.key.pid);
    CHECK(process.role == "u");
    CHECK(process.active_node == 0);
    CHECK(process.backend_pid(0) != 0);
    CHECK_FALSE(process.is_canceling);
    send_signal(cluster(), writer.key.pid, session_signal::cancel);
    CHECK(writer.session().as_process().value().is_canceling);
}

}  // namespace pgtorii::core::control_test
