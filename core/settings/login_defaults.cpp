#include "core/settings/login_defaults.hpp"

#include "core/base/ascii.hpp"
#include "protocol/startup.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <functional>
#include <optional>

namespace pgtorii::core {

namespace {

/// Returns true for settings whose defaults are not restored. Only superusers may set them, and no
/// result depends on them. application_name is replayed separately.
bool is_never_restored(std::string_view name)
{
    constexpr auto prefixes = std::to_array<std::string_view>(
        {"application_name", "auto_explain.", "deadlock_timeout", "log_", "pg_stat_statements.",
         "pgaudit.", "session_preload_libraries", "temp_file_limit", "track_"});
    return std::ranges::any_of(prefixes, [name](auto each) { return name.starts_with(each); });
}

/// Returns a restoration that fails because of a parameter. The role decides on privileges, and
/// session_replication_role on triggers and constraints, so no session goes on with another value.
restoration failed_for(const std::string& name, std::string obstacle)
{
    const bool is_kept =
        name == "role" || name == "session_authorization" || name == "session_replication_role";
    return {.packet = {}, .obstacle = std::move(obstacle), .replaceable = is_kept ? "" : name};
}

bool is_in_startup_message(std::string_view packet, const std::string& name)
{
    const auto options = ' ' + lower_case(protocol::startup_value(packet, "options").value_or(""));
    const auto is_option = [&](const char* prefix) {
        return options.contains(prefix + name + '=');
    };
    return is_option(" -c ") || is_option(" -c") || is_option(" --") ||
           std::ranges::any_of(protocol::startup_settings(packet), [&name](const auto& each) {
               return equals_ignoring_case(each.first, name);
           });
}

/// Returns the value that a setting has without ALTER ROLE or ALTER DATABASE, or nullopt for a
/// custom setting, which would be undefined.
std::optional<std::string> value_without_default(const std::string& name,
                                                 const login_defaults& wanted,
                                                 const login_defaults& found)
{
    if (name == "role") return "none";
    for (const auto* const source : {&found.configured, &wanted.configured, &found.built_in}) {
        if (const auto existing = source->find(name); existing != source->end())
            return existing->second;
    }
    return std::nullopt;
}

/// Appends "-c name=value" with escapes. Source: PostgreSQL, protocol-message-formats,
/// StartupMessage.
void append_startup_option(std::string& options, std::string_view name, std::string_view value)
{
    options.append("-c ").append(name).push_back('=');
    for (const char each : value) {
        if (each == '\\' || static_cast<signed char>(each) <= ' ') options.push_back('\\');
        options.push_back(each);
    }
    options.push_back(' ');
}

/// Adds `options` to a startup message, before the client's own, which therefore override them.
std::string with_first_options(std::string_view packet, std::string options)
{
    std::string made{packet};
    if (const auto own = protocol::startup_value(packet, "options"))
        options += *own;
    else
        made.insert(made.size() - 1, std::string{"options"}.append(2, '\0'));
    return protocol::with_startup_value(made, "options", options);
}

}  // namespace

std::uint64_t login_defaults::id() const
{
    auto text = std::to_string(role) + ' ' + default_role;
    for (const auto& [name, value] : values)
        text.append(1, '\0').append(name).append(1, '\0').append(value);
    return std::hash<std::string>{}(text) | 1U;
}

void login_defaults::inherit(const login_defaults& earlier)
{
    for (const auto& [name, value] : built_in) {
        if (const auto existing = earlier.configured.find(name);
            existing != earlier.configured.end())
            configured.insert(*existing);
        else if (!earlier.values.contains(name))
            configured.emplace(name, value);
    }
}

restoration restore_defaults(std::string_view packet, const login_defaults& wanted,
                             const login_defaults& found, bool allows_empty)
{
    // A server that is not a physical copy has its own OIDs and defaults.
    if (!wanted.system.empty() && !found.system.empty() && wanted.system != found.system) return {};
    if (wanted.role != found.role) return {{}, "The user name belongs to another role."};
    login_defaults::settings restored;
    for (const auto& [name, value] : wanted.values) {
        const auto existing = found.values.find(name);
        if (name == "role" && existing != found.values.end() && existing->second == value &&
            wanted.default_role != found.default_role)
            return {{}, "The name of the default role belongs to another role."};
        if ((existing == found.values.end() || existing->second != value) &&
            !is_never_restored(name))
            restored.emplace(name, value);
    }
    for (const auto& [name, unused] : found.values) {
        if (wanted.values.contains(name) || is_never_restored(name) ||
            is_in_startup_message(packet, name))
            continue;
        const auto value = value_without_default(name, wanted, found);
        if (!value && (!allows_empty || !name.contains('.')))
            return failed_for(name, fmt::format("Parameter \"{}\" had no default at login.", name));
        restored.emplace(name, value.value_or(""));
    }
    if (restored.empty()) return {};
    restoration made;
    std::string options;
    for (const auto& [name, value] : restored) {
        append_startup_option(options, name, value);
        made.restored.push_back(name);
    }
    made.packet = with_first_options(packet, std::move(options));
    constexpr std::size_t packet_bytes_max = 10'000;  // MAX_STARTUP_PACKET_LENGTH
    if (made.packet.size() <= packet_bytes_max) return made;
    const auto longest =
        std::ranges::max_element(restored, {}, [](const auto& each) { return each.second.size(); });
    return failed_for(longest->first, "The defaults are too long for a startup message.");
}

restoration refused_restoration(const restoration& attempt, std::string_view message)
{
    // In every language, the message names the parameter between quotation marks.
    const auto text = ' ' + lower_case(message) + ' ';
    const auto is_in_name = [](char each) {
        return (each >= 'a' && each <= 'z') || (each >= '0' && each <= '9') || each == '_' ||
               each == '.';
    };
    std::string refused;
    for (const auto& name : attempt.restored) {
        const auto at = text.find(name);
        if (at != std::string::npos && !is_in_name(text[at - 1]) &&
            !is_in_name(text[at + name.size()]) && name.size() > refused.size())
            refused = name;
    }
    return failed_for(refused, fmt::format("The server refused the defaults: {}.", message));
}

login_defaults_ptr with_default_of(const login_defaults& wanted, const login_defaults& found,
                                   const std::string& name)
{
    auto made = std::make_shared<login_defaults>(wanted);
    made->values.erase(name);
    if (const auto value = found.values.find(name); value != found.values.end())
        made->values.insert(*value);
    return made;
}

}  // namespace pgtorii::core
