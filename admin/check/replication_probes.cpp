#include "admin/check/replication_probes.hpp"

#include "config/text/text.hpp"
#include "ha/client/conninfo.hpp"
#include "ha/orders/demotion_actions_io.hpp"
#include "ha/orders/demotion_conninfo.hpp"
#include "ha/orders/sql_action_io.hpp"
#include "ha/view/number_text.hpp"

namespace pgtorii::admin::check {
namespace {

constexpr const char* replication_settings_query =
    "SELECT pg_catalog.current_setting('server_version_num'),"
    " pg_catalog.current_setting('synchronous_commit'),"
    " pg_catalog.current_setting('max_standby_streaming_delay'),"
    " pg_catalog.lower(pg_catalog.translate("
    "pg_catalog.current_setting('synchronized_standby_slots', true), '\"', ''))";

/// A list of name:flags. to_jsonb reads columns that older versions lack.
constexpr const char* slot_list_query =
    "SELECT pg_catalog.string_agg(pg_catalog.concat(slot_name, ':', slot_type = 'physical', active,"
    " (j ->> 'wal_status' = 'lost' OR j ->> 'conflicting' = 'true'"
    " OR j ->> 'invalidation_reason' IS NOT NULL) IS TRUE, (j ->> 'synced' = 'true') IS TRUE,"
    " restart_lsn IS NOT NULL), ',' ORDER BY slot_name)"
    " FROM pg_catalog.pg_replication_slots s, pg_catalog.to_jsonb(s) j"
    " WHERE j ->> 'temporary' IS DISTINCT FROM 'true'";

std::vector<slot_facts> slots_in(std::string_view list)
{
    std::vector<slot_facts> slots;
    for (const auto item : config::split_list(list, ',')) {
        const auto colon = item.find(':');
        const auto flags = item.substr(colon + 1);
        if (flags.size() != 5) continue;
        slots.push_back({.name = std::string{item.substr(0, colon)},
                         .is_physical = flags[0] == 't',
                         .is_active = flags[1] == 't',
                         .is_invalid = flags[2] == 't',
                         .is_synced = flags[3] == 't',
                         .retains_wal = flags[4] == 't'});
    }
    return slots;
}

}  // namespace

runtime::awaitable<replication_facts> ask_about_replication(ha::sql_connection& server)
{
    replication_facts facts;
    const auto version = co_await server.ask(replication_settings_query);
    if (version.empty()) co_return facts;
    facts.version = ha::number_from<int>(version, 10).value_or(0);
    facts.synchronous_commit = server.row()[1];
    facts.has_unlimited_delay = server.row()[2] == "-1";
    for (const auto name : config::split_list(server.row()[3], ','))
        facts.awaited_slots.emplace_back(name);
    const auto slot = co_await server.ask(
        "SELECT setting FROM pg_catalog.pg_settings WHERE name = 'primary_slot_name'");
    if (server.cause().empty() && !server.row().empty()) facts.slot_name = slot;
    const auto feedback =
        co_await server.ask("SELECT pg_catalog.current_setting('hot_standby_feedback') WHERE "
                            "pg_catalog.pg_is_in_recovery()");
    facts.lacks_feedback = feedback == "off";
    const auto list = co_await server.ask(slot_list_query);
    facts.slots = slots_in(list);
    facts.reload_error = co_await server.ask(ha::reload_error_query);
    co_return facts;
}

runtime::awaitable<bool> fails_to_follow(ha::order_target target)
{
    ha::sql_connection standby{target.home, target.node, target.tls, target.node.check_timeout};
    const auto own = co_await standby.ask("SELECT pg_catalog.current_setting('primary_conninfo')");
    const auto repointed = ha::conninfos_for_demotion(ha::without_seal(own), {}, target.other, {});
    if (repointed.empty()) co_return false;
    const auto result = co_await ha::try_replication(target, repointed.front());
    // In every language, the error of a failed program quotes its command.
    co_return result.cause.find("psql") != std::string::npos;
}

}  // namespace pgtorii::admin::check
