#include "admin/show/show_commands.hpp"

#include "admin/show/pool_tables.hpp"
#include "config/parameters/show.hpp"
#include "core/base/ascii.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace pgtorii::admin {

namespace {

/// A SHOW command of Pgpool-II, or our own.
struct pool_command {
    std::string_view name;
    result_table (*table)(const admin_source&);
    core::census_scope scope = core::census_scope::none;
    bool is_about_backends = false;
};

constexpr pool_command about_backends(std::string_view name,
                                      result_table (*table)(const admin_source&))
{
    return {.name = name, .table = table, .is_about_backends = true};
}

constexpr pool_command pool_commands[] = {
    {"pool_status", &pool_status_table},
    {"pool_pools", &pool_pools_table, core::census_scope::sessions},
    {"pool_processes", &pool_processes_table, core::census_scope::sessions},
    about_backends("pool_nodes", &pool_nodes_table),
    {"pool_version", &pool_version_table},
    {"pool_cache", &pool_cache_table},
    about_backends("pool_health_check_stats", &pool_health_check_stats_table),
    about_backends("pool_backend_stats", &pool_backend_stats_table),
    {"pool_pins", &pool_pins_table},
    about_backends("pool_recovery", &pool_recovery_table),
    about_backends("pool_failovers", &pool_failovers_table),
    about_backends("pool_watchdog", &pool_watchdog_table),
    {"pool_queries", &pool_queries_table, core::census_scope::queries},
};

protocol::pg_error refusal(std::string_view sqlstate, std::string message, std::string detail = {},
                           std::string hint = {})
{
    protocol::pg_error error;
    error.sqlstate = sqlstate;
    error.message = std::move(message);
    error.detail = std::move(detail);
    error.hint = std::move(hint);
    return error;
}

result_table rows_table(const std::vector<config::show_row>& rows)
{
    result_table table;
    table.columns = {"item", "value", "description"};
    for (const auto& row : rows) table.rows.push_back({row.item, row.value, row.description});
    return table;
}

std::string_view sqlstate_of(config::change_failure what)
{
    switch (what) {
    case config::change_failure::unknown_name: return protocol::sqlstate::undefined_object;
    case config::change_failure::not_in_session:
        return protocol::sqlstate::cant_change_runtime_param;
    case config::change_failure::bad_value: return protocol::sqlstate::invalid_parameter_value;
    case config::change_failure::denied: return "42501";
    }
    return protocol::sqlstate::internal_error;
}

/// A command that gives no rows.
result_table done(std::string tag)
{
    result_table table;
    table.tag = std::move(tag);
    return table;
}

/// PGPOOL SET CACHE DELETE: says whether there was one, in Pgpool-II's words.
protocol::pg_error forget_result(const core::local_commands::question& asked)
{
    const auto& sql = asked.statement.value;
    const bool is_gone = asked.cache && asked.cache->forget(asked.database, asked.user, sql);
    return {.severity = "NOTICE",
            .sqlstate = "00000",
            .message = fmt::format("query cache {} query: \"{}\"",
                                   is_gone ? "deleted." : "does not exist for", sql)};
}

show_answer reset_queries(const core::local_commands::question& asked, const admin_source& source)
{
    if (source.viewer) {
        return refusal("42501", "permission denied to reset the query statistics",
                       "Only superusers and the users in admin_users may reset them.");
    }
    asked.reset_queries();
    return done("RESET");
}

show_answer answer_to(const core::local_commands::question& asked, const admin_source& source)
{
    const auto& statement = asked.statement;
    if (statement.kind == routing::statement_kind::pgpool_reset && statement.name == "pool_queries")
        return reset_queries(asked, source);
    switch (statement.kind) {
    case routing::statement_kind::pool_show: return show_pool(statement.name, source);
    case routing::statement_kind::pgpool_show:
        return show_parameters(statement.name, source.settings, source.asker());
    case routing::statement_kind::pgpool_set:
    case routing::statement_kind::pgpool_reset: return change_parameter(asked, source.asker());
    case routing::statement_kind::pgpool_cache_delete: return done("SET");
    default:
        return refusal(protocol::sqlstate::feature_not_supported,
                       "this statement is not supported by pgtorii");
    }
}

}  // namespace

show_answer show_pool(std::string_view name, const admin_source& source)
{
    const auto found = std::ranges::find(pool_commands, name, &pool_command::name);
    if (found == std::end(pool_commands)) {
        return refusal(protocol::sqlstate::undefined_object,
                       fmt::format("unrecognized configuration parameter \"{}\"", name));
    }
    if (found->is_about_backends && source.settings.definition) {
        return refusal(
            protocol::sqlstate::feature_not_supported,
            fmt::format("SHOW {} is not supported in a database that has its own servers",
                        upper_case(name)),
            "pgtorii does not monitor the servers of a database definition.",
            "Use SHOW SERVERS in the admin console, or connect to a database of the "
            "backends.");
    }
    return found->table(source);
}

show_answer show_parameters(std::string_view name, const config::settings& settings,
                            config::privilege asker)
{
    const auto shown = config::show(settings, name, asker);
    if (const auto* const error = std::get_if<config::show_error>(&shown)) {
        // Pgpool-II's SQLSTATE for all of these is XX000, an internal error.
        return refusal(protocol::sqlstate::undefined_object, error->message, error->detail);
    }
    if (const auto* const rows = std::get_if<std::vector<config::show_row>>(&shown)) {
        return rows_table(*rows);
    }
    result_table table;
    table.columns = {std::string{name}};
    table.rows = {{std::get<std::string>(shown)}};
    return table;
}

show_answer change_parameter(const core::local_commands::question& asked, config::privilege asker)
{
    const auto& statement = asked.statement;
    if (statement.kind == routing::statement_kind::pgpool_reset && statement.name == "all") {
        asked.changes.clear();
        return done("RESET");
    }
    std::optional<std::string_view> wanted;
    if (statement.has_value) wanted = statement.value;
    // Pgpool-II's SQLSTATE for all of these is XX000, an internal error.
    if (auto failure = asked.changes.change(statement.name, wanted, asked.configured, asker)) {
        const auto* const detail =
            failure->what == config::change_failure::denied
                ? "Only superusers and the users in admin_users may make this change."
                : "";
        return refusal(sqlstate_of(failure->what), std::move(failure->told.message), detail,
                       std::move(failure->told.hint));
    }
    return done("SET");
}

core::census_scope show_commands::census_for(const routing::statement_facts& statement) const
{
    if (statement.kind != routing::statement_kind::pool_show) return core::census_scope::none;
    const auto found = std::ranges::find(pool_commands, statement.name, &pool_command::name);
    return found != std::end(pool_commands) ? found->scope : core::census_scope::none;
}

std::optional<protocol::pg_error> show_commands::answer(const question& asked,
                                                        protocol::message_buffer& out) const
{
    const auto counts = counters_.snapshot();
    const auto pins = pins_.all();
    const auto checks = checks_.all();
    const auto failovers = failovers_.all();
    const bool is_administrator =
        asked.is_superuser || asked.settings.admin_users.contains(std::string{asked.login_user});
    admin_source source{.view = asked.view,
                        .settings = asked.settings,
                        .counters = counts,
                        .session_balanced_node = asked.balanced_node,
                        .pins = pins,
                        .checks = checks,
                        .recovery = recovery_.get(),
                        .failovers = failovers,
                        .everybody = asked.everybody,
                        .watchdog = watchdogs_.get(),
                        .cache = core::report_of(asked.cache)};
    if (!is_administrator) source.viewer.emplace(asked.login_user, asked.user);
    // The only one that tells something besides.
    if (asked.statement.kind == routing::statement_kind::pgpool_cache_delete)
        out.notice_response(forget_result(asked));
    auto made = answer_to(asked, source);
    if (auto* const error = std::get_if<protocol::pg_error>(&made)) return std::move(*error);
    encode(std::get<result_table>(made), out);
    return std::nullopt;
}

}  // namespace pgtorii::admin
