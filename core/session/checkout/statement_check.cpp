#include "core/session/checkout/statement_check.hpp"

#include "core/base/sql_text.hpp"
#include "core/session/analyze/named_statements.hpp"
#include "core/session/replies/internal_query.hpp"
#include "core/settings/setting_kinds.hpp"

namespace pgtorii::core {

namespace {

/// Returns an SQL test that the server still has this statement. It looks for a substring, because
/// the server shows the whole Query that contained the PREPARE.
std::string is_unchanged_sql(const prepared_statement& statement)
{
    constexpr std::size_t compared_bytes_max = 8192;
    const bool is_comparable =
        statement.text.size() <= compared_bytes_max && is_ascii_sql(statement.text);
    return fmt::format(
        "EXISTS (SELECT FROM s WHERE name OPERATOR(pg_catalog.=) {} AND (NOT from_sql OR "
        "pg_catalog.strpos(pg_catalog.concat(statement, ';'), {}) OPERATOR(pg_catalog.>) 0))",
        quote_literal(statement.name), quote_literal(is_comparable ? statement.text + ';' : ";"));
}

}  // namespace

runtime::task<bool> check_sql_statements(session_state& session, server_link& link)
{
    constexpr std::size_t checked_count_max = 100;  // PostgreSQL's limit on function arguments
    std::vector<std::string> names;
    std::string tests;
    session.record.prepared.for_each_named([&](const prepared_ptr& each) {
        if (!each->is_sql || !is_ascii_sql(each->name) || names.size() == checked_count_max) return;
        const auto entry = link.statements.find(each->name);
        if (entry == link.statements.end() || entry->second.id != each->id) return;
        tests.append(names.empty() ? "" : ", ").append(is_unchanged_sql(*each));
        names.push_back(each->name);
    });
    if (names.empty()) co_return true;
    const auto sql =
        "WITH s AS (SELECT * FROM pg_catalog.pg_prepared_statement()) SELECT pg_catalog.concat(" +
        tests + ')';
    const auto result = co_await run_internal(session, link, sql, query_purpose::state_check);
    const auto answer = result.value();  // t or f for each name
    if (!result || answer.size() != names.size()) co_return false;
    for (std::size_t i = 0; i < names.size(); ++i) {
        if (answer[i] == 'f')
            forget_statements(session.record, session.checkout, session.work(), link, names[i]);
    }
    co_return true;
}

}  // namespace pgtorii::core
