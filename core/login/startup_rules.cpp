#include "core/login/startup_rules.hpp"

#include "config/parameters/definitions.hpp"
#include "core/base/ascii.hpp"

#include <algorithm>
#include <array>
#include <span>
#include <utility>
#include <vector>

namespace pgtorii::core {

namespace {

/// A setting in `options`, or any other word of it.
struct startup_option {
    std::string_view text;  ///< As the client has written it.
    std::string name{};     ///< Empty for another word.
    std::string value{};
};

/// Splits `options` into words, each in `value`. Source: PostgreSQL, pg_split_opts().
std::vector<startup_option> option_words(std::string_view options)
{
    constexpr std::string_view blanks = " \t\n\v\f\r";
    std::vector<startup_option> words;
    for (auto at = options.find_first_not_of(blanks); at != std::string_view::npos;
         at = options.find_first_not_of(blanks, at)) {
        const auto begin = at;
        std::string word;
        for (bool is_escaped = false;
             at < options.size() && (is_escaped || !blanks.contains(options[at])); ++at) {
            is_escaped = !is_escaped && options[at] == '\\';
            if (!is_escaped) word.push_back(options[at]);
        }
        words.push_back({.text = options.substr(begin, at - begin), .value = std::move(word)});
    }
    return words;
}

/// Source: PostgreSQL, process_postgres_switches() and ParseLongOption().
std::vector<startup_option> parse_startup_options(std::string_view options)
{
    const auto words = option_words(options);
    std::vector<startup_option> parsed;
    for (std::size_t i = 0; i < words.size(); ++i) {
        auto text = words[i].text;
        std::string_view setting = words[i].value;
        if (setting == "-c" && i + 1 < words.size()) {
            setting = words[++i].value;
            text = {text.begin(), words[i].text.end()};
        } else if (setting.starts_with("-c") || setting.starts_with("--")) {
            setting.remove_prefix(2);
        } else {
            setting = {};
        }
        auto& option = parsed.emplace_back(text);
        const auto sign = setting.find('=');
        if (sign == std::string_view::npos) continue;
        option.name = setting.substr(0, sign);
        std::ranges::replace(option.name, '-', '_');
        option.value = setting.substr(sign + 1);
    }
    return parsed;
}

template <class Names>
bool lists_parameter(const Names& names, std::string_view name)
{
    return std::ranges::any_of(
        names, [name](const auto& each) { return equals_ignoring_case(each, name); });
}

bool has_parameter(const protocol::startup_parameters& parameters, std::string_view name)
{
    return std::ranges::any_of(
        parameters, [name](const auto& each) { return equals_ignoring_case(each.first, name); });
}

/// Drivers rely on these, and PgBouncer applies them whatever ignore_startup_parameters says.
bool is_never_ignored(std::string_view name)
{
    constexpr auto names = std::to_array<std::string_view>(
        {"application_name", "client_encoding", "DateStyle", "IntervalStyle",
         "standard_conforming_strings", "TimeZone"});
    return lists_parameter(names, name);
}

/// Returns true if any role can give the parameter this value with SET, to the same effect.
bool is_movable_parameter(std::string_view name, std::string_view value)
{
    // The lexical settings would change how the SET itself is read. A custom setting would stay
    // defined on the connection.
    constexpr auto names = std::to_array<std::string_view>(
        {"bytea_output", "client_min_messages", "DateStyle", "extra_float_digits",
         "idle_in_transaction_session_timeout", "IntervalStyle", "jit", "lock_timeout",
         "search_path", "statement_timeout", "TimeZone", "work_mem"});
    constexpr std::size_t value_bytes_max = 1000;
    const auto is_plain = [](char each) { return each >= ' ' && each <= '~' && each != '\\'; };
    return lists_parameter(names, name) && value.size() <= value_bytes_max &&
           std::ranges::all_of(value, is_plain) && !lower_case(value).contains("pg_temp");
}

/// Removes the movable parameters from both lists, and returns them.
protocol::startup_parameters take_movable(protocol::startup_parameters& parameters,
                                          std::vector<startup_option>& options)
{
    // A switch such as -e or -S may set one of them too.
    if (std::ranges::any_of(options, [](const auto& each) { return each.name.empty(); })) return {};
    auto all = parameters;
    for (const auto& each : options) all.emplace_back(each.name, each.value);
    protocol::startup_parameters movable;
    for (const auto& [name, value] : all) {
        // The server validates each value of a repeated parameter, and combines those of DateStyle.
        const auto is_same = [&name](const auto& each) {
            return equals_ignoring_case(each.first, name);
        };
        if (is_movable_parameter(name, value) && std::ranges::count_if(all, is_same) == 1)
            add_missing_parameter(movable, name, value);
    }
    std::erase_if(parameters, [&](const auto& each) { return has_parameter(movable, each.first); });
    std::erase_if(options, [&](const auto& each) { return has_parameter(movable, each.name); });
    return movable;
}

void replace_options(protocol::startup_parameters& parameters,
                     std::span<const startup_option> options)
{
    std::string text;
    for (const auto& each : options) text.append(text.empty() ? "" : " ").append(each.text);
    std::erase_if(parameters, [](const auto& each) { return each.first == "options"; });
    if (!text.empty()) add_missing_parameter(parameters, "options", text);
}

/// Returns `packet` without the parameters that `removed` names, and with `added`.
std::string with_parameters(std::string_view packet, const protocol::startup_parameters& removed,
                            const protocol::startup_parameters& added)
{
    protocol::startup_parameters parameters;
    for (const auto& [name, value] : protocol::startup_settings(packet)) {
        if (name != "user" && name != "database" && !has_parameter(removed, name))
            parameters.emplace_back(name, value);
    }
    for (const auto& [name, value] : added) add_missing_parameter(parameters, name, value);
    return protocol::startup_packet(protocol::startup_value(packet, "user").value_or(""),
                                    protocol::startup_value(packet, "database").value_or(""),
                                    parameters);
}

}  // namespace

std::string startup_split::own_packet(std::string_view common) const
{
    return with_parameters(common, movable, movable);
}

std::string startup_split::common_packet(std::string_view own) const
{
    return with_parameters(own, movable, overridden);
}

startup_split apply_startup_rules(const config::settings& settings,
                                  protocol::startup_parameters& parameters)
{
    const auto is_ignored = [&settings](std::string_view name) {
        return lists_parameter(settings.ignore_startup_parameters, name) && !is_never_ignored(name);
    };
    const auto given =
        std::ranges::find(parameters, "options", &protocol::startup_parameters::value_type::first);
    const auto text = given == parameters.end() ? std::string{} : given->second;
    auto options = parse_startup_options(text);
    std::erase_if(options, [&](const startup_option& each) {
        return is_ignored(each.name) || (is_ignored("options") && !is_never_ignored(each.name));
    });
    std::erase_if(parameters, [&](const auto& each) {
        return each.first != "options" && is_ignored(each.first);
    });
    startup_split split{.movable = take_movable(parameters, options), .overridden = {}};
    replace_options(parameters, options);
    for (const auto& [name, value] : split.movable) add_missing_parameter(parameters, name, value);
    for (const auto& [name, value] : settings.definition->settings) {
        const auto is_same = [&name](const startup_option& each) {
            return equals_ignoring_case(each.name, name);
        };
        if (has_parameter(split.movable, name))
            split.overridden.emplace_back(name, value);
        else if (std::ranges::none_of(options, is_same))
            add_missing_parameter(parameters, name, value);
    }
    return split;
}

void add_missing_parameter(protocol::startup_parameters& parameters, std::string_view name,
                           std::string_view value)
{
    if (has_parameter(parameters, name)) return;
    const auto lower = lower_case(name);
    const auto next = std::ranges::find_if(
        parameters, [&lower](const auto& each) { return lower_case(each.first) > lower; });
    parameters.emplace(next, name, value);
}

}  // namespace pgtorii::core
