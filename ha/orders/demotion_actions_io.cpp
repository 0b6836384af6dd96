#include "ha/orders/demotion_actions_io.hpp"

#include "core/base/sql_text.hpp"
#include "core/runtime/log/log.hpp"
#include "ha/client/conninfo.hpp"
#include "ha/orders/demotion_conninfo.hpp"
#include "ha/orders/slot_actions_io.hpp"

#include <fmt/format.h>

#include <utility>

namespace pgtorii::ha {
namespace {

using runtime::awaitable;

/// Lists the settings with which a standby would not accept connections, or would not follow. It
/// reads the configuration files, since the restart applies them.
constexpr const char* incompatible_settings_query =
    "SELECT string_agg(name || ' = ' || quote_literal(setting), ', ') FROM"
    " (SELECT name, COALESCE((SELECT f.setting FROM pg_file_settings f WHERE lower(f.name) = s.name"
    " ORDER BY seqno DESC LIMIT 1), setting) AS setting FROM pg_settings s"
    " WHERE name ~ '^(hot_standby$|recovery_target|promote_)') s WHERE CASE"
    " WHEN name = 'hot_standby' THEN NOT setting::boolean"
    " WHEN name = 'recovery_target_timeline' THEN setting <> 'latest'"
    " WHEN name ~ '^recovery_target(_lsn|_name|_time|_xid)?$' THEN setting <> ''"
    " WHEN name = 'promote_trigger_file' AND setting <> '' THEN (pg_stat_file(setting, true)).size "
    "IS NOT NULL END";

/// Returns the replication slot for the old primary; empty if it is to have none. Its
/// primary_slot_name may have been copied from a standby that still uses that slot.
awaitable<std::string> choose_slot(sql_action& old, sql_action& candidate, int node)
{
    const std::string query = "SELECT current_setting('primary_slot_name')";
    const auto own = co_await old.ask(query);
    const auto candidates = co_await candidate.ask(query);
    if (own.empty() && candidates.empty()) co_return own;
    const auto is_taken = co_await candidate.ask(
        "SELECT active OR slot_type <> 'physical' FROM pg_replication_slots WHERE slot_name = " +
        quote_literal(own));
    // An inactive slot may belong to a standby that is down. The candidate then has a copy with the
    // default name.
    const auto other = default_slot_name(node);
    const std::string reserves =
        "SELECT restart_lsn IS NOT NULL FROM pg_replication_slots WHERE slot_name = ";
    const auto was_used = co_await old.ask(reserves + quote_literal(own));
    const auto has_other = co_await candidate.ask(reserves + quote_literal(other));
    const bool is_awaited = was_used == "t" && has_other == "t";
    co_return own.empty() || own == candidates || is_taken == "t" || is_awaited ? other : own;
}

/// Tests whether the host of `target.node` can open a replication connection with `conninfo`. Only
/// exit status 2 is a failure, so a host without psql passes.
awaitable<order_result> try_replication(const order_target& target, std::string conninfo)
{
    sql_action server{target, target.node};
    const auto lines = service_file_of(conninfo);
    if (lines.empty()) co_return server.result();
    const auto directory =
        co_await server.ask("SELECT setting FROM pg_config WHERE name = 'BINDIR'");
    co_await server.hide_statements();
    co_await server.run(replication_test_of(directory, lines, "test $status != 2"));
    co_return server.result();
}

}  // namespace

awaitable<order_result> prepare_demotion(order_target target, std::string name)
{
    if (auto slots = co_await check_failover_slots(target); !slots.is_done) co_return slots;
    // standby.signal must not be created unless it can be removed again.
    if (auto removed = co_await remove_standby_signal(target); !removed.is_done) co_return removed;
    std::string own;
    std::string candidates;
    {
        sql_action old{target, target.node};
        sql_action candidate{target, target.other};
        const auto unfit = co_await old.ask(incompatible_settings_query);
        if (!unfit.empty()) old.fail("it could not be a standby with " + unfit);
        own = co_await old.ask("SELECT current_setting('primary_conninfo')");
        candidates = co_await candidate.ask("SELECT current_setting('primary_conninfo')");
        if (old.has_failed()) co_return old.result();
        if (candidate.has_failed()) co_return candidate.result();
    }
    for (auto& conninfo : conninfos_for_demotion(own, candidates, target.other, name)) {
        auto result = co_await try_replication(target, conninfo);
        if (!result.is_done) continue;
        // This shortens the shutdown checkpoint, which clients have to wait for.
        sql_action old{target, target.node};
        co_await old.run("CHECKPOINT");
        result.conninfo = std::move(conninfo);
        co_return result;
    }
    co_return order_result{
        .cause = fmt::format("node {0} cannot open a replication connection to node {1}; see the "
                             "server log of node {0}, and set a working primary_conninfo there",
                             target.node.id, target.other.id)};
}

awaitable<order_result> demote_server(order_target target, std::string conninfo)
{
    sql_action old{target, target.node};
    sql_action candidate{target, target.other};
    const auto slot = co_await choose_slot(old, candidate, target.node.id);
    if (old.has_failed()) co_return old.result();
    const auto created = co_await create_slot(candidate, slot);
    if (candidate.has_failed()) co_return candidate.result();
    if (!slot.empty())
        co_await old.run("ALTER SYSTEM SET primary_slot_name = " + quote_literal(slot));
    // No reload follows, because it would write the password to the server's log.
    co_await old.hide_statements();
    co_await old.run("ALTER SYSTEM SET primary_conninfo = " + quote_literal(conninfo));
    const auto path =
        co_await old.ask("SELECT current_setting('data_directory') || '/standby.signal'");
    const auto slots = co_await old.ask(
        "SELECT string_agg(slot_name, ', ') FROM pg_replication_slots WHERE NOT temporary");
    co_await old.run("COPY (SELECT WHERE false) TO " + quote_literal(path));
    if (!slots.empty() && !old.has_failed())
        runtime::log::write(
            config::message_level::log, {},
            {.message = fmt::format("node {} keeps its replication slots as a standby: {}",
                                    target.node.id, slots),
             .hint = "pgtorii maintains the slots of backends and logical failover slots. Drop the "
                     "others if they stay "
                     "inactive: they retain WAL."});
    auto result = old.result();
    result.created_slot = created;
    co_return result;
}

awaitable<order_result> remove_standby_signal(order_target target)
{
    // The role cannot change between the check and the removal, because entering recovery ends all
    // sessions. COPY runs the program in the data directory.
    sql_action server{target, target.node};
    const auto is_standby = co_await server.ask("SELECT pg_is_in_recovery()");
    if (is_standby != "f") server.fail("it is in recovery");
    co_await server.run(
        "COPY (SELECT WHERE false) TO PROGRAM 'rm -f standby.signal && { sync . || true; }'");
    co_return server.result();
}

}  // namespace pgtorii::ha
