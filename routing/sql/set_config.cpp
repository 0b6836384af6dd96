#include "routing/sql/set_config.hpp"

#include "core/base/ascii.hpp"
#include "core/base/sql_text.hpp"
#include "routing/sql/lexer.hpp"
#include "routing/sql/listed_names.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <memory>

namespace pgtorii::routing {

namespace {

using argument_kind = set_config_call::argument::kind;

// From PostgreSQL's pg_type.dat.
constexpr std::uint32_t bool_oid = 16;
constexpr std::uint32_t int8_oid = 20;
constexpr std::uint32_t int2_oid = 21;
constexpr std::uint32_t int4_oid = 23;
constexpr std::uint32_t text_oid = 25;
constexpr std::uint32_t unknown_oid = 705;
constexpr std::uint32_t varchar_oid = 1043;

/// Begins the statement for a setting whose value is a list, such as search_path.
constexpr std::string_view list_call = "SELECT pg_catalog.set_config('";
constexpr std::string_view local_call_end = ", true)";
constexpr std::string_view session_call_end = ", false)";

/// Returns nullopt if only the server knows the value.
std::optional<bound_value> value_of_argument(const set_config_call::argument& given,
                                             std::span<const bound_value> parameters)
{
    switch (given.what) {
    case argument_kind::constant: return bound_value{.bytes = given.text};
    case argument_kind::null: return bound_value{};
    case argument_kind::parameter:
        if (given.number >= 1 && given.number <= parameters.size())
            return parameters[given.number - 1];
        break;
    case argument_kind::computed: break;
    }
    return std::nullopt;
}

bool is_untyped(const bound_value& value)
{
    return value.type == 0 || value.type == unknown_oid;
}

bool is_string(const bound_value& value)
{
    return is_untyped(value) || value.type == text_oid || value.type == varchar_oid;
}

/// Reads set_config()'s third argument, is_local, where NULL means false. Returns nullopt if it is
/// unknown.
std::optional<bool> locality_of(const set_config_call& call,
                                std::span<const bound_value> parameters)
{
    const auto value = value_of_argument(call.is_local, parameters);
    if (!value || (!is_string(*value) && value->type != bool_oid)) return std::nullopt;
    if (!value->bytes) return false;
    auto word = *value->bytes;
    // The bytes 0 and 1 are not valid boolean text, so the inferred type does not matter.
    if (value->is_binary) {
        if (word.size() != 1 || (word[0] != 0 && word[0] != 1)) return std::nullopt;
        return word[0] == 1;
    }
    while (word.starts_with(' ')) word.remove_prefix(1);
    while (word.ends_with(' ')) word.remove_suffix(1);
    const auto abbreviates = [word](std::string_view whole) {
        return !word.empty() && equals_ignoring_case(word, whole.substr(0, word.size()));
    };
    const bool is_true =
        abbreviates("true") || abbreviates("yes") || abbreviates("on") || word == "1";
    const bool is_false =
        abbreviates("false") || abbreviates("no") || abbreviates("off") || word == "0";
    return is_true == is_false ? std::nullopt : std::optional{is_true};
}

/// Returns an integer parameter as a cast to text prints it, or an empty string.
std::string integer_text(const bound_value& value, std::string_view bytes)
{
    if (value.type != int2_oid && value.type != int4_oid && value.type != int8_oid) return {};
    if (bytes.empty()) return {};
    if (value.is_binary) {
        std::uint64_t bits = is_high(bytes[0]) ? ~std::uint64_t{0} : 0;
        for (const char each : bytes) bits = bits << 8U | static_cast<unsigned char>(each);
        return std::to_string(static_cast<std::int64_t>(bits));
    }
    std::int64_t number = 0;
    const auto [end, error] = std::from_chars(bytes.data(), bytes.data() + bytes.size(), number);
    const bool is_whole = error == std::errc{} && end == bytes.data() + bytes.size();
    return is_whole ? std::to_string(number) : std::string{};
}

/// Returns true if SET can name this setting, and recording the SET captures all its effects.
bool is_assignable(std::string_view name)
{
    constexpr std::size_t identifier_bytes_max = 63;
    std::size_t length = 0;
    for (const char each : name) {
        const bool is_plain = (each >= 'a' && each <= 'z') || (each >= '0' && each <= '9') ||
                              each == '_' || each == '$';
        if (each == '.' && length > 0)
            length = 0;
        else if (!is_plain || ++length > identifier_bytes_max)
            return false;
    }
    return length > 0 && name != "seed" && name != "session_authorization" &&
           name != "default_transaction_isolation";
}

/// These settings are replayed with set_config(): SET would quote their list as one name, or print
/// it differently.
bool is_list_setting(std::string_view name)
{
    return name == "search_path" || name == "temp_tablespaces" || name == "createrole_self_grant" ||
           name.ends_with("_preload_libraries");
}

std::string sql_of_assignment(std::string_view name, std::optional<std::string_view> value,
                              bool is_local)
{
    std::string sql;
    sql.reserve(name.size() + value.value_or("").size() + 2 * list_call.size());
    if (value && is_list_setting(name)) {
        sql.append(list_call).append(name).append("', ");
        sql += quote_literal(*value, false);
        sql.append(is_local ? local_call_end : session_call_end);
        return sql;
    }
    // Quote each part of the name, since it may be a keyword: "app"."user".
    sql += is_local ? "SET LOCAL \"" : "SET \"";
    for (auto dot = name.find('.'); dot != std::string_view::npos; dot = name.find('.')) {
        sql.append(name.substr(0, dot)).append("\".\"");
        name.remove_prefix(dot + 1);
    }
    sql.append(name).append("\" TO ");
    if (value)
        sql += quote_literal(*value, false);
    else
        sql += "DEFAULT";
    return sql;
}

std::optional<assignment> assignment_of(const set_config_call& call,
                                        std::span<const bound_value> parameters)
{
    const auto name = value_of_argument(call.name, parameters);
    auto value = value_of_argument(call.value, parameters);
    const auto is_local = locality_of(call, parameters);
    if (!name || !name->bytes || !is_string(*name) || !value || !is_local) return std::nullopt;
    std::string number;
    if (value->bytes && !is_string(*value)) {
        number = integer_text(*value, *value->bytes);
        if (number.empty()) return std::nullopt;
        value->bytes = number;
    }
    assignment parsed{.name = lower_case(*name->bytes)};
    const auto text = value->bytes.value_or("");
    // With pg_temp in the path, a plain CREATE TABLE may create a temporary table.
    const bool names_temp =
        parsed.name == "search_path" && lower_case(text).find("pg_temp") != std::string::npos;
    if (!is_assignable(parsed.name) || names_temp || text.contains('\0')) return std::nullopt;
    parsed.sql = sql_of_assignment(parsed.name, value->bytes, *is_local);
    if (parsed.name == "datestyle") parsed.date_style = value->bytes.value_or("default");
    if (!*is_local) parsed.change = value->bytes ? setting_change::set : setting_change::reset;
    return parsed;
}

/// Whether a parameter is used both as is_local and as a name or value. It may then be a boolean,
/// whose text the server normalizes.
bool mixes_parameter_types(std::span<const set_config_call> calls)
{
    std::vector<std::uint32_t> booleans;
    for (const auto& each : calls) {
        if (each.is_local.what == argument_kind::parameter)
            booleans.push_back(each.is_local.number);
    }
    std::ranges::sort(booleans);
    return std::ranges::any_of(calls, [&booleans](const set_config_call& each) {
        return std::ranges::binary_search(booleans, each.name.number) ||
               std::ranges::binary_search(booleans, each.value.number);
    });
}

bool has_escape_string(std::string_view sql)
{
    lexer tokens{sql};
    for (auto each = tokens.next(); each.kind != token_kind::end; each = tokens.next()) {
        if (each.kind != token_kind::string) continue;
        const std::string_view before{sql.begin(), each.text.begin()};
        const bool has_prefix =
            is_word_start(each.text.front()) || before.ends_with('E') || before.ends_with('e');
        if (before.ends_with('&') || (has_prefix && each.text.contains('\\'))) return true;
    }
    return false;
}

/// Such a value is unsafe to replay if it came from an escape: the parser decodes escapes as UTF-8,
/// which need not be the client's encoding.
bool has_non_ascii_value(std::span<const set_config_call> calls)
{
    return std::ranges::any_of(calls, [](const set_config_call& each) {
        return std::ranges::any_of(each.value.text, is_high);
    });
}

/// Marks the statement as a SET, whose effects the session's recorded settings cover completely.
void treat_as_set(statement_facts& facts)
{
    facts.change = setting_change::set;
    facts.calls_set_config = facts.keeps_custom_setting = facts.counts_as_write = false;
    facts.told_settings.clear();
}

std::optional<std::vector<std::string>> texts_of_part(const set_config_call::name_part& part,
                                                      std::span<const bound_value> parameters)
{
    std::vector<std::string> texts;
    for (const auto& source : part.sources) {
        const auto value = value_of_argument(source, parameters);
        if (!value) return std::nullopt;
        if (part.what != set_config_call::name_part::kind::text) return listed_names(part, *value);
        if (!value->bytes || !is_string(*value)) return std::nullopt;
        texts.emplace_back(*value->bytes);
    }
    return texts;
}

std::optional<std::vector<std::string>> names_of_call(const set_config_call& call,
                                                      std::span<const bound_value> parameters)
{
    constexpr std::size_t name_bytes_max = 255;
    if (call.name_parts.empty()) return std::nullopt;
    std::vector<std::string> names(1);
    for (const auto& part : call.name_parts) {
        const auto texts = texts_of_part(part, parameters);
        if (!texts || texts->size() >= assignment_count_max) return std::nullopt;
        std::vector<std::string> longer;
        for (const auto& start : names) {
            for (const auto& each : *texts) {
                if (start.size() + each.size() > name_bytes_max ||
                    std::ranges::any_of(each, is_high))
                    return std::nullopt;
                longer.push_back(start + lower_case(each));
            }
        }
        names = std::move(longer);
    }
    return names;
}

/// Adds the setting names that the statement computes from constants.
void resolve_setting_names(statement_facts& facts)
{
    const bool may_read_settings = !facts.relations.empty() || facts.calls_unknown_function ||
                                   !facts.operators.empty() || !facts.cast_types.empty() ||
                                   reads_settings(facts);
    // Only calls with a computed name or value matter here. The others are translated to SET,
    // unless their arguments are so unusual that they may fail.
    const bool computes = std::ranges::any_of(facts.set_config_calls, [](const auto& call) {
        return call.name.what == argument_kind::computed ||
               call.value.what == argument_kind::computed;
    });
    if (may_read_settings || !computes) facts.only_defines_settings = false;
    if (!facts.calls_set_config || facts.keeps_custom_setting) return;
    const auto found = computed_custom_names(facts.set_config_calls);
    facts.has_resolved_names = found.are_all;
    facts.told_settings.insert(facts.told_settings.end(), found.names.begin(), found.names.end());
}

}  // namespace

bool is_local(const set_config_call& call, std::span<const bound_value> parameters)
{
    return locality_of(call, parameters).value_or(false);
}

std::vector<assignment> assignments_of(std::span<const set_config_call> calls,
                                       std::span<const bound_value> parameters)
{
    std::vector<assignment> all;
    all.reserve(calls.size());
    for (const auto& call : calls) {
        auto parsed = assignment_of(call, parameters);
        if (!parsed) return {};
        all.push_back(*std::move(parsed));
    }
    return all;
}

computed_names computed_custom_names(std::span<const set_config_call> calls,
                                     std::span<const bound_value> parameters)
{
    computed_names found{.are_all = calls.size() < assignment_count_max};
    for (const auto& call : calls) {
        if (call.name.what == argument_kind::constant) continue;
        auto names = names_of_call(call, parameters);
        found.are_all = found.are_all && names;
        if (!names) continue;
        for (auto& each : *names) {
            if (each.contains('.')) found.names.push_back(std::move(each));
        }
    }
    return found;
}

std::string as_session_level(std::string_view set)
{
    if (set.empty()) return {};
    if (set.starts_with(list_call) && set.ends_with(local_call_end))
        return std::string{set.substr(0, set.size() - local_call_end.size())}.append(
            session_call_end);
    lexer tokens{set};
    tokens.next();
    const auto second = tokens.next();
    if (!equals_ignoring_case(second.text, "local")) return std::string{set};
    return "SET" + std::string{second.text.end(), set.end()};
}

std::string as_call(std::string_view name, std::string_view sql)
{
    constexpr auto select_bytes = list_call.find(' ') + 1;
    if (sql.starts_with(list_call)) return std::string{sql.substr(select_bytes)};
    constexpr std::string_view before_value = "\" TO ";
    const auto value = sql.substr(sql.find(before_value) + before_value.size());
    std::string call{list_call.substr(select_bytes)};
    call.append(name).append("', ").append(value == "DEFAULT" ? "NULL" : value);
    return call.append(sql.starts_with("SET LOCAL") ? local_call_end : session_call_end);
}

void resolve_set_config(std::string_view sql, query_facts& facts)
{
    const bool has_escapes = has_escape_string(sql);
    for (auto& each : facts.statements.edit()) {
        const auto& calls = each.set_config_calls;
        if ((has_escapes && has_non_ascii_value(calls)) || mixes_parameter_types(calls) ||
            each.asks_of_server)
            each.only_calls_set_config = false;
        if (each.only_calls_set_config) each.assignments = assignments_of(calls);
        if (!each.assignments.empty()) treat_as_set(each);
        resolve_setting_names(each);
    }
    const auto& first = facts.first();
    const bool is_query = first.kind == statement_kind::select || writes_rows(first);
    if (facts.is_multi() || !first.calls_set_config || !is_query) return;
    auto variant = facts;
    if (first.keeps_custom_setting) {
        variant.statements.edit().front().keeps_custom_setting = false;
        facts.if_local = std::make_shared<const query_facts>(variant);
    }
    if (!first.has_resolved_names) {
        variant.statements.edit().front().has_resolved_names = true;
        facts.if_named = std::make_shared<const query_facts>(variant);
    }
    if (first.only_calls_set_config) {
        treat_as_set(variant.statements.edit().front());
        facts.if_assigned = std::make_shared<const query_facts>(std::move(variant));
    }
}

bool reads_settings(const statement_facts& facts)
{
    return facts.runs_texts || std::ranges::any_of(facts.functions, [](std::string_view name) {
               return name.ends_with("current_setting");
           });
}

}  // namespace pgtorii::routing
