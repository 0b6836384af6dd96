#include "ha/orders/standby_names_io.hpp"

#include "ha/orders/sql_action_io.hpp"
#include "ha/record/standby_names.hpp"

namespace pgtorii::ha {
namespace {

using namespace std::chrono_literals;
using runtime::awaitable;

constexpr clock::duration reload_timeout = 2s;
constexpr std::chrono::seconds checkpoint_timeout = 300s;
/// This is short because clients are waiting for the promotion.
constexpr std::chrono::seconds restartpoint_timeout = 1s;

/// Each WAL sender releases waiting commits according to its own copy of synchronous_standby_names,
/// so those with a stale copy are terminated.
awaitable<void> verify_senders(sql_action& server, standby_names listed, int recorded_count)
{
    std::string names = "''";
    for (const auto& each : listed.names) names += ", " + quote_literal(each);
    auto stale = "FROM pg_stat_replication WHERE sync_priority > 0 AND (application_name = '' OR "
                 "lower(application_name COLLATE \"C\") NOT IN (" +
                 names + "))";
    // If the number of confirmations grows, restart all synchronous WAL senders: no view shows
    // which number each one uses.
    const bool needs_more = listed.count > std::max(recorded_count, 1);
    if (needs_more) {
        const auto pids = co_await server.ask(
            "SELECT ARRAY(SELECT pid FROM pg_stat_replication WHERE sync_priority > 0)");
        stale += " OR pid = ANY (" + quote_literal(pids) + ")";
    }
    const auto are_gone = "NOT EXISTS (SELECT " + stale + ")";
    if (!needs_more && co_await server.wait_for(are_gone, 500ms)) co_return;
    co_await server.run("SELECT pg_terminate_backend(pid) " + stale);
    if (!co_await server.wait_for(are_gone, reload_timeout))
        server.fail("a WAL sender keeps the previous setting");
}

/// After an empty synchronous_standby_names, commits do not wait until the checkpointer has
/// reloaded the new one. It may serve one checkpoint request before it handles SIGHUP, but not two.
awaitable<void> await_checkpointer_reload(sql_action& server, std::chrono::seconds limit)
{
    server.renew(limit);
    co_await server.run("SET statement_timeout = 0");
    co_await server.run("CHECKPOINT; CHECKPOINT");
    server.renew();
}

/// After a standby has reconnected, its old WAL sender may stay until wal_sender_timeout. That
/// looks like a second standby of the same name, so terminate it.
awaitable<void> end_abandoned_senders(sql_action& server, std::uint64_t barrier)
{
    const auto rows =
        fmt::format("FROM pg_stat_replication a WHERE sync_priority > 0 AND flush_lsn - '0/0' < {} "
                    "AND EXISTS (SELECT FROM pg_stat_replication b"
                    " WHERE b.application_name = a.application_name AND b.backend_start > "
                    "a.backend_start AND b.flush_lsn >= a.flush_lsn)",
                    barrier);
    const auto are_gone = "NOT EXISTS (SELECT " + rows + ")";
    if (co_await server.wait_for(are_gone, reload_timeout)) co_return;
    co_await server.run("SELECT pg_terminate_backend(pid) " + rows);
    static_cast<void>(co_await server.wait_for(are_gone, reload_timeout));
}

}  // namespace

awaitable<order_result> take_standby_names_lock(order_target target)
{
    target.idle.reset();
    const auto session = std::make_shared<sql_action>(target, target.node);
    co_await session->lock(guarded_setting::synchronous_standby_names);
    // Test that the primary can write. If it cannot, its standbys only look stalled, and must not
    // be removed from synchronous_standby_names.
    if (co_await session->ask("SELECT pg_is_in_recovery()") == "f")
        static_cast<void>(co_await session->flush_wal("synchronous_mode"));
    auto result = session->result();
    result.lock = session;
    co_return result;
}

awaitable<order_result> change_standby_names(order_target target, const failover_order& order)
{
    target.idle.reset();
    auto& session = *static_cast<sql_action*>(order.lock.get());
    const auto listed = parse_standby_names(order.text);
    const auto value = quote_literal(order.text);
    const auto applies = "current_setting('synchronous_standby_names') = " + value;
    session.renew();
    co_await session.run("ALTER SYSTEM SET synchronous_standby_names = " + value);
    co_await session.run("SELECT pg_reload_conf()");
    static_cast<void>(co_await session.wait_for(applies, reload_timeout));
    if (session.has_failed()) co_return session.result();
    {
        // Verify on a new connection: the postmaster accepts one only after it has passed the
        // reload on to all processes.
        sql_action new_session{target, target.node};
        if (co_await new_session.ask("SELECT " + applies) != "t")
            new_session.fail("the new value does not take effect; check pg_file_settings and the "
                             "server's command line");
        if (new_session.has_failed()) co_return new_session.result();
    }
    if (listed.count == 0) co_return order_result{.is_done = true, .is_verified = true};

    if (order.node != order.other) {  // a standby that is about to be promoted
        co_await await_checkpointer_reload(session, order.is_strict ? checkpoint_timeout
                                                                    : restartpoint_timeout);
        const bool is_in_time = co_await session.ask("SELECT pg_is_in_recovery()") == "t";
        if (order.is_strict && session.has_failed()) co_return session.result();
        co_return order_result{.is_done = true, .is_verified = is_in_time};
    }
    co_await verify_senders(session, listed, order.recorded_count);
    if (order.recorded_count == 0) co_await await_checkpointer_reload(session, checkpoint_timeout);
    const auto barrier = co_await session.flush_wal("synchronous_mode");
    co_await end_abandoned_senders(session, barrier);
    auto result = session.result();
    result.lsn = barrier;
    result.is_verified = result.is_done;
    co_return result;
}

}  // namespace pgtorii::ha
