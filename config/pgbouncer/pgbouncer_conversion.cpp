#include "config/pgbouncer/pgbouncer_conversion.hpp"

#include "config/text/text.hpp"
#include "core/base/ascii.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <cmath>
#include <utility>

namespace pgtorii::config {
namespace {

constexpr std::size_t conversion_diagnostics_max = 100;

/// Parses a number of seconds, which may be fractional as in PgBouncer.
std::optional<double> parse_ini_seconds(std::string_view text)
{
    double seconds = 0;
    const auto* const end = text.data() + text.size();
    const auto read = std::from_chars(text.data(), end, seconds);
    if (read.ec != std::errc{} || read.ptr != end || !(seconds >= 0 && seconds <= 1e9))
        return std::nullopt;
    return seconds;
}

}  // namespace

std::optional<std::int64_t> parse_ini_integer(std::string_view text)
{
    const bool is_negative = text.starts_with('-');
    if (is_negative) text.remove_prefix(1);
    int base = 10;
    if (text.starts_with("0x") || text.starts_with("0X")) {
        base = 16;
        text.remove_prefix(2);
    } else if (text.size() > 1 && text.starts_with('0')) {
        base = 8;
    }
    std::int64_t number = 0;
    const auto* const end = text.data() + text.size();
    const auto read = std::from_chars(text.data(), end, number, base);
    if (read.ec != std::errc{} || read.ptr != end || number < 0) return std::nullopt;
    return is_negative ? -number : number;
}

std::expected<std::string, problem> converted_value(const pgbouncer_row& row,
                                                    const std::string& given)
{
    const auto invalid = [&row](std::string_view wanted) {
        return std::unexpected{
            problem{fmt::format("the value of {} is not {}", row.name, wanted), {}}};
    };
    using enum conversion_kind;
    if (row.how == number || row.how == flag) {
        const auto parsed = parse_ini_integer(given);
        if (!parsed) return invalid(row.how == flag ? "0 or 1" : "an integer");
        if (row.how == number) return std::to_string(*parsed);
        return std::string{*parsed != 0 ? "on" : "off"};
    }
    if (row.how == seconds || row.how == milliseconds) {
        const auto parsed = parse_ini_seconds(given);
        if (!parsed) return invalid("a number of seconds");
        // Round up, because 0 would disable the timeout.
        if (row.how == milliseconds) return fmt::format("{:.0f}", std::ceil(*parsed * 1000));
        return fmt::format("{:.0f}{}", std::ceil(*parsed), *parsed > 0 ? "s" : "");
    }
    if (row.choices.empty()) return given;
    auto word = lower_case(given);
    if (std::ranges::contains(split_list(row.choices, ','), word)) return word;
    return invalid(fmt::format("one of {}", row.choices));
}

pgbouncer_conversion::pgbouncer_conversion(const ini_file& file, std::string path, bool is_direct)
    : whole_file_{{}, {}, {}, std::move(path), 0},
      is_direct_(is_direct)
{
    for (const auto& each : file.entries) {
        if (each.section == "pgbouncer") settings_[each.name] = &each;
    }
}

const ini_entry* pgbouncer_conversion::find(std::string_view name) const
{
    const auto found = settings_.find(name);
    return found == settings_.end() ? nullptr : found->second;
}

const ini_entry& pgbouncer_conversion::place_of(std::string_view name) const
{
    const auto* const entry = find(name);
    return entry != nullptr ? *entry : whole_file_;
}

std::string_view pgbouncer_conversion::value(std::string_view name) const
{
    if (const auto* const entry = find(name)) return entry->value;
    return find_pgbouncer_row(pgbouncer_section::pgbouncer, name)->default_text;
}

std::int64_t pgbouncer_conversion::number(std::string_view name) const
{
    return parse_ini_integer(value(name)).value_or(0);
}

void pgbouncer_conversion::put(std::string_view setting, const std::string& parameter)
{
    put(setting, parameter, std::string{value(setting)});
}

void pgbouncer_conversion::put(std::string_view setting, const std::string& parameter,
                               const std::string& value)
{
    if (const auto* const entry = find(setting)) return put(*entry, parameter, value);
    add(parameter, value, fmt::format("{}, by default", setting));
}

void pgbouncer_conversion::put(const ini_entry& from, const std::string& parameter,
                               const std::string& value)
{
    const auto place = from.line > 0 ? fmt::format("line {}", from.line) : "by default";
    const auto error = conf_.set(parameter, value, fmt::format("{}, {}", from.name, place));
    if (error)
        fail(from, fmt::format("cannot use {}: {}", in_quotes(from.name), error->message),
             error->hint);
    places_[parameter] = {from.file, from.line};
}

void pgbouncer_conversion::add(const std::string& parameter, const std::string& value,
                               std::string comment)
{
    if (const auto error = conf_.set(parameter, value, std::move(comment)))
        fail(whole_file_, error->message, error->hint);
    places_[parameter] = {path(), 0};
}

void pgbouncer_conversion::fail(const ini_entry& where, std::string message, std::string hint)
{
    report(severity::error, where, std::move(message), std::move(hint));
}

void pgbouncer_conversion::warn(const ini_entry& where, std::string message, std::string hint)
{
    report(severity::warning, where, std::move(message), std::move(hint));
}

void pgbouncer_conversion::note(const ini_entry& where, std::string message, std::string hint)
{
    report(severity::notice, where, std::move(message), std::move(hint));
}

void pgbouncer_conversion::take(std::vector<diagnostic> diagnostics)
{
    for (auto& each : diagnostics) diagnostics_.push_back(std::move(each));
}

void pgbouncer_conversion::report(severity level, const ini_entry& where, std::string message,
                                  std::string hint)
{
    // Errors have their own limit, so that many warnings cannot hide one.
    const auto count =
        static_cast<std::size_t>(std::ranges::count(diagnostics_, level, &diagnostic::level));
    if (count > conversion_diagnostics_max) return;
    if (count == conversion_diagnostics_max) {
        message = "too many diagnostics: the rest are omitted";
        hint.clear();
    }
    diagnostics_.push_back({level, where.file, where.line, std::move(message), std::move(hint)});
}

}  // namespace pgtorii::config
