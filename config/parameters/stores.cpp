#include "config/parameters/row.hpp"
#include "config/text/text.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace pgtorii::config {
namespace {

std::string joined(std::span<const word> words)
{
    std::string list;
    for (const auto& each : words) list += fmt::format("{}{}", list.empty() ? "" : ", ", each.text);
    return list;
}

/// An empty text leaves the index unused.
template <class Definition, class Parse>
std::optional<problem> store_definition(std::shared_ptr<const Definition>& member,
                                        const std::string& text, Parse parse)
{
    if (trimmed(text).empty()) {
        member = nullptr;
        return std::nullopt;
    }
    auto parsed = parse(text);
    if (!parsed) return parsed.error();
    member = std::make_shared<const Definition>(std::move(*parsed));
    return std::nullopt;
}

}  // namespace

std::string text_of(const backend_flags& flags)
{
    std::string text = flags.allow_to_failover ? "ALLOW_TO_FAILOVER" : "DISALLOW_TO_FAILOVER";
    if (flags.always_primary) text += "|ALWAYS_PRIMARY";
    return text;
}

std::optional<problem> store(backend_flags& member, const std::string& text)
{
    bool allow = false;
    bool disallow = false;
    bool always = false;
    for (const auto& item : split_list(text, '|')) {
        if (item == "ALLOW_TO_FAILOVER")
            allow = true;
        else if (item == "DISALLOW_TO_FAILOVER")
            disallow = true;
        else if (item == "ALWAYS_PRIMARY")
            always = true;
        else
            return problem{in_quotes(item) + " is not a valid flag",
                           "Write ALLOW_TO_FAILOVER or DISALLOW_TO_FAILOVER, optionally followed "
                           "by |ALWAYS_PRIMARY, in upper case."};
    }
    if (allow && disallow)
        return problem{"ALLOW_TO_FAILOVER and DISALLOW_TO_FAILOVER are mutually exclusive", {}};
    member.allow_to_failover = !disallow;
    member.always_primary = always;
    return std::nullopt;
}

std::optional<problem> store(string_list& member, const parameter& row, const std::string& text)
{
    string_list given{text, {}};
    for (const auto item : split_list(text, row.separator)) given.items.emplace_back(item);
    for (const auto& item : given.items) {
        const auto is_item = [&](const word& each) { return each.text == item; };
        if (!row.words.empty() && std::none_of(row.words.begin(), row.words.end(), is_item))
            return problem{in_quotes(item) + " is not recognized",
                           fmt::format("Available values: {}.", joined(row.words))};
        if (!row.is_pair_list) continue;
        const auto colon = item.find(':');
        if (colon == std::string::npos || colon == 0 || colon + 1 == item.size())
            return problem{in_quotes(item) + " has no colon between two names",
                           "Write pairs like table_1:table_2, separated by commas."};
        const auto right = trimmed(std::string_view{item}.substr(colon + 1));
        if (row.pairs_name_counts && !count_from(right))
            return problem{in_quotes(item) + " has no number after the colon",
                           "Write pairs like name:10, separated by commas."};
        const auto is_right = [&](const word& each) { return each.text == right; };
        if (!row.pair_words.empty() &&
            std::none_of(row.pair_words.begin(), row.pair_words.end(), is_right))
            return problem{in_quotes(item) + " has no valid value after the colon",
                           fmt::format("Available values: {}.", joined(row.pair_words))};
    }
    member = std::move(given);
    return std::nullopt;
}

std::optional<problem> store(patterns_ptr& member, const parameter& row, const std::string& text)
{
    auto parsed = pattern_list::parse(text, row.patterns);
    if (!parsed) return parsed.error();
    member = std::make_shared<const pattern_list>(std::move(*parsed));
    return std::nullopt;
}

std::optional<problem> store(redirects_ptr& member, const std::string& text)
{
    auto parsed = redirect_list::parse(text);
    if (!parsed) return parsed.error();
    member = std::make_shared<const redirect_list>(std::move(*parsed));
    return std::nullopt;
}

std::optional<problem> store(database_definition_ptr& member, const std::string& text)
{
    return store_definition(member, text, parse_database_definition);
}

std::optional<problem> store(user_definition_ptr& member, const std::string& text)
{
    return store_definition(member, text, parse_user_definition);
}

}  // namespace pgtorii::config
