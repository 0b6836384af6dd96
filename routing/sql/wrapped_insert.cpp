#include "routing/sql/wrapped_insert.hpp"

#include "routing/sql/lexer.hpp"

#include <string>

namespace pgtorii::routing {

namespace {

/// Skips the tokens of `expected`. On a mismatch, returns false and does not advance.
bool skip_tokens(lexer& tokens, std::string_view expected)
{
    auto ahead = tokens;
    lexer wanted{expected};
    for (auto each = wanted.next(); each.kind != token_kind::end; each = wanted.next()) {
        if (ahead.next().text != each.text) return false;
    }
    tokens = ahead;
    return true;
}

/// Returns the INSERT into `table` that is all the work of a dollar-quoted function body.
std::string_view insert_in_body(std::string_view body, const std::string& table)
{
    constexpr std::string_view start = " BEGIN ";
    const auto quote_bytes = body.find('$', 1) + 1;
    body = body.substr(quote_bytes, body.size() - 2 * quote_bytes);
    lexer tokens{body};
    if (!body.starts_with(start) || !skip_tokens(tokens, "BEGIN INSERT INTO " + table + " ("))
        return {};
    auto each = tokens.next();
    while (each.kind != token_kind::end && each.text != ";" && each.text != "RETURNING")
        each = tokens.next();
    const bool fits =
        each.text == "RETURNING" &&
        skip_tokens(tokens, "* INTO response; EXCEPTION WHEN unique_violation THEN GET STACKED "
                            "DIAGNOSTICS sequelize_caught_exception = PG_EXCEPTION_DETAIL; END") &&
        tokens.next().kind == token_kind::end;
    return fits ? std::string_view{body.begin() + start.size(), each.text.begin()} : "";
}

}  // namespace

std::string_view wrapped_insert(std::string_view sql)
{
    lexer tokens{sql};
    if (!skip_tokens(tokens, "CREATE OR REPLACE FUNCTION pg_temp.testfunc(OUT response")) return {};
    std::string table{tokens.next().text};
    if (skip_tokens(tokens, ".")) table.append(".").append(tokens.next().text);
    if (!skip_tokens(tokens, ", OUT sequelize_caught_exception text) RETURNS RECORD AS")) return {};
    const auto body = tokens.next();
    if (body.kind != token_kind::string || !body.text.starts_with('$') ||
        !skip_tokens(tokens, "LANGUAGE plpgsql; SELECT")) {
        return {};
    }
    while (skip_tokens(tokens, "(testfunc.response).")) {
        tokens.next();
        if (!skip_tokens(tokens, ",")) return {};
    }
    const bool fits = skip_tokens(tokens, "testfunc.sequelize_caught_exception FROM "
                                          "pg_temp.testfunc(); DROP FUNCTION IF EXISTS "
                                          "pg_temp.testfunc();") &&
                      tokens.next().kind == token_kind::end;
    return fits ? insert_in_body(body.text, table) : "";
}

}  // namespace pgtorii::routing
