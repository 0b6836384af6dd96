// Finds the statements that replace one session's settings on a connection with another's.

#include "core/settings/session_settings.hpp"

#include "core/settings/setting_kinds.hpp"

#include <algorithm>
#include <optional>
#include <span>

namespace pgtorii::core {

namespace {

using recorded_setting = session_settings::setting;
using setting_list = std::span<const recorded_setting>;

constexpr std::string_view reset_role = "RESET ROLE";

setting_list list_of(const session_settings::link_settings_ptr& settings)
{
    return settings ? setting_list{*settings} : setting_list{};
}

bool has_setting(setting_list settings, std::string_view name)
{
    return std::ranges::contains(settings, name, &recorded_setting::name);
}

/// Whether the setting's value may become a constant in a cached plan: a custom setting through an
/// IMMUTABLE function, the time zone and the date style through a literal.
bool may_be_in_plans(const recorded_setting& each)
{
    return each.name.contains('.') || each.name == "timezone" || each.name == "datestyle";
}

/// Whether this is SET SESSION CHARACTERISTICS or a default_transaction_* setting. The two
/// overwrite each other, so their order matters.
bool is_characteristic(const recorded_setting& each)
{
    return each.name.starts_with(characteristics) || each.name.starts_with("default_transaction_");
}

std::vector<std::string_view> statements_where(setting_list settings,
                                               bool (*is_wanted)(const recorded_setting&))
{
    std::vector<std::string_view> statements;
    for (const auto& each : settings) {
        if (is_wanted(each)) statements.emplace_back(each.sql);
    }
    return statements;
}

/// Returns true if each statement alone determines the value of its setting, whatever the encoding
/// and escape rules. The name "*" stands for unknown settings.
bool are_values_evident(setting_list settings)
{
    const auto changes_any = [settings](const recorded_setting& changed) {
        return is_lexical_setting(changed.name) &&
               std::ranges::any_of(settings, [&changed](const recorded_setting& each) {
                   return depends_on(each.sql, changed.name);
               });
    };
    return !has_setting(settings, "*") && std::ranges::none_of(settings, changes_any);
}

/// Returns true if the setting can be set and reset regardless of all others but the role.
bool is_independent(const recorded_setting& each)
{
    return each.name != "session_authorization" && each.name != text_search_setting &&
           is_ascii_sql(each.name) && !each.name.contains('"');
}

/// Pairs each setting with the SET ROLE under which it was made. The role is empty if any role may
/// change the setting.
struct settings_by_role {
    struct value {
        std::string_view sql;
        std::string_view role;
        bool operator==(const value&) const = default;
    };
    std::map<std::string_view, value> values;
    std::string_view last_role = reset_role;

    explicit settings_by_role(setting_list settings)
    {
        for (const auto& each : settings) {
            if (each.name == "role")
                last_role = each.sql;
            else if (std::ranges::binary_search(unprivileged_settings, each.name) ||
                     is_characteristic(each))
                values[each.name] = {each.sql, {}};
            else
                values[each.name] = {each.sql, last_role};
        }
    }
};

/// Changes only the settings that differ. Returns nullopt if RESET ALL is needed, or if no existing
/// setting is worth keeping.
std::optional<std::vector<std::string>> change_differing(setting_list existing, setting_list wanted)
{
    if (!std::ranges::all_of(existing, is_independent) ||
        !std::ranges::all_of(wanted, is_independent))
        return std::nullopt;
    const settings_by_role before{existing};
    const settings_by_role after{wanted};
    std::vector<std::string> statements;
    auto role = before.last_role;
    bool keeps_any = role == after.last_role && role != reset_role;
    for (const auto& [name, value] : before.values) {
        if (const auto next = after.values.find(name); next != after.values.end())
            keeps_any |= next->second == value;
        else if (value.role.empty() || value.role == role)
            statements.push_back(reset_statement_of(name));
        else
            return std::nullopt;  // RESET needs the same privilege as SET
    }
    if (!keeps_any && !statements.empty()) return std::nullopt;

    const auto assume = [&](std::string_view next) {
        if (!next.empty() && std::exchange(role, next) != next) statements.emplace_back(next);
    };
    for (const auto& each : wanted) {
        if (each.name == "role") continue;
        const auto& value = after.values.at(each.name);
        const auto present = before.values.find(each.name);
        if (present != before.values.end() && present->second == value) continue;
        assume(value.role);
        statements.emplace_back(value.sql);
    }
    assume(after.last_role);
    return statements;
}

/// Returns the statements that turn `existing` into `wanted`: only the additional ones if `wanted`
/// begins with `existing` (`is_prefix`), otherwise a reset and all of `wanted`.
std::vector<std::string> replay_in_order(setting_list existing, setting_list wanted, bool is_prefix)
{
    std::vector<std::string> statements;
    if (!is_prefix) {
        // RESET ALL leaves the role and the session user alone.
        if (has_setting(existing, "*") ||
            std::ranges::any_of(existing, is_identity_setting, &recorded_setting::name))
            statements = {"RESET SESSION AUTHORIZATION", std::string{reset_role}};
        statements.emplace_back("RESET ALL");
    }
    for (const auto& each : wanted.subspan(is_prefix ? existing.size() : 0))
        statements.push_back(each.sql);
    return statements;
}

}  // namespace

bool session_settings::have_same_characteristics(const link_settings_ptr& one,
                                                 const link_settings_ptr& other)
{
    return !has_setting(list_of(one), "*") && !has_setting(list_of(other), "*") &&
           statements_where(list_of(one), is_characteristic) ==
               statements_where(list_of(other), is_characteristic);
}

std::vector<std::string> session_settings::statements_between(const link_settings_ptr& from,
                                                              const link_settings_ptr& to)
{
    if (are_equal(from, to)) return {};
    const auto existing = list_of(from);
    const auto wanted = list_of(to);
    const bool is_prefix = std::ranges::mismatch(existing, wanted).in1 == existing.end();
    const bool are_comparable =
        is_prefix || (are_values_evident(existing) && are_values_evident(wanted));
    std::optional<std::vector<std::string>> statements;
    if (!is_prefix && are_comparable && have_same_characteristics(from, to))
        statements = change_differing(existing, wanted);
    if (!statements) statements = replay_in_order(existing, wanted, is_prefix);

    const auto planned = statements_where(existing, may_be_in_plans);
    if (!std::ranges::is_permutation(planned, statements_where(wanted, may_be_in_plans)) ||
        (!are_comparable && !planned.empty()))
        statements->emplace_back("DISCARD PLANS");
    return *std::move(statements);
}

}  // namespace pgtorii::core
