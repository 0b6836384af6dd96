#include "ha/recovery/recovery_queries.hpp"

#include <string>

namespace pgtorii::ha::recovery_queries {

void disable_timeouts(sql_client& client)
{
    // Go through pg_settings, because transaction_timeout exists only in PostgreSQL 17 and later.
    client.query("SELECT pg_catalog.set_config(name, '0', false) FROM pg_catalog.pg_settings"
                 " WHERE name IN ('statement_timeout', 'transaction_timeout')");
}

/// The call is unqualified because the extension may be in any schema. The arguments are bound as
/// parameters.
void run_first_stage(sql_client& client, const recovery_plan& plan)
{
    constexpr std::string_view call = "SELECT pgpool_recovery($1::text, $2::text, $3::text,"
                                      " $4::text, $5::integer, $6::text, $7::text)";
    const auto& source = plan.source;
    const auto& target = plan.target;
    const auto source_port = std::to_string(source.port);
    const auto target_node = std::to_string(target.node);
    const auto target_port = std::to_string(target.port);
    client.execute({{.text = call,
                     .parameters = {plan.first_stage_command, target.hostname_for_scripts(),
                                    target.data_directory, source_port, target_node, target_port,
                                    source.hostname_for_scripts()}}});
}

void start_target(sql_client& client, const recovery_plan& plan)
{
    client.execute(
        {{.text = "SELECT pgpool_remote_start($1::text, $2::text)",
          .parameters = {plan.target.hostname_for_scripts(), plan.target.data_directory}}});
}

}  // namespace pgtorii::ha::recovery_queries
