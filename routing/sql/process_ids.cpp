#include "routing/sql/process_ids.hpp"

#include "routing/sql/lexer.hpp"
#include "routing/sql/process_columns.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <span>

namespace pgtorii::routing {

namespace {

using name_span = std::span<const std::string_view>;

constexpr auto signal_functions =
    std::to_array<std::string_view>({"pg_cancel_backend", "pg_terminate_backend"});
constexpr auto process_functions = std::to_array<std::string_view>(
    {"pg_blocking_pids", "pg_safe_snapshot_blocking_pids", "pg_stat_get_activity"});
constexpr auto process_views = std::to_array<std::string_view>(
    {"pg_stat_activity", "pg_locks", "pg_stat_ssl", "pg_stat_gssapi"});
constexpr auto integer_type_names =
    std::to_array<std::string_view>({"int", "integer", "int4", "int8", "bigint"});
/// With these, a result row does not prove that the select list was evaluated.
constexpr auto combining_words =
    std::to_array<std::string_view>({"union", "intersect", "except", "group", "into"});
constexpr auto select_list_ends =
    std::to_array<std::string_view>({"from", "where", "limit", "order", "having", "window"});

/// A position in the tokens of a statement. A take function that does not match leaves the position
/// unchanged.
class token_cursor {
public:
    explicit token_cursor(std::span<const token> tokens) : rest_(tokens) {}

    bool is_at_end() const { return rest_.empty(); }
    token next() const { return rest_.empty() ? token{} : rest_.front(); }
    void skip()
    {
        if (rest_.empty()) return;
        taken_ = rest_.front().text;
        rest_ = rest_.subspan(1);
    }
    /// Returns the text that was taken since `start`, which must not be empty.
    std::string_view since(const token_cursor& start) const
    {
        return {start.next().text.begin(), taken_.end()};
    }
    bool is(std::string_view text) const
    {
        const auto found = next();
        if (found.kind == token_kind::quoted_word && (text == "pid" || text.starts_with("pg_")))
            return found.text.substr(1, found.text.size() - 2) == text;
        return equals_ignoring_case(found.text, text);
    }
    bool is_any(name_span words) const
    {
        return std::ranges::any_of(words, [this](auto each) { return is(each); });
    }
    bool precedes_any(name_span words) const
    {
        auto ahead = *this;
        while (!ahead.is_at_end() && !ahead.is_any(words)) ahead.skip();
        return !ahead.is_at_end();
    }
    bool take(std::initializer_list<std::string_view> texts)
    {
        auto ahead = *this;
        for (const auto each : texts) {
            if (!ahead.is(each)) return false;
            ahead.skip();
        }
        *this = ahead;
        return true;
    }
    bool take_builtin(std::string_view name)
    {
        return take({name}) || take({"pg_catalog", ".", name});
    }
    bool take_any_builtin(name_span names)
    {
        return std::ranges::any_of(names, [this](auto each) { return take_builtin(each); });
    }
    bool take_pid_column() { return take({"pid"}) || take({next().text, ".", "pid"}); }
    void skip_alias()
    {
        const bool is_name =
            next().kind == token_kind::word || next().kind == token_kind::quoted_word;
        if (take({"as"}) || (is_name && !is_any(select_list_ends))) skip();
    }
    bool ends_column() const { return is_at_end() || is(",") || is_any(select_list_ends); }

private:
    std::span<const token> rest_;
    std::string_view taken_;
};

/// Returns no tokens for a long statement, or if standard_conforming_strings or client_encoding
/// could change them.
std::vector<token> unambiguous_tokens(std::string_view sql)
{
    constexpr std::size_t count_max = 4096;
    std::vector<token> tokens;
    lexer reader{sql};
    for (auto each = reader.next(); each.kind != token_kind::end; each = reader.next()) {
        // The server converts the text first. Two EUC_JP codes can become one dollar-quote tag, and
        // the privilege check of a signal would then end up in a comment or a string.
        if (each.kind == token_kind::open_quote || tokens.size() == count_max ||
            std::ranges::any_of(each.text, [](char c) { return c == '\\' || is_high(c); }))
            return {};
        if (each.text != ";") tokens.push_back(each);
    }
    return tokens;
}

std::optional<integer_operand> take_operand(token_cursor& at, int depth = 0)
{
    constexpr int depth_max = 4;
    auto ahead = at;
    std::optional<integer_operand> found;
    if (const bool is_cast = ahead.take({"cast", "("}); is_cast || ahead.take({"("})) {
        if (depth < depth_max) found = take_operand(ahead, depth + 1);
        if (is_cast && !(ahead.take({"as"}) && ahead.take_any_builtin(integer_type_names)))
            return std::nullopt;
        if (!ahead.take({")"})) return std::nullopt;
    } else {
        auto [kind, text] = ahead.next();
        if (kind == token_kind::parameter) text.remove_prefix(1);
        if (text.starts_with('\'')) text = text.substr(1, text.size() - 2);
        if (const auto value = read_integer(text))
            found = integer_operand{{}, *value, kind == token_kind::parameter};
        ahead.skip();
    }
    if (!found) return std::nullopt;
    while (ahead.take({":", ":"})) {
        if (!ahead.take_any_builtin(integer_type_names)) return std::nullopt;
    }
    found->text = ahead.since(at);
    at = ahead;
    return found;
}

std::optional<signal_call> take_signal_call(token_cursor& at)
{
    auto ahead = at;
    signal_call call;
    call.terminates = ahead.take_builtin("pg_terminate_backend");
    if (!call.terminates && !ahead.take_builtin("pg_cancel_backend")) return std::nullopt;
    const auto arguments = ahead;
    if (!ahead.take({"("})) return std::nullopt;
    ahead.take({"pid", "=>"});
    if (const auto process = take_operand(ahead))
        call.process = *process;
    else if (ahead.take_pid_column())
        call.is_by_view = true;
    else
        return std::nullopt;
    if (ahead.take({","})) {
        ahead.take({"timeout", "=>"});
        call.timeout = take_operand(ahead);
    }
    if (!ahead.take({")"})) return std::nullopt;
    call.text = ahead.since(at);
    call.arguments = ahead.since(arguments);
    at = ahead;
    return call;
}

/// Takes one column of a select list. Returns true if it calls pg_backend_pid(),
/// pg_cancel_backend() or pg_terminate_backend().
bool take_column(token_cursor& at, process_id_uses& uses)
{
    auto ahead = at;
    const auto call = take_signal_call(ahead);
    if (call || (ahead.take_builtin("pg_backend_pid") && ahead.take({"(", ")"}))) {
        const auto text = ahead.since(at);
        // A cast to a type that a user can define might drop the call.
        if (call)
            ahead.take({":", ":", "int"});
        else if (ahead.take({":", ":"}))
            ahead.skip();
        ahead.skip_alias();
        if (ahead.ends_column()) {
            if (call)
                uses.signals.push_back(*call);
            else
                uses.backend_pid_calls.push_back(text);
            at = ahead;
            return true;
        }
    }
    for (int depth = 0; !at.is_at_end() && (depth > 0 || !at.ends_column()); at.skip()) {
        if (at.is("(") || at.is("[")) ++depth;
        if (at.is(")") || at.is("]")) --depth;
    }
    return false;
}

/// Takes `FROM pg_stat_activity WHERE pid = x`, if all rows must meet that condition.
std::optional<integer_operand> take_activity_filter(token_cursor& at)
{
    constexpr std::array<std::string_view, 1> alternative{"or"};
    if (!at.take({"from"}) || !at.take_builtin("pg_stat_activity")) return std::nullopt;
    at.skip_alias();
    if (!at.take({"where"}) || !at.take_pid_column() || !at.take({"="})) return std::nullopt;
    const auto process = take_operand(at);
    const bool is_required = at.is_at_end() || (at.is("and") && !at.precedes_any(alternative));
    return is_required ? process : std::nullopt;
}

void read_select_list(token_cursor at, process_id_uses& uses)
{
    if (!at.take({"select"}) || at.precedes_any(combining_words)) return;
    if (at.take({"*", "from"})) {
        uses.has_only_calls = take_column(at, uses) && at.is_at_end();
        if (!uses.has_only_calls) uses = {};
    } else {
        uses.has_only_calls = take_column(at, uses);
        while (at.take({","})) uses.has_only_calls &= take_column(at, uses);
        uses.has_only_calls &= at.is_at_end();
    }
    const auto process = take_activity_filter(at);
    uses.has_sole_filter = process && at.is_at_end();
    for (auto& each : uses.signals) {
        if (each.is_by_view && process) each.process = *process;
    }
    std::erase_if(uses.signals, [](const auto& each) { return each.process.text.empty(); });
}

void read_filters(std::string_view sql, token_cursor at, std::vector<process_filter>& filters)
{
    // A user's own column holds whichever ID was stored there, and is left alone.
    std::optional<std::vector<std::size_t>> system_columns;
    const auto take_system_column = [&](token_cursor& from) {
        auto ahead = from;
        if (!ahead.take({"pg_catalog", ".", "pg_stat_activity", ".", "pid"}) &&
            !ahead.take_pid_column())
            return false;
        if (!system_columns) system_columns = find_process_columns(sql);
        const auto offset = static_cast<std::size_t>(from.next().text.data() - sql.data());
        if (std::ranges::count(*system_columns, offset) == 0) return false;
        from = ahead;
        return true;
    };
    const auto take_filter = [&](bool excludes) {
        const auto process = take_operand(at);
        if (process) filters.push_back({*process, excludes});
        return process.has_value();
    };
    const auto take_list = [&](bool excludes) {
        while (take_filter(excludes) && at.take({","})) {
        }
    };
    while (!at.is_at_end()) {
        if (take_system_column(at)) {
            if (at.take({"=", "any", "(", "array", "["}) || at.take({"in", "("}))
                take_list(false);
            else if (at.take({"="}))
                take_filter(false);
            else if (at.take({"<>"}) || at.take({"!="}))
                take_filter(true);
            else if (at.take({"not", "in", "("}))
                take_list(true);
        } else if (at.take_any_builtin(process_functions)) {
            if (at.take({"("})) take_filter(false);
        } else if (const auto process = at.is("(") ? std::nullopt : take_operand(at)) {
            auto ahead = at;
            if (ahead.take({"="}) &&
                (take_system_column(ahead) ||
                 (ahead.take({"any", "("}) && ahead.take_any_builtin(process_functions))))
                filters.push_back({*process, false});
        } else {
            at.skip();
        }
    }
}

bool has_builtin(const std::vector<std::string>& names, name_span wanted)
{
    return std::ranges::any_of(names, [wanted](std::string_view name) {
        constexpr std::string_view schema = "pg_catalog.";
        if (name.starts_with(schema)) name.remove_prefix(schema.size());
        return std::ranges::contains(wanted, name);
    });
}

}  // namespace

bool may_use_process_ids(const statement_facts& facts)
{
    constexpr std::array<std::string_view, 1> own_id{"pg_backend_pid"};
    if (facts.kind != statement_kind::select) return facts.kind == statement_kind::execute;
    return !facts.calls_set_config && (has_builtin(facts.functions, own_id) ||
                                       has_builtin(facts.functions, signal_functions) ||
                                       has_builtin(facts.functions, process_functions) ||
                                       has_builtin(facts.relations, process_views));
}

bool has_unambiguous_tokens(std::string_view sql)
{
    return !unambiguous_tokens(sql).empty();
}

process_id_uses find_process_ids(std::string_view sql)
{
    const auto tokens = unambiguous_tokens(sql);
    const token_cursor start{tokens};
    process_id_uses uses;
    read_select_list(start, uses);
    uses.may_signal = start.precedes_any(signal_functions);
    if (start.precedes_any(process_views) || start.precedes_any(process_functions))
        read_filters(sql, start, uses.filters);
    return uses;
}

std::string inline_arguments(std::string_view execute, std::string_view query)
{
    const auto tokens = unambiguous_tokens(execute);
    token_cursor at{tokens};
    at.skip();
    at.skip();
    std::vector<std::uint32_t> values;
    while (at.take({values.empty() ? "(" : ","})) {
        const auto argument = take_operand(at);
        if (!argument || argument->is_parameter) return {};
        values.push_back(argument->value);
    }
    at.take({")"});
    if (tokens.empty() || !at.is_at_end()) return {};

    std::string sql;
    std::size_t highest = 0;
    for (const auto& each : unambiguous_tokens(query)) {
        if (each.kind != token_kind::parameter) continue;
        const std::size_t number = read_integer(each.text.substr(1)).value_or(0);
        if (number == 0 || number > values.size()) return {};
        highest = std::max(highest, number);
        sql.append(query.begin(), each.text.begin()).append(std::to_string(values[number - 1]));
        query = {each.text.end(), query.end()};
    }
    return highest == values.size() ? sql.append(query) : std::string{};
}

std::optional<std::uint32_t> read_integer(std::string_view text)
{
    std::uint32_t value = 0;
    const auto [end, error] = std::from_chars(text.begin(), text.end(), value);
    if (error != std::errc{} || end != text.end()) return std::nullopt;
    return value;
}

}  // namespace pgtorii::routing
