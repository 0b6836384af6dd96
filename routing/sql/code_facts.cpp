#include "routing/sql/code_facts.hpp"

#include "core/base/ascii.hpp"
#include "routing/sql/analyze.hpp"
#include "routing/sql/lexer.hpp"
#include "routing/sql/plpgsql.hpp"
#include "routing/sql/transaction_time.hpp"

#include <algorithm>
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

code_facts analyze_parts(const plpgsql_parts& parts, std::string_view source)
{
    code_facts code;
    code.is_complete = !parts.has_hidden_sql && !has_ambiguous_string(source);
    code.opens_cursor = parts.opens_cursor;
    code.has_time_literal = may_have_time_literal(source);
    analyzer parser{{}};
    const auto add = [&code](query_facts text) {
        std::ranges::move(text.statements, std::back_inserter(code.body.statements));
    };
    for (const auto& sql : parts.statements) add(parser.analyze(sql));
    for (const auto& each : parts.dynamic_statements) {
        add(parser.analyze(each.text));
        code.has_dynamic_sql = true;
        code.has_time_literal |= may_have_time_literal(each.text);
        std::ranges::copy(each.builders, std::back_inserter(code.builders));
    }
    return code;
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

}  // namespace pgtorii::routing
