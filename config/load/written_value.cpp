#include "config/load/written_value.hpp"

#include "config/load/former_settings.hpp"
#include "config/parameters/names.hpp"
#include "config/text/lexer.hpp"
#include "config/text/odd_character.hpp"
#include "config/text/secret.hpp"
#include "config/text/text.hpp"
#include "core/base/ascii.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <vector>

namespace pgtorii::config {
namespace {

constexpr std::string_view digits = "0123456789";

const parameter* row_of(std::string_view name)
{
    const auto found = find_named(name);
    return found.failure.message.empty() ? found.row : nullptr;
}

bool is_text(const parameter* row)
{
    return row == nullptr || row->kind == kind::text || row->kind == kind::text_list;
}

bool is_valid_value(const parameter& row, std::string_view name, std::string_view value)
{
    settings scratch;
    const auto former = obsolete_keyword_in(name, value);
    return !assign(scratch, row, 0, name, former ? former->value : value);
}

/// Whether the lexer takes all of `text` for one unquoted value.
bool is_one_token(std::string_view text)
{
    lexer input(text);
    const auto first = input.next();
    const bool is_value = first.kind == token_kind::name || first.kind == token_kind::unquoted ||
                          first.kind == token_kind::integer || first.kind == token_kind::real;
    return is_value && first.text.size() == text.size();
}

std::string without(std::string_view text, char c)
{
    std::string stripped(text);
    std::erase(stripped, c);
    return stripped;
}

/// Returns true for numbers with thousands separators, such as "1,000" and "12,345,678".
bool has_grouped_thousands(std::string_view text, char separator)
{
    constexpr std::size_t group = 3;
    if (!text.contains(separator)) return false;
    auto rest = text;
    while (rest.size() > group && rest[rest.size() - group - 1] == separator) {
        if (rest.substr(rest.size() - group).find_first_not_of(digits) != rest.npos) return false;
        rest.remove_suffix(group + 1);
    }
    return !rest.empty() && rest.size() <= group && rest.front() != '0' &&
           rest.find_first_not_of(digits) == rest.npos;
}

std::string_view without_quotes(std::string_view text)
{
    const bool has_quotes = text.size() >= 2 && text.front() == text.back() &&
                            (text.front() == '"' || text.front() == '\'');
    return has_quotes ? text.substr(1, text.size() - 2) : text;
}

/// Removes the terminators and comments of other languages: ";", ",", "//" and "--".
std::string_view without_terminators(std::string_view text)
{
    for (const std::string_view mark : {" //", " --"}) text = text.substr(0, text.find(mark));
    text = trimmed(text);
    while (text.ends_with(';') || text.ends_with(','))
        text = trimmed(text.substr(0, text.size() - 1));
    return text;
}

bool is_own_unit(unit native, std::string_view suffix)
{
    switch (native) {
    case unit::none: return false;
    case unit::milliseconds: return suffix == "ms";
    case unit::seconds: return suffix == "s";
    case unit::minutes: return suffix == "min";
    case unit::bytes: return suffix == "B";
    case unit::kilobytes: return suffix == "kB";
    }
    return false;
}

/// Returns PostgreSQL's unit for a common spelling, or an empty string for an ambiguous one like
/// "m".
std::string_view unit_of_word(std::string_view word)
{
    struct spelling {
        std::string_view word;
        std::string_view unit;
    };
    constexpr std::array spellings{
        spelling{"sec", "s"},     spelling{"secs", "s"},   spelling{"second", "s"},
        spelling{"seconds", "s"}, spelling{"mins", "min"}, spelling{"minute", "min"},
        spelling{"min", "min"},   spelling{"hour", "h"},   spelling{"minutes", "min"},
        spelling{"hours", "h"},   spelling{"day", "d"},    spelling{"days", "d"},
        spelling{"k", "kB"},      spelling{"kb", "kB"},    spelling{"mb", "MB"},
        spelling{"gb", "GB"},     spelling{"g", "GB"},     spelling{"tb", "TB"},
    };
    const auto lower = lower_case(word);
    const auto* const found = std::ranges::find(spellings, lower, &spelling::word);
    return found == spellings.end() ? std::string_view{} : found->unit;
}

}  // namespace

std::string written_setting(std::string_view name, std::string_view value)
{
    if (!is_text(row_of(name)) && is_one_token(value)) return fmt::format("{} = {}", name, value);
    std::string quoted;
    for (const char c : value) quoted += c == '\'' ? std::string("''") : std::string(1, c);
    return fmt::format("{} = '{}'", name, quoted);
}

std::optional<std::string> intended_value(std::string_view name, std::string_view text)
{
    const auto* const row = row_of(name);
    auto plain = with_plain_characters(text);
    constexpr std::string_view quotes = "'\"";
    const auto bare = without_terminators(plain);
    const bool is_empty_text =
        is_text(row) && bare.size() == 2 && bare.find_first_not_of(quotes) == bare.npos;
    if (is_empty_text && (row == nullptr || is_valid_value(*row, name, ""))) return "";
    // Accept a list whose items are quoted individually.
    if (row != nullptr && row->kind == kind::text_list && row->patterns == pattern_syntax::names &&
        plain.find_first_of(quotes) != std::string::npos)
        std::erase_if(plain, [](char c) { return c == '\'' || c == '"'; });
    const auto inner = without_quotes(without_terminators(trimmed(plain)));
    const auto value = trimmed(inner);
    if (value.empty() || value.find_first_of(quotes) != value.npos) return std::nullopt;
    if (row == nullptr || (is_text(row) && is_valid_value(*row, name, inner)))
        return std::string(inner);
    if (is_text(row)) return std::nullopt;
    std::vector<std::string> readings{std::string(value)};
    if (row->kind == kind::integer) {
        if (has_grouped_thousands(value, ',')) readings.push_back(without(value, ','));
        const auto number_end = std::min(value.find_first_not_of(digits), value.size());
        const auto number = value.substr(0, number_end);
        const auto suffix = trimmed(value.substr(number_end));
        if (is_own_unit(row->unit, suffix)) readings.emplace_back(number);
        if (const auto unit = unit_of_word(suffix); !unit.empty())
            readings.push_back(fmt::format("{}{}", number, unit));
    }
    if (row->kind == kind::real && !has_grouped_thousands(value, ',')) {
        readings.emplace_back(value);
        std::ranges::replace(readings.back(), ',', '.');
    }
    const auto valid = std::ranges::find_if(
        readings, [&](const std::string& each) { return is_valid_value(*row, name, each); });
    if (valid == readings.end()) return std::nullopt;
    return *valid;
}

bool is_read_as_intended(std::string_view name, std::string_view text, std::string_view value)
{
    const auto* const row = row_of(name);
    if (text == "*") return true;
    if (row == nullptr) return false;
    if (row->kind == kind::boolean) {
        // Pgpool-II reads any unknown word as "on", and treats the double quote as such a word.
        const auto parsed = parse_value(*row, name, value);
        return text.starts_with('"') && parsed.has_value() && std::get<bool>(*parsed);
    }
    const auto number_end = std::min(text.find_first_not_of(digits), text.size());
    const auto suffix = trimmed(text.substr(number_end));
    return row->kind == kind::integer && number_end > 0 && is_own_unit(row->unit, suffix);
}

bool is_ambiguous_number(std::string_view text)
{
    return has_grouped_thousands(trimmed(text), '.');
}

std::string advice_to_write(std::span<const std::string> lines)
{
    if (lines.empty()) return "Delete the line.";
    std::string advice = "Write ";
    for (std::size_t i = 0; i < lines.size(); ++i) {
        const std::string_view line = lines[i];
        const auto name = line.substr(0, line.find(' '));
        if (i > 0) advice += i + 1 == lines.size() ? " and " : ", ";
        advice += holds_secret(name, line) ? fmt::format("{} = '...'", name) : printable(line);
    }
    return advice + '.';
}

bool holds_secret(std::string_view name, std::string_view text)
{
    const auto stem = without_digits(name);
    const auto* const row = row_of(name);
    return (row != nullptr && row->rights == rights::password) || stem.ends_with("_password") ||
           stem == "wd_authkey" || lower_case(text).find("password=") != text.npos ||
           without_passwords(text) != text;
}

bool takes_text(std::string_view name)
{
    return is_text(row_of(name));
}

}  // namespace pgtorii::config
