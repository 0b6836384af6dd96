#include "admin/parameters/parameter_rules.hpp"

#include "config/text/text.hpp"
#include "core/base/sql_text.hpp"
#include "ha/view/number_text.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <vector>

namespace pgtorii::admin::parameters {
namespace {

constexpr std::string_view host_parameters[] = {"bonjour_name",
                                                "cluster_name",
                                                "config_file",
                                                "data_directory",
                                                "external_pid_file",
                                                "hba_file",
                                                "ident_file",
                                                "krb_server_keyfile",
                                                "listen_addresses",
                                                "port",
                                                "primary_conninfo",
                                                "primary_slot_name",
                                                "promote_trigger_file",
                                                "recovery_min_apply_delay",
                                                "ssl_ca_file",
                                                "ssl_cert_file",
                                                "ssl_crl_dir",
                                                "ssl_crl_file",
                                                "ssl_dh_params_file",
                                                "ssl_key_file",
                                                "ssl_passphrase_command",
                                                "stats_temp_directory"};

constexpr std::string_view pgtorii_parameters[] = {
    "allow_alter_system",   "default_transaction_read_only", "hot_standby",
    "restore_command",      "synchronized_standby_slots",    "synchronous_standby_names",
    "transaction_read_only"};

/// ALTER SYSTEM quotes each element of these lists, so it would take one string for one element.
constexpr std::string_view quoted_lists[] = {
    "local_preload_libraries",   "oauth_validator_libraries", "search_path",
    "session_preload_libraries", "shared_preload_libraries",  "temp_tablespaces"};

/// Unlike split_identifiers(), keeps the case, because the elements may be file names.
std::vector<std::string> split_elements(std::string_view list)
{
    std::vector<std::string> elements(1);
    bool is_quoted = false;
    for (std::size_t i = 0; i < list.size(); ++i) {
        if (list[i] == '"' && is_quoted && list.substr(i + 1).starts_with('"'))
            elements.back() += list[++i];
        else if (list[i] == '"')
            is_quoted = !is_quoted;
        else if (list[i] == ',' && !is_quoted)
            elements.emplace_back();
        else if (is_quoted || list[i] != ' ')
            elements.back() += list[i];
    }
    return elements;
}

std::string quoted_parameter(std::string_view name)
{
    return fmt::format("\"{}\"", fmt::join(config::split_list(name, '.'), "\".\""));
}

bool is_empty_list(const std::string& name, std::string_view value)
{
    return std::ranges::contains(quoted_lists, name) && config::trimmed(value).empty();
}

}  // namespace

parameter_scope scope_of(std::string_view name)
{
    if (std::ranges::contains(host_parameters, name) || name.starts_with("unix_socket_") ||
        name.starts_with("recovery_target"))
        return parameter_scope::host;
    return std::ranges::contains(pgtorii_parameters, name) || name.starts_with("pgtorii")
               ? parameter_scope::pgtorii
               : parameter_scope::cluster;
}

bool is_standby_limit(std::string_view name)
{
    return std::ranges::contains(standby_limits, name);
}

bool is_parameter_name(std::string_view name)
{
    return !name.empty() && !name.starts_with('.') && !name.ends_with('.') &&
           !name.contains("..") &&
           name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789_.") == name.npos;
}

std::uint64_t limit_of(const value_map& values, const std::string& name)
{
    const auto found = values.find(name);
    return found == values.end() ? 0
                                 : ha::number_from<std::uint64_t>(found->second, 10).value_or(0);
}

std::string alter_statement(const std::string& name, const std::optional<std::string>& value)
{
    // An empty list cannot be set: it would become one element with an empty name.
    if (!value || is_empty_list(name, *value))
        return "ALTER SYSTEM RESET " + quoted_parameter(name);
    std::vector<std::string> elements{*value};
    if (name == "search_path" || name == "temp_tablespaces")
        elements = split_identifiers(*value);
    else if (std::ranges::contains(quoted_lists, name))
        elements = split_elements(*value);
    for (auto& each : elements) each = quote_literal(each);
    return fmt::format("ALTER SYSTEM SET {} = {}", quoted_parameter(name),
                       fmt::join(elements, ", "));
}

std::string record_statement(std::string_view role, const std::string& name,
                             const std::optional<std::string>& value)
{
    const auto key = "pgtorii_parameter." + quoted_parameter(name);
    return value ? fmt::format("ALTER ROLE {} SET {} = {}", role, key, quote_literal(*value))
                 : fmt::format("ALTER ROLE {} RESET {}", role, key);
}

value_map values_for_standby(const value_map& recorded, const value_map& on_primary,
                             const value_map& replayed)
{
    value_map wanted;
    for (const auto& [name, value] : recorded) {
        if (scope_of(name) != parameter_scope::cluster || !is_parameter_name(name)) continue;
        wanted[name] =
            !is_standby_limit(name)
                ? value
                : std::to_string(std::max({limit_of(recorded, name), limit_of(on_primary, name),
                                           limit_of(replayed, name)}));
    }
    return wanted;
}

value_map values_for_primary(const value_map& recorded, const value_map& running)
{
    auto wanted = values_for_standby(recorded, running, {});
    for (auto& [name, value] : wanted) {
        if (is_standby_limit(name)) value = running.at(name);
    }
    return wanted;
}

change_map changes_between(const value_map& stored, const value_map& wanted)
{
    change_map changes;
    for (const auto& [name, value] : wanted) {
        const auto found = stored.find(name);
        if (is_empty_list(name, value)) {
            if (found != stored.end()) changes[name] = std::nullopt;
        } else if (found == stored.end() || found->second != value) {
            changes[name] = value;
        }
    }
    return changes;
}

}  // namespace pgtorii::admin::parameters
