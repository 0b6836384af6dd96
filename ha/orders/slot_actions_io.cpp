#include "ha/orders/slot_actions_io.hpp"

#include "core/runtime/log.hpp"

namespace pgtorii::ha {
namespace {

using runtime::awaitable;

/// Whether the standby streams from the server in its primary_conninfo. After a change of that
/// setting, the old WAL receiver runs until replay has caught up, and probes show it even longer.
awaitable<bool> has_settled(const order_target& target)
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

}  // namespace

runtime::awaitable<std::string> create_slot(sql_action& server, std::string name)
{
    if (name.empty()) co_return name;
    const auto created = co_await server.ask(
        fmt::format("SELECT pg_create_physical_replication_slot({0}, true) WHERE NOT EXISTS"
                    " (SELECT FROM pg_replication_slots WHERE slot_name = {0})",
                    quote_literal(name)));
    co_return created.empty() ? created : name;
}

awaitable<order_result> run_slot_order(const order_target& target, const failover_order& order)
{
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
    if (drops && order.sender >= 0) drops = co_await has_settled(target);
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
