#include "ha/orders/follow_actions_io.hpp"

#include "ha/orders/archive_guard.hpp"
#include "ha/orders/archive_guard_io.hpp"
#include "ha/orders/fork_check_io.hpp"
#include "ha/orders/slot_actions_io.hpp"

namespace pgtorii::ha {
namespace {

using namespace std::chrono_literals;
using runtime::awaitable;

/// The wait for a standby to stream. It reconnects every wal_retrieve_retry_interval, 5 s by
/// default.
constexpr clock::duration stream_timeout = 7s;

/// An SQL condition: the standby streams from this server, on this timeline or a later one.
std::string streams_from_server(const node_config& sender, std::uint32_t timeline)
{
    return fmt::format("EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming' AND"
                       " sender_host = {} AND sender_port = {} AND received_tli >= {})",
                       quote_literal(sender.hostname), sender.port, timeline);
}

/// Waits until the standby can't get ahead of the candidate of a switchover. One whose replay is
/// paused or delayed, or that connects only to a primary, streams later.
awaitable<void> await_candidate(const order_target& target, sql_action& standby,
                                sql_action& candidate)
{
    const auto condition =
        streams_from_server(target.other, 0) +
        " OR NOT EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'walreceiver') AND"
        " current_setting('primary_conninfo') ~ 'target_session_attrs[^a-z]+(read-write|primary)'"
        " OR NOT EXISTS (SELECT FROM pg_stat_wal_receiver) AND EXISTS (SELECT FROM "
        "pg_stat_activity WHERE backend_type = 'startup' AND"
        " wait_event ~ '^(RecoveryApplyDelay|RecoveryPause)')";
    if (!co_await standby.wait_for(condition, stream_timeout))
        standby.fail(fmt::format("it does not stream from node {}; its server log gives the cause",
                                 target.other.id));
    const auto end = co_await standby.ask("SELECT pg_last_wal_receive_lsn()");
    if (standby.has_failed()) co_return;
    if (!co_await candidate.wait_for("pg_last_wal_receive_lsn() >= " + quote_literal(end),
                                     stream_timeout))
        candidate.fail(fmt::format("it lacks WAL that node {} has", target.node.id));
}

/// Waits until the standby streams, as tested by the SQL `condition`, and returns false on a
/// timeout. A reload makes the standby retry its connection at once.
awaitable<bool> await_stream(sql_action& standby, std::string condition,
                             const failover_order& order)
{
    for (const auto until = clock::now() + stream_timeout;
         clock::now() < until && !standby.has_failed();) {
        if (co_await standby.wait_for(condition, 1s)) co_return true;
        if (order.ends_conflicts) co_await end_recovery_conflict(standby, order.node);
        if (!order.seal.empty()) co_await standby.run("SELECT pg_reload_conf()");
    }
    co_return false;
}

/// Returns the server's current timeline, or nullopt if it is a standby.
awaitable<std::optional<std::uint32_t>> timeline_of_primary(sql_action& server)
{
    co_return timeline_from(co_await server.ask(
        "SELECT pg_walfile_name(pg_current_wal_lsn()) WHERE NOT pg_is_in_recovery()"));
}

/// Returns the primary_conninfo that leads to `sender`, or nullopt if a script has repointed the
/// standby in a file that pgtorii's ALTER SYSTEM overrides.
awaitable<std::optional<std::string>> conninfo_for(conninfo_edit& edit, std::string before,
                                                   const node_config& sender, bool prefers_file)
{
    if (prefers_file && edit.overrides_file()) {
        const auto in_file = co_await edit.read_overridden();
        if (!in_file.empty() && in_file != before) co_return std::nullopt;
    }
    co_return conninfo_to(before, sender.hostname, sender.port);
}

}  // namespace

awaitable<order_result> follow_server(const order_target& target, const failover_order& order)
{
    const auto& to = target.other;
    sql_action standby{target, target.node};
    sql_action sender{target, to};
    conninfo_edit edit{standby, order.seal};
    const auto before = co_await edit.read();
    if (before.empty()) standby.fail("primary_conninfo is empty");
    const auto timeline = co_await timeline_of_primary(sender);
    // After a switchover the standby is about to switch timelines by itself. Let it, because
    // commits may be waiting for it. Its WAL receiver reports the new timeline before it has
    // created the first segment, and until then check_fork() would seal the standby.
    if (timeline && order.seal.empty() && before == conninfo_to(before, to.hostname, to.port)) {
        const auto has_switched =
            streams_from_server(to, *timeline) + " AND " + has_reached_timeline(*timeline);
        static_cast<void>(co_await standby.wait_for(has_switched, 1s));
    }
    if (timeline && co_await check_fork(standby, edit, sender, *timeline, order))
        co_return order_result{.cause = standby.result().cause, .is_diverged = true};
    const auto slot = co_await standby.ask("SELECT current_setting('primary_slot_name')");
    if (standby.has_failed()) co_return edit.result();
    const auto created = co_await create_slot(sender, slot);
    if (sender.has_failed()) co_return sender.result();
    standby.renew();
    const auto conninfo = co_await conninfo_for(edit, before, to, order.prefers_file);
    co_await edit.write(conninfo);
    if (order.sender >= 0 && !standby.has_failed()) {
        // Terminate the old WAL sender: a standby stays connected to it until it has replayed all
        // its WAL.
        sql_action old{target, target.sender};
        co_await old.run("SELECT pg_terminate_backend(pid) FROM pg_stat_replication WHERE "
                         "lower(application_name) = " +
                         quote_literal(order.names.at(0)));
    }
    if (!timeline) {
        co_await await_candidate(target, standby, sender);
    } else if (conninfo &&
               !co_await await_stream(standby, streams_from_server(to, *timeline), order)) {
        if (co_await standby.ask("SELECT pg_is_wal_replay_paused()") == "t")
            standby.fail(
                "it does not stream while its replay is paused; run pg_wal_replay_resume()");
        standby.fail(fmt::format(
            "it does not stream from node {}{}", to.id,
            slot.empty() ? "" : fmt::format(", where its slot \"{}\" retains WAL", slot)));
    }
    auto result = standby.has_failed() ? edit.result() : sender.result();
    if (!timeline) result.conninfo = before;
    result.created_slot = created;
    co_return result;
}

awaitable<order_result> restore_sender(const order_target& target, const failover_order& order)
{
    sql_action standby{target, target.node};
    conninfo_edit edit{standby, order.seal};
    const auto current = co_await edit.read();
    const auto previous =
        order.conninfo.empty() ? conninfo_to(current, order.text, order.port) : order.conninfo;
    if (!order.text.empty() && !order.seal.empty()) co_await remove_archive_guard(standby);
    if (!order.text.empty() && !current.empty()) co_await edit.write(previous);
    if (standby.has_failed()) co_return edit.result();
    sql_action candidate{target, target.other};
    for (const auto& slot : order.names) {
        const auto rows =
            "FROM pg_replication_slots WHERE slot_type = 'physical' AND slot_name = " +
            quote_literal(slot);
        static_cast<void>(co_await candidate.wait_for("NOT EXISTS (SELECT " + rows + " AND active)",
                                                      stream_timeout));
        co_await candidate.run("SELECT pg_drop_replication_slot(slot_name) " + rows +
                               " AND pg_is_in_recovery()");
    }
    co_return candidate.result();
}

awaitable<order_result> seal_server(const order_target& target, const failover_order& order)
{
    sql_action standby{target, target.node};
    conninfo_edit edit{standby, std::nullopt};
    const auto restore_command = co_await reloadable_restore_command(standby);
    // This guard was set for a candidate that has been given up. The standby may be the next one.
    if (guards_timeline(restore_command, order.timeline)) co_await remove_archive_guard(standby);
    co_await edit.seal(order.text);
    auto result = edit.result();
    result.has_archive = !restore_command.empty();
    co_return result;
}

awaitable<order_result> unseal_server(const order_target& target, const failover_order& order)
{
    sql_action server{target, target.node};
    conninfo_edit edit{server, order.seal};
    if (order.node != order.other) {
        sql_action primary{target, target.other};
        const auto timeline = co_await timeline_of_primary(primary);
        if (!timeline) primary.fail("it is in recovery");
        if (!timeline) co_return primary.result();
        if (co_await check_fork(server, edit, primary, *timeline, order))
            co_return order_result{.cause = server.result().cause, .is_diverged = true};
    }
    co_await remove_archive_guard(server);
    if (order.node == order.other && order.prefers_file &&
        !(co_await edit.read_overridden()).empty()) {
        // Reset primary_conninfo on the primary, because scripts copy its postgresql.auto.conf to
        // the standbys, where it would override their own file.
        co_await edit.write(std::nullopt);
        co_return edit.result();
    }
    co_await edit.unseal();
    co_return edit.result();
}

}  // namespace pgtorii::ha
