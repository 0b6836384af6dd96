#include "routing/sql/code_facts.hpp"

#include "core/base/ascii.hpp"
#include "routing/sql/analyze.hpp"
#include "routing/sql/computed_relations.hpp"
#include "routing/sql/custom_settings.hpp"
#include "routing/sql/dollar_tags.hpp"
#include "routing/sql/lexer.hpp"
#include "routing/sql/plpgsql.hpp"
#include "routing/sql/transaction_time.hpp"

#include <algorithm>
#include <array>
#include <iterator>
#include <utility>

namespace pgtorii::routing {

namespace {

/// Returns true if standard_conforming_strings decides where a string ends.
bool has_ambiguous_string(std::string_view source)
{
    if (!source.contains("\\'")) return false;
    lexer tokens{source};
    for (auto each = tokens.next(); each.kind != token_kind::end; each = tokens.next()) {
        const auto at = static_cast<std::size_t>(each.text.data() - source.data());
        const bool has_escapes =
            at > 1 && lower_case(source[at - 1]) == 'e' && !is_word_part(source[at - 2]);
        if (each.text.starts_with('\'') && !has_escapes && each.text.contains("\\'")) return true;
    }
    return false;
}

/// Returns true if an UPDATE may set a column of pg_settings, which is the same as SET.
bool may_update_settings(std::string_view sql)
{
    constexpr auto columns = std::to_array<std::string_view>(
        {"name", "setting", "unit", "category", "short_desc", "extra_desc", "context", "vartype",
         "source", "min_val", "max_val", "enumvals", "boot_val", "reset_val", "sourcefile",
         "sourceline", "pending_restart"});
    lexer tokens{sql};
    auto each = tokens.next();
    if (!equals_ignoring_case(each.text, "update")) return true;
    while (each.kind != token_kind::end && !equals_ignoring_case(each.text, "set"))
        each = tokens.next();
    const auto column = tokens.next();
    return column.kind != token_kind::word || tokens.next().text != "=" ||
           std::ranges::contains(columns, lower_case(column.text));
}

/// Returns true if the facts of a text hold whatever its placeholders stand for, apart from the
/// relations that they name.
bool holds_for_any_value(const query_facts& text, std::string_view sql)
{
    constexpr std::array kinds{statement_kind::select, statement_kind::insert,
                               statement_kind::update, statement_kind::delete_,
                               statement_kind::merge};
    const auto& statement = text.first();
    if (text.is_multi() || !std::ranges::contains(kinds, statement.kind) || statement.has_into ||
        !statement.set_config_calls.empty())
        return false;
    for (const auto* const names :
         {&statement.functions, &statement.operators, &statement.cast_types}) {
        if (std::ranges::any_of(*names, is_computed_name)) return false;
    }
    // A field may be the call of a function.
    if (std::ranges::any_of(statement.fields.all(), is_computed_name)) return false;
    if (statement.kind == statement_kind::select && !statement.has_modifying_with) return true;
    return std::ranges::none_of(statement.targets, [&](std::string_view target) {
        if (!is_computed_name(target)) return false;
        const auto schema = target.substr(0, target.rfind('.') + 1);
        if (schema == "pg_catalog.") return true;
        return (schema.empty() || is_computed_name(schema)) &&
               (statement.has_modifying_with ||
                (statement.kind == statement_kind::update && may_update_settings(sql)));
    });
}

code_facts analyze_parts(const plpgsql_parts& parts, std::string_view source)
{
    code_facts code;
    code.is_complete = !parts.has_hidden_sql && !has_ambiguous_string(source);
    code.opens_cursor = parts.opens_cursor;
    code.has_time_literal = may_have_time_literal(source);
    analyzer parser{{}};
    const auto add = [&code](query_facts text) {
        std::ranges::move(text.statements.edit(), std::back_inserter(code.body.statements.edit()));
    };
    for (const auto& sql : parts.statements) add(parser.analyze(sql));
    for (const auto& each : parts.dynamic_statements) {
        auto text = parser.analyze(each.text);
        if (each.has_placeholders && !holds_for_any_value(text, each.text)) {
            code.is_complete = false;
            continue;
        }
        code.may_read_sequence |= each.has_placeholders &&
                                  text.first().kind == statement_kind::select &&
                                  std::ranges::any_of(text.first().relations, is_computed_name) &&
                                  may_read_computed_sequence(each.text);
        add(std::move(text));
        code.has_dynamic_sql = true;
        code.has_time_literal |= may_have_time_literal(each.text);
        std::ranges::copy(each.builders, std::back_inserter(code.builders));
    }
    return code;
}

/// Returns true if each statement of a text begins like one that read_block() accepts. That spares
/// the parser all DDL, and ends the recursion of nested blocks.
bool has_only_block_commands(std::string_view sql)
{
    constexpr auto words =
        std::to_array<std::string_view>({"select", "insert", "update", "delete", "merge", "with",
                                         "values", "table", "(", "call", "lock", "notify", ";"});
    lexer tokens{sql};
    bool is_first = true;
    for (auto each = tokens.next(); each.kind != token_kind::end; each = tokens.next()) {
        const auto is_word = [&each](auto word) { return equals_ignoring_case(each.text, word); };
        if (is_first && std::ranges::none_of(words, is_word)) return false;
        is_first = each.text == ";";
    }
    return true;
}

/// The names in a block are not converted from the client's encoding.
bool has_non_ascii_name(const statement_facts& statement)
{
    const auto is_non_ascii = [](std::string_view name) {
        return std::ranges::any_of(name, is_high);
    };
    const auto lists = {&statement.relations, &statement.functions, &statement.operators,
                        &statement.cast_types};
    return std::ranges::any_of(statement.fields.all(), is_non_ascii) ||
           std::ranges::any_of(
               lists, [&](const auto* names) { return std::ranges::any_of(*names, is_non_ascii); });
}

bool is_plain_in_block(const statement_facts& statement)
{
    return statement.kind != statement_kind::unparsed && !statement.has_into &&
           statement.set_config_calls.empty() && !statement.takes_advisory_lock &&
           !statement.tells_numbers && !statement.runs_texts && !statement.lists_statements &&
           !has_non_ascii_name(statement);
}

}  // namespace

code_facts read_code(std::string_view language, std::string_view source)
{
    std::optional<plpgsql_parts> parts;
    if (language == "plpgsql") parts = split_plpgsql(source);
    if (language == "sql") parts.emplace().statements.emplace_back(source);
    if (parts) return analyze_parts(*parts, source);
    code_facts unknown;
    unknown.has_time_literal = may_have_time_literal(source);
    return unknown;
}

std::shared_ptr<const code_facts> read_block(std::string_view source)
{
    constexpr std::size_t block_bytes_max = 16UL * 1024;  // a worker waits for the analysis
    if (source.size() > block_bytes_max || has_ambiguous_dollar_tag(source)) return nullptr;
    const auto parts = split_plpgsql(source);
    if (!parts || parts->has_hidden_sql ||
        !std::ranges::all_of(parts->statements, has_only_block_commands) ||
        !std::ranges::all_of(parts->dynamic_statements, has_only_block_commands,
                             &dynamic_sql::text) ||
        std::ranges::any_of(parts->dynamic_statements, has_ambiguous_dollar_tag,
                            &dynamic_sql::text))
        return nullptr;
    auto code = analyze_parts(*parts, source);
    if (!code.is_complete || !std::ranges::all_of(code.body.statements, is_plain_in_block))
        return nullptr;
    // A routine may execute its argument, which then holds the only hint at a setting's name.
    if (std::ranges::any_of(code.body.statements, &statement_facts::calls_unknown_function) &&
        (scan_settings(source).changes_session || sets_custom_setting(source)))
        return nullptr;
    return std::make_shared<const code_facts>(std::move(code));
}

}  // namespace pgtorii::routing
