#include "ha/recovery/recovery_queries.hpp"

#include <array>
#include <string>

namespace pgtorii::ha {

void recovery_queries::disable_timeouts()
{
    // Go through pg_settings, because transaction_timeout exists only in PostgreSQL 17 and later.
    begin_question().query(
        "SELECT pg_catalog.set_config(name, '0', false) FROM pg_catalog.pg_settings"
        " WHERE name IN ('statement_timeout', 'transaction_timeout')");
}

/// The call is unqualified because the extension may be in any schema. The arguments are bound as
/// parameters.
void recovery_queries::run_first_stage(const recovery_plan& plan)
{
    const auto& source = plan.source;
    const auto& target = plan.target;
    const auto source_port = std::to_string(source.port);
    const auto target_node = std::to_string(target.node);
    const auto target_port = std::to_string(target.port);
    const std::array<std::optional<std::string_view>, 7> values{plan.first_stage_command,
                                                                target.hostname_for_scripts(),
                                                                target.data_directory,
                                                                source_port,
                                                                target_node,
                                                                target_port,
                                                                source.hostname_for_scripts()};
    call("SELECT pgpool_recovery($1::text, $2::text, $3::text, $4::text, $5::integer, $6::text,"
         " $7::text)",
         values);
}

void recovery_queries::start_target(const recovery_plan& plan)
{
    const std::array<std::optional<std::string_view>, 2> values{plan.target.hostname_for_scripts(),
                                                                plan.target.data_directory};
    call("SELECT pgpool_remote_start($1::text, $2::text)", values);
}

void recovery_queries::call(std::string_view text, parameters values)
{
    begin_question().parse({}, text).bind({}, {}, values).execute({}).sync();
}

}  // namespace pgtorii::ha
