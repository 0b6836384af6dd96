#include "ha/orders/server_actions_io.hpp"

#include "core/base/sql_text.hpp"
#include "ha/client/conninfo.hpp"
#include "ha/orders/demotion_actions_io.hpp"
#include "ha/orders/slot_actions_io.hpp"

#include <fmt/format.h>

namespace pgtorii::ha {
namespace {

using namespace std::chrono_literals;
using runtime::awaitable;

/// A standby retries every wal_retrieve_retry_interval, 5 s by default.
constexpr clock::duration stream_limit = 7s;
/// Transactions of direct clients get this long to end on an old primary.
constexpr clock::duration transaction_limit = 1s;

awaitable<order_result> promote_server(const order_target& target)
{
    sql_action standby{target, target.node};
    const auto is_standby = co_await standby.ask("SELECT pg_is_in_recovery()");
    const bool is_sent = is_standby == "t";
    // The server's own wait polls every 100 ms.
    if (is_sent) co_await standby.run("SELECT pg_promote(false)");
    const bool had_no_effect = standby.has_failed() && (!is_sent || !standby.is_broken());
    static_cast<void>(co_await standby.wait_for("NOT pg_is_in_recovery()", stream_limit));
    auto result = standby.result();
    result.had_no_effect = had_no_effect;
    co_return result;
}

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
    if (!co_await standby.wait_for(condition, stream_limit))
        standby.fail(fmt::format("it does not stream from node {}; its server log gives the cause",
                                 target.other.id));
    const auto end = co_await standby.ask("SELECT pg_last_wal_receive_lsn()");
    if (standby.has_failed()) co_return;
    if (!co_await candidate.wait_for("pg_last_wal_receive_lsn() >= " + quote_literal(end),
                                     stream_limit))
        candidate.fail(fmt::format("it lacks WAL that node {} has", target.node.id));
}

/// Drops the slot of a standby that can't stream. Each of its attempts holds the slot for a moment.
awaitable<bool> drop_unused_slot(const order_target& target, std::string slot_row)
{
    constexpr int attempt_count_max = 10;
    for (int i = 0; i < attempt_count_max; ++i) {
        sql_action sender{target, target.other};
        if (!co_await sender.wait_for("NOT EXISTS (SELECT " + slot_row + " AND active)",
                                      stream_limit))
            break;
        co_await sender.run("SELECT pg_drop_replication_slot(slot_name) " + slot_row);
        if (!sender.has_failed()) co_return true;
    }
    co_return false;
}

awaitable<order_result> follow_server(const order_target& target, const failover_order& order)
{
    const auto& to = target.other;
    sql_action standby{target, target.node};
    sql_action sender{target, to};
    const auto before = co_await standby.ask("SELECT current_setting('primary_conninfo')");
    if (before.empty()) standby.fail("primary_conninfo is empty");
    const auto slot = co_await standby.ask("SELECT current_setting('primary_slot_name')");
    const auto slot_row = "FROM pg_replication_slots WHERE slot_name = " + quote_literal(slot);
    const auto file = co_await sender.ask(
        "SELECT pg_walfile_name(pg_current_wal_lsn()) WHERE NOT pg_is_in_recovery()");
    auto created = co_await create_slot(sender, slot);
    if (sender.has_failed()) co_return sender.result();
    co_await standby.set_conninfo(conninfo_to(before, to.hostname, to.port));
    if (order.sender >= 0 && !standby.has_failed()) {
        // Until it has replayed all it has, a standby keeps its WAL receiver on the old sender.
        sql_action old{target, target.sender};
        co_await old.run("SELECT pg_terminate_backend(pid) FROM pg_stat_replication WHERE "
                         "lower(application_name) = " +
                         quote_literal(order.names.at(0)));
    }
    const auto timeline = timeline_from(file);
    if (!timeline) {
        co_await await_candidate(target, standby, sender);
    } else if (!co_await standby.wait_for(streams_from_server(to, *timeline), stream_limit)) {
        const auto replayed = co_await standby.ask("SELECT pg_last_wal_replay_lsn()");
        // A standby that is past the fork will never use its slot.
        const bool is_useless =
            standby.has_failed() || (order.fork_lsn != 0 && lsn_from(replayed) > order.fork_lsn);
        bool stays = !slot.empty();
        if (is_useless && !created.empty()) stays = !co_await drop_unused_slot(target, slot_row);
        if (!stays) created.clear();
        standby.fail(
            fmt::format("it does not stream from node {}{}", to.id,
                        stays ? fmt::format(", where its slot \"{}\" retains WAL", slot) : ""));
    }
    auto result = standby.has_failed() ? standby.result() : sender.result();
    if (!timeline) result.conninfo = before;
    result.created_slot = created;
    co_return result;
}

awaitable<order_result> restore_sender(const order_target& target, const failover_order& order)
{
    sql_action standby{target, target.node};
    const auto present = co_await standby.ask("SELECT current_setting('primary_conninfo')");
    const auto previous =
        order.conninfo.empty() ? conninfo_to(present, order.text, order.port) : order.conninfo;
    if (!order.text.empty() && !present.empty()) co_await standby.set_conninfo(previous);
    if (standby.has_failed()) co_return standby.result();
    sql_action candidate{target, target.other};
    for (const auto& slot : order.names) {
        const auto rows =
            "FROM pg_replication_slots WHERE slot_type = 'physical' AND slot_name = " +
            quote_literal(slot);
        static_cast<void>(co_await candidate.wait_for("NOT EXISTS (SELECT " + rows + " AND active)",
                                                      stream_limit));
        co_await candidate.run("SELECT pg_drop_replication_slot(slot_name) " + rows +
                               " AND pg_is_in_recovery()");
    }
    co_return candidate.result();
}

/// Evaluates the candidate's pg_hba.conf for each standby. A rule that can't be evaluated in SQL
/// (a host name, a group, a pattern) is taken to admit it: the move itself is the final check.
awaitable<order_result> check_replication(const order_target& target, const failover_order& order)
{
    sql_action primary{target, target.node};
    sql_action candidate{target, target.other};
    for (const auto& name : order.names) {
        const auto row =
            "FROM pg_stat_replication WHERE lower(application_name) = " + quote_literal(name) +
            " ORDER BY pid LIMIT 1";
        const auto address = co_await primary.ask("SELECT client_addr " + row);
        const auto user = co_await primary.ask("SELECT usename " + row);
        if (address.empty() || target.other.hostname.starts_with('/')) continue;
        const auto method = co_await candidate.ask(fmt::format(
            "SELECT auth_method FROM (SELECT *, user_name && ARRAY['all', {0}] AS is_user,"
            " CASE WHEN netmask IS NULL THEN NULLIF(address = 'all', false)"
            " WHEN family(address::inet) <> family({1}) THEN false"
            " ELSE ({1} & netmask::inet) = (address::inet & netmask::inet) END AS is_host"
            " FROM pg_hba_file_rules WHERE type <> 'local' AND 'replication' = ANY (database)) r"
            " WHERE CASE auth_method WHEN 'reject' THEN type = 'host' AND is_user AND is_host"
            " ELSE (is_user OR user_name::text ~ '[+/]') AND is_host IS NOT FALSE END LIMIT 1",
            quote_literal(user), quote_literal(address) + "::inet"));
        if (method.empty() || method == "reject")
            candidate.fail(
                fmt::format("pg_hba.conf allows no replication connection of user \"{}\" from {}",
                            user, address));
    }
    co_return primary.has_failed() ? primary.result() : candidate.result();
}

/// pgtorii.fenced marks the setting as ours. It is set first and reset last.
awaitable<order_result> fence_server(const order_target& target, int timeline)
{
    sql_action primary{target, target.node};
    const auto is_read_only =
        co_await primary.ask("SELECT setting = 'on' AND source = 'configuration file' FROM "
                             "pg_settings WHERE name = 'default_transaction_read_only'");
    if (is_read_only != "t") {
        co_await primary.run("SET pgtorii.fenced = ''");  // ALTER SYSTEM wants a known name
        co_await primary.run(fmt::format("ALTER SYSTEM SET pgtorii.fenced = {}", timeline));
        co_await primary.run("ALTER SYSTEM SET default_transaction_read_only = on");
        const auto loaded = co_await primary.ask("SELECT pg_conf_load_time(), pg_reload_conf()");
        static_cast<void>(co_await primary.wait_for(
            "pg_conf_load_time() <> " + quote_literal(loaded), transaction_limit));
    }
    // A transaction that began before the reload could still commit.
    const std::string older = "FROM pg_stat_activity WHERE backend_type = 'client backend' AND"
                              " pid <> pg_backend_pid() AND (backend_xid IS NOT NULL OR xact_start "
                              "< pg_conf_load_time())";
    if (!co_await primary.wait_for("NOT EXISTS (SELECT " + older + ")", transaction_limit))
        co_await primary.run("SELECT pg_terminate_backend(pid) " + older);
    co_return primary.result();
}

awaitable<order_result> unfence_server(const order_target& target)
{
    sql_action server{target, target.node};
    const auto is_ours = co_await server.ask(
        "SELECT EXISTS (SELECT FROM pg_file_settings WHERE name = 'pgtorii.fenced')");
    if (is_ours == "t") {
        co_await server.run("ALTER SYSTEM RESET default_transaction_read_only");
        co_await server.run("SET pgtorii.fenced = ''");
        co_await server.run("ALTER SYSTEM RESET pgtorii.fenced");
        co_await server.run("RESET pgtorii.fenced");
    }
    co_await server.run("SELECT pg_reload_conf()");
    if (!co_await server.wait_for("COALESCE(current_setting('pgtorii.fenced', true), '') = ''",
                                  transaction_limit))
        server.fail("pgtorii.fenced is still set");
    co_return server.result();
}

/// The commit flushes all earlier WAL, also that of transactions with synchronous_commit = off.
awaitable<order_result> flush_position(const order_target& target)
{
    sql_action primary{target, target.node};
    co_await primary.run("SET default_transaction_read_only = off");
    const auto text =
        co_await primary.ask("SELECT pg_logical_emit_message(true, 'pgtorii', 'switchover')");
    const auto lsn = lsn_from(text);
    if (!lsn) primary.fail("it reports no WAL position");
    auto result = primary.result();
    result.lsn = lsn.value_or(0);
    co_return result;
}

}  // namespace

awaitable<order_result> run_sql_order(order_target target, failover_order order)
{
    using enum failover_order::kind;
    switch (order.what) {
    case check: co_return co_await check_replication(target, order);
    case fence: co_return co_await fence_server(target, order.other);
    case unfence: co_return co_await unfence_server(target);
    case position: co_return co_await flush_position(target);
    case promote: co_return co_await promote_server(target);
    case follow: co_return co_await follow_server(target, order);
    case restore: co_return co_await restore_sender(target, order);
    case check_demotion: co_return co_await prepare_demotion(target, order.text);
    case demote: co_return co_await demote_server(target, order.conninfo);
    case undo_demotion: co_return co_await remove_standby_signal(target);
    case check_slot:
    case maintain_slots:
    case drop_slot: co_return co_await run_slot_order(target, order);
    case stop_restart:
    case command:
    case leave:
    case close:
    case delegate: break;
    }
    co_return order_result{.is_done = false, .cause = "action cannot be performed with SQL"};
}

}  // namespace pgtorii::ha
