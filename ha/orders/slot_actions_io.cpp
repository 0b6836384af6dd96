#include "ha/orders/slot_actions_io.hpp"

#include "core/runtime/log/log.hpp"

#include <fmt/ranges.h>

namespace pgtorii::ha {
namespace {

using runtime::awaitable;

/// Whether the standby streams from the server in its primary_conninfo. After a change of that
/// setting, the old WAL receiver runs until replay has caught up, and probes show it even longer.
awaitable<bool> streams_from_configured_sender(const order_target& target)
{
    sql_action standby{target, target.other};
    const std::string row = " FROM pg_stat_wal_receiver WHERE status = 'streaming'";
    const auto host = co_await standby.ask("SELECT sender_host" + row);
    const auto port = co_await standby.ask("SELECT sender_port" + row);
    const auto setting = co_await standby.ask("SELECT current_setting('primary_conninfo')");
    auto options = read_conninfo(setting).value_or(conninfo_options{});
    options.try_emplace("port", "5432");
    const auto lists = [&](const char* name, const std::string& value) {
        return ("," + options[name] + ",").find("," + value + ",") != std::string::npos;
    };
    co_return !host.empty() && (lists("host", host) || lists("hostaddr", host)) &&
        lists("port", port);
}

/// The query yields the name if it has created the slot.
std::string slot_creation_query(const std::string& name, bool reserves_wal)
{
    return fmt::format("SELECT (pg_create_physical_replication_slot({0}, {1})).slot_name WHERE NOT"
                       " EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = {0})",
                       quote_literal(name), reserves_wal);
}

/// Applies one change to a replication slot. Returns false if the change no longer applies.
awaitable<bool> change_slot(sql_action& server, const slot_change& change, bool in_recovery)
{
    using enum slot_change::kind;
    const auto role = fmt::format(" AND pg_is_in_recovery() = {}", in_recovery);
    const auto row = fmt::format(
        " FROM pg_replication_slots s WHERE slot_name = {} AND NOT active AND {}{}",
        quote_literal(change.name),
        change.what == drop_logical ? "failover AND NOT synced" : "slot_type = 'physical'", role);
    std::string done;
    if (change.what == create) {
        done = co_await server.ask(slot_creation_query(change.name, true) + role);
    } else if (change.what != advance) {
        // Drop and create in one query, so that a lost connection leaves no standby without its
        // slot.
        auto sql = "SELECT slot_name, pg_drop_replication_slot(slot_name)" + row;
        // Recheck that the primary's slot is invalid: another action may have replaced it since it
        // was read.
        if (!in_recovery && change.lsn == 0) sql += fmt::format(" AND {}", invalid_slot_condition);
        if (change.what == replace) sql += ";" + slot_creation_query(change.name, change.lsn != 0);
        done = co_await server.ask(std::move(sql));
    }
    if (change.lsn != 0) {
        done += co_await server.ask(fmt::format(
            "SELECT pg_replication_slot_advance(slot_name, {0}){1} AND restart_lsn < {0}",
            fmt::format("'{:X}/{:X}'", change.lsn >> 32, change.lsn & 0xFFFFFFFF), row));
    }
    co_return !done.empty();
}

/// Changes synchronized_standby_slots. pgtorii.standby_slots saves the administrator's value, and
/// is set first and reset last so that this value is never lost.
awaitable<void> set_standby_slots(sql_action& server, const standby_slots_change& change)
{
    co_await server.run("SET pgtorii.standby_slots = ''");  // ALTER SYSTEM wants a known name
    if (!change.note.empty())
        co_await server.run("ALTER SYSTEM SET pgtorii.standby_slots = " +
                            quote_literal(change.note));
    const auto value = change.value ? quote_literal(*change.value) : "DEFAULT";
    co_await server.run("ALTER SYSTEM SET synchronized_standby_slots = " + value);
    if (change.note.empty()) co_await server.run("ALTER SYSTEM RESET pgtorii.standby_slots");
    co_await server.run("RESET pgtorii.standby_slots; SELECT pg_reload_conf()");
}

awaitable<order_result> survey_slots(const order_target& target)
{
    order_result result{.is_done = true};
    std::optional<std::string> text;
    if (target.ask_quickly)
        text = co_await target.ask_quickly("SET LOCAL search_path = pg_catalog; " +
                                           slot_survey_query());
    if (!text) {
        sql_action server{target, target.node};
        text = co_await server.ask(slot_survey_query());
        result = server.result();
    }
    result.slots.survey = slot_survey_from(*text);
    co_return result;
}

/// A change that the server refuses does not hold up the others.
awaitable<order_result> change_slots(const order_target& target, const slot_request& request)
{
    std::optional<sql_action> server{std::in_place, target, target.node};
    order_result result{.is_done = true};
    slot_report report;
    for (const auto& each : request.changes) {
        if (co_await change_slot(*server, each, request.in_recovery))
            report.changes.push_back(each);
        if (!server->has_failed() || server->is_broken()) continue;
        result = server->result();
        server.emplace(target, target.node);
    }
    if (request.standby_slots) {
        co_await set_standby_slots(*server, *request.standby_slots);
        report.has_set_standby_slots = !server->has_failed();
    }
    if (server->has_failed()) result = server->result();
    result.slots = std::move(report);
    co_return result;
}

}  // namespace

awaitable<std::string> create_slot(sql_action& server, std::string name)
{
    if (name.empty()) co_return name;
    co_return co_await server.ask(
        fmt::format("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots s WHERE"
                    " slot_name = {} AND slot_type = 'physical' AND NOT active AND {};{}",
                    quote_literal(name), invalid_slot_condition, slot_creation_query(name, true)));
}

awaitable<order_result> check_failover_slots(const order_target& target)
{
    sql_action primary{target, target.node};
    sql_action candidate{target, target.other};
    const auto originals = co_await primary.ask(slot_rows_query());
    if (originals.empty()) co_return primary.result();
    const auto copies = co_await candidate.ask(slot_rows_query());
    const auto lost = unsynchronized_slots(slot_rows_from(originals), slot_rows_from(copies));
    if (lost.empty() || candidate.has_failed()) co_return candidate.result();
    co_return order_result{
        .cause = fmt::format(
            "node {} would lose the logical failover slots {:.200}; enable sync_replication_slots "
            "there and wait until they are synchronized, or drop them on node {}",
            target.other.id, fmt::format("{}", fmt::join(lost, ", ")), target.node.id)};
}

awaitable<order_result> run_slot_order(const order_target& target, const failover_order& order)
{
    if (order.what == failover_order::kind::maintain_slots) {
        if (order.slots.is_empty()) co_return co_await survey_slots(target);
        co_return co_await change_slots(target, order.slots);
    }
    if (order.text.empty()) {
        sql_action standby{target, target.other};
        auto name = co_await standby.ask("SELECT current_setting('primary_slot_name')::name");
        auto result = standby.result();
        result.slot_name = std::move(name);
        co_return result;
    }
    sql_action server{target, target.node};
    const auto row = "FROM pg_replication_slots WHERE slot_type = 'physical' AND slot_name = " +
                     quote_literal(order.text);
    const auto is_active = co_await server.ask("SELECT active " + row);
    bool drops = is_active == "f" && order.what == failover_order::kind::drop_slot;
    if (is_active == "f" && !drops && order.other >= 0) {
        sql_action standby{target, target.other};
        const auto names_other = co_await standby.ask(
            "SELECT current_setting('primary_slot_name') <> " + quote_literal(order.text));
        drops = names_other == "t";
    }
    if (drops && order.sender >= 0) drops = co_await streams_from_configured_sender(target);
    if (drops) co_await server.run("SELECT pg_drop_replication_slot(slot_name) " + row);
    auto result = server.result();
    result.is_slot_gone = result.is_done && (drops || is_active.empty());
    if (drops && result.is_done)
        runtime::log::write(config::message_level::log, {},
                            {.message = fmt::format("dropped replication slot \"{}\" on node {}",
                                                    order.text, order.node),
                             .detail = "pgtorii created it, and no standby needs it any more."});
    co_return result;
}

}  // namespace pgtorii::ha
