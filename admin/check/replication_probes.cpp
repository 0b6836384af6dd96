#include "admin/check/replication_probes.hpp"

#include "config/text/text.hpp"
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

}  // namespace

runtime::awaitable<replication_facts> read_replication_facts(ha::sql_connection& server)
{
    replication_facts facts;
    const auto version = co_await server.ask(replication_settings_query);
    if (version.empty()) co_return facts;
    facts.version = ha::number_from<int>(version, 10).value_or(0);
    facts.synchronous_commit = server.row()[1];
    facts.has_unlimited_replay_delay = server.row()[2] == "-1";
    for (const auto name : config::split_list(server.row()[3], ','))
        facts.synchronized_slots.emplace_back(name);
    const auto slot = co_await server.ask(
        "SELECT setting FROM pg_catalog.pg_settings WHERE name = 'primary_slot_name'");
    if (server.cause().empty() && !server.row().empty()) facts.slot_name = slot;
    const auto feedback =
        co_await server.ask("SELECT pg_catalog.current_setting('hot_standby_feedback') WHERE "
                            "pg_catalog.pg_is_in_recovery()");
    facts.lacks_standby_feedback = feedback == "off";
    facts.reload_error = co_await server.ask(ha::reload_error_query);
    co_return facts;
}

}  // namespace pgtorii::admin::check
