#include "admin/commands/parameter_command.hpp"

#include "admin/cli/arguments.hpp"
#include "admin/commands/server_restart.hpp"
#include "admin/parameters/parameter_sync.hpp"
#include "config/text/text.hpp"
#include "core/base/ascii.hpp"
#include "core/base/sql_text.hpp"
#include "ha/view/number_text.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <exception>
#include <ranges>

namespace pgtorii::admin::control {
namespace {

using parameters::limit_of;
using parameters::parameter_error;
using parameters::server_session;
using parameters::value_map;
using runtime::awaitable;

/// Records all changes in one transaction.
awaitable<> record_changes(server_session& primary, parameters::change_map changes)
{
    const auto role =
        co_await primary.ask("SELECT quote_ident(rolname) FROM pg_roles WHERE oid = 10");
    std::string sql;
    for (const auto& [name, value] : changes)
        sql += parameters::record_statement(role, name, value) + ';';
    co_await primary.ask(sql);
}

/// Returns the key under which parameter_command::list() names the server; empty if the value is in
/// effect there.
std::string_view obstacle_of(const parameters::server_state& state, const value_map& recorded,
                             const std::string& name)
{
    if (parameters::is_standby_limit(name))
        return limit_of(state.running, name) == limit_of(recorded, name) ? "" : "needs_restart";
    if (parameters::changes_between(state.stored, recorded).contains(name)) return "not_set";
    return state.pending_restart.contains(name) ? "needs_restart" : "";
}

}  // namespace

value_map parse_assignments(std::span<const std::string> operands, bool has_values)
{
    value_map values;
    for (const std::string_view each : operands) {
        const auto equals = each.find('=');
        const auto name = lower_case(config::trimmed(each.substr(0, equals)));
        if (!parameters::is_parameter_name(name) || has_values == (equals == each.npos))
            throw bad_usage{fmt::format("expected {}, but found {}",
                                        has_values ? "PARAMETER=VALUE" : "a parameter's name",
                                        config::in_quotes(each))};
        const auto value = has_values ? config::trimmed(each.substr(equals + 1)) : "";
        if (std::ranges::any_of(value, [](unsigned char byte) { return byte < ' '; }))
            throw bad_usage{fmt::format("the value of {} contains a control character", name)};
        if (!values.emplace(name, value).second)
            throw bad_usage{fmt::format("parameter {} is given twice", name)};
    }
    return values;
}

void parameter_command::require_safe_word(const std::string& name, const std::string& word) const
{
    if (name == "wal_level" && word == "minimal")
        throw parameter_error{"replication does not work with wal_level = minimal"};
    if ((name == "full_page_writes" || name == "wal_log_hints") && word != "on")
        throw parameter_error{fmt::format("pg_rewind requires {} = on", name)};
    if (name == "synchronous_commit" &&
        site_.settings().synchronous_mode != config::sync_mode::off && word != "on" &&
        !word.starts_with("remote_"))
        throw parameter_error{
            "synchronous_mode requires synchronous_commit = on, remote_write or remote_apply",
            "Set it for the roles or transactions whose commits may be lost."};
}

awaitable<> parameter_command::require_safe_number(server_session& primary, std::string name,
                                                   std::string value) const
{
    const auto number = ha::number_from<std::uint32_t>(value, 10);
    // PostgreSQL reads a leading zero as the mark of an octal number.
    if (!number || std::to_string(*number) != value)
        throw parameter_error{fmt::format("the value of {} must be a decimal number", name)};
    const auto is_valid = co_await primary.ask(fmt::format(
        "SELECT {} BETWEEN min_val::int AND max_val::int FROM pg_settings WHERE name = {}", value,
        quote_literal(name)));
    if (is_valid != "t")
        throw parameter_error{fmt::format("{} is outside the valid range for {}", value, name)};
    // Each standby needs one of each, and a base backup needs two.
    const auto count_min = items(site_.servers(), "servers").size() + 1;
    if ((name == "max_wal_senders" || name == "max_replication_slots") && *number < count_min)
        throw parameter_error{fmt::format("{} must be at least {}", name, count_min)};
}

/// Refuses a change that leaves too few connections for the pools, unless it leaves no fewer.
awaitable<> parameter_command::require_connections(server_session& primary, value_map values) const
{
    constexpr int own_connection_count = 7;
    const auto usable = [](const value_map& settings) {
        const auto number = [&](const char* name) {
            return static_cast<std::int64_t>(limit_of(settings, name));
        };
        return number("max_connections") - number("superuser_reserved_connections") -
               number("reserved_connections");
    };
    auto before = co_await primary.ask_pairs(parameters::recorded_query);
    before.insert_range(co_await primary.ask_pairs(
        "SELECT name, setting FROM pg_settings WHERE name ~ '_connections$'"));
    values.insert_range(before);
    const std::int64_t needed =
        std::int64_t{site_.settings().num_init_children} * site_.settings().max_pool +
        own_connection_count;
    if (usable(values) < std::min(needed, usable(before)))
        throw parameter_error{
            fmt::format("pgtorii may need {} connections to a server, but only {} would remain",
                        needed, usable(values)),
            "First lower num_init_children or max_pool."};
}

/// Returns true if only a start of a server shows whether the value works.
awaitable<bool> parameter_command::validate(server_session& primary, std::string name,
                                            std::string value) const
{
    const auto scope = parameters::scope_of(name);
    if (scope == parameters::parameter_scope::host)
        throw parameter_error{fmt::format("parameter \"{}\" belongs to one server", name),
                              "Set it on each server."};
    if (scope == parameters::parameter_scope::pgtorii)
        throw parameter_error{
            fmt::format("parameter \"{}\" is set by pgtorii, or failover depends on it", name)};
    const auto row = "FROM pg_settings WHERE lower(name) = " + quote_literal(name);
    const auto context = co_await primary.ask("SELECT context " + row);
    if (context.empty())
        throw parameter_error{fmt::format("unrecognized configuration parameter \"{}\"", name),
                              "For a parameter of an extension, first preload its library, and run "
                              "pgtorii restart-servers."};
    require_safe_word(name, lower_case(value));
    if (parameters::is_standby_limit(name) || name == "max_replication_slots" ||
        name.ends_with("reserved_connections"))
        co_await require_safe_number(primary, name, value);
    // A reload ignores invalid TLS settings, with which no server starts.
    co_return context == "postmaster" || name.starts_with("ssl");
}

awaitable<> parameter_command::set(value_map values, bool tries_restart)
{
    if (!site_.settings().synchronize_parameters)
        throw parameter_error{"synchronize_parameters is off",
                              "Turn it on in pgpool.conf on every pgtorii host, and reload."};
    auto primary = co_await site_.lock_primary();
    const auto state = co_await primary.read_state();
    const auto recorded = co_await primary.ask_pairs(parameters::recorded_query);
    value_map to_try;
    bool needs_restart = false;
    for (const auto& [name, value] : values) {
        const bool affects_start = co_await validate(primary, name, value);
        // No standby can run with a lower limit than the primary's.
        if (parameters::is_standby_limit(name) &&
            limit_of(values, name) <= limit_of(state.running, name))
            continue;
        to_try[name] = value;
        const bool is_new = !recorded.contains(name) || recorded.at(name) != value;
        needs_restart = needs_restart || (affects_start && is_new && tries_restart);
    }
    co_await require_connections(primary, values);
    const auto standbys = site_.standbys();
    if (needs_restart && (standbys.empty() || !site_.has_supervisors()))
        throw parameter_error{
            "no standby with a supervisor can try a start with the new values",
            "If you are sure that the servers start with them, use --no-restart."};
    if (const auto problem = needs_restart ? site_.first_problem() : ""; !problem.empty())
        throw parameter_error{"no standby is restarted for a trial while there is a problem: " +
                                  problem,
                              "Correct what \"pgtorii status\" shows, or use --no-restart."};
    server_restart trial{site_, standbys.empty() ? primary.id() : standbys.back()};
    // A primary gets a new limit only from pgtorii restart-servers.
    if (standbys.empty())
        std::erase_if(to_try,
                      [](const auto& each) { return parameters::is_standby_limit(each.first); });
    const auto tried = co_await trial.try_values(to_try);
    if (needs_restart) co_await trial.restart();
    for (const auto& [name, value] : tried) values[name] = value;
    std::string cause;
    try {
        co_await record_changes(primary, parameters::change_map(values.begin(), values.end()));
    } catch (const parameter_error& error) {
        cause = error.what();
    }
    if (!cause.empty()) {
        co_await trial.undo();
        throw parameter_error{"could not record the new values: " + cause,
                              "\"pgtorii set-parameter\" shows whether they were committed."};
    }
    co_await trial.keep();
    co_await distribute(primary);
}

awaitable<> parameter_command::distribute(server_session& primary) const
{
    parameters::parameter_sync sync;
    co_await sync.read_primary(primary);
    auto nodes = site_.standbys();
    nodes.push_back(primary.id());
    for (const int node : nodes) {
        try {
            auto server = site_.connect(node);
            co_await sync.update(server);
        } catch (const parameter_error& error) {
            site_.tell(fmt::format("WARNING:  {}", config::printable(error.what())));
        }
    }
}

awaitable<> parameter_command::forget(value_map names)
{
    auto primary = co_await site_.lock_primary();
    const auto recorded = co_await primary.ask_pairs(parameters::recorded_query);
    parameters::change_map changes;
    for (const auto& name : std::views::keys(names)) {
        if (!recorded.contains(name))
            site_.tell(fmt::format("WARNING:  parameter \"{}\" is not recorded", name));
        changes[name] = std::nullopt;
    }
    co_await record_changes(primary, changes);
}

awaitable<json::array> parameter_command::list()
{
    auto primary = site_.connect(site_.primary());
    const auto recorded = co_await primary.ask_pairs(parameters::recorded_query);
    json::array listed;
    for (const auto& [name, value] : recorded)
        listed.push_back(json::object{{"name", name},
                                      {"value", value},
                                      {"needs_restart", json::array()},
                                      {"not_set", json::array()},
                                      {"unknown", json::array()}});
    const auto servers = site_.servers();
    for (const auto& each : items(servers, "servers")) {
        std::optional<parameters::server_state> state;
        try {
            auto server = site_.connect(field(each, "id").to_number<int>());
            if (is_serving(each)) state = co_await server.read_state();
        } catch (const parameter_error& error) {
            site_.tell(fmt::format("WARNING:  {}", config::printable(error.what())));
        }
        for (auto& entry : listed) {
            const auto key = state ? obstacle_of(*state, recorded, text(entry, "name")) : "unknown";
            if (!key.empty()) entry.as_object()[key].as_array().push_back(field(each, "name"));
        }
    }
    co_return listed;
}

std::string parameters_text(const json::array& listed)
{
    constexpr std::pair<const char*, const char*> states[] = {
        {"needs_restart", "needs a restart of"},
        {"not_set", "is not set yet on"},
        {"unknown", "will be checked at the return of"}};
    if (listed.empty()) return "No parameters are recorded.\n";
    std::string lines;
    bool needs_restart = false;
    for (const auto& entry : listed) {
        lines += fmt::format("{} = {}\n", text(entry, "name"), text(entry, "value"));
        needs_restart = needs_restart || !items(entry, "needs_restart").empty();
        for (const auto& [key, words] : states) {
            std::vector<std::string> names;
            for (const auto& each : items(entry, key))
                names.push_back(config::printable(each.as_string()));
            if (!names.empty()) lines += fmt::format("  {} {}\n", words, fmt::join(names, ", "));
        }
    }
    return lines + (needs_restart ? "Run \"pgtorii restart-servers\".\n" : "");
}

}  // namespace pgtorii::admin::control
