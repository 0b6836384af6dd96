#include "ha/orders/server_actions_io.hpp"

#include "core/base/sql_text.hpp"
#include "ha/orders/archive_guard_io.hpp"
#include "ha/orders/demotion_actions_io.hpp"
#include "ha/orders/follow_actions_io.hpp"
#include "ha/orders/slot_actions_io.hpp"
#include "ha/orders/standby_names_io.hpp"

#include <fmt/format.h>

namespace pgtorii::ha {
namespace {

using namespace std::chrono_literals;
using runtime::awaitable;

constexpr clock::duration pg_promote_timeout = 7s;
/// Transactions of direct clients get this long to end on an old primary.
constexpr clock::duration open_transaction_timeout = 1s;

awaitable<order_result> promote_server(const order_target& target)
{
    sql_action standby{target, target.node};
    const auto is_standby = co_await standby.ask("SELECT pg_is_in_recovery()");
    const bool is_sent = is_standby == "t";
    // Poll here instead of using pg_promote(true), which checks only every 100 ms.
    if (is_sent) co_await standby.run("SELECT pg_promote(false)");
    const bool had_no_effect = standby.has_failed() && (!is_sent || !standby.is_broken());
    static_cast<void>(co_await standby.wait_for("NOT pg_is_in_recovery()", pg_promote_timeout));
    auto result = standby.result();
    result.had_no_effect = had_no_effect;
    co_return result;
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

/// Makes the old primary read-only. pgtorii.fenced shows that pgtorii did so, and is set first and
/// reset last.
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
            "pg_conf_load_time() <> " + quote_literal(loaded), open_transaction_timeout));
    }
    // End the transactions that began before the reload, because they could still commit.
    const std::string older = "FROM pg_stat_activity WHERE backend_type = 'client backend' AND"
                              " pid <> pg_backend_pid() AND (backend_xid IS NOT NULL OR xact_start "
                              "< pg_conf_load_time())";
    if (!co_await primary.wait_for("NOT EXISTS (SELECT " + older + ")", open_transaction_timeout))
        co_await primary.run("SELECT pg_terminate_backend(pid) " + older);
    co_await primary.require_valid_files();  // or else the reload has changed nothing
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
                                  open_transaction_timeout))
        server.fail("pgtorii.fenced is still set");
    co_return server.result();
}

/// Flushes the primary's WAL and returns its end. That LSN includes transactions with
/// synchronous_commit = off.
awaitable<order_result> flush_position(const order_target& target)
{
    sql_action primary{target, target.node};
    const auto lsn = co_await primary.flush_wal("switchover");
    auto result = primary.result();
    result.lsn = lsn;
    co_return result;
}

}  // namespace

awaitable<order_result> run_sql_order(order_target target, failover_order order)
{
    using enum failover_order::kind;
    switch (order.what) {
    case check:
        if (auto slots = co_await check_failover_slots(target); !slots.is_done) co_return slots;
        co_return co_await check_replication(target, order);
    case fence: co_return co_await fence_server(target, order.other);
    case unfence: co_return co_await unfence_server(target);
    case position: co_return co_await flush_position(target);
    case promote: co_return co_await promote_server(target);
    case follow: co_return co_await follow_server(target, order);
    case end_follow: co_return co_await remove_archive_guard(target);
    case seal: co_return co_await seal_server(target, order);
    case unseal: co_return co_await unseal_server(target, order);
    case guard_archive: co_return co_await guard_archive_before_promotion(target, order);
    case lock_standby_names: co_return co_await take_standby_names_lock(target);
    case set_standby_names: co_return co_await change_standby_names(target, order);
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
