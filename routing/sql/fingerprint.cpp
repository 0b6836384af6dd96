#include "routing/sql/fingerprint.hpp"

#include "routing/sql/fact_table.hpp"
#include "routing/sql/lexer.hpp"

#include <pg_query.h>

namespace pgtorii::routing {

namespace {

bool is_tree_costly(const text_outline& shape, double share)
{
    // For a shallow parse tree the fingerprint costs about as much as the analysis, so it is never
    // too costly.
    constexpr std::uint32_t flat_height_max = 12;
    constexpr double query_cost_max = 100'000;  // tokens times height; each takes up to 0.3 us
    return shape.height > flat_height_max &&
           static_cast<double>(shape.tokens * shape.height) > query_cost_max * share;
}

std::uint64_t hash_tree(const char* sql)
{
    const auto result = pg_query_fingerprint(sql);
    const auto hash = result.error ? 0 : result.fingerprint;
    pg_query_free_fingerprint_result(result);
    return hash;
}

bool is_accepted_by_parser(const char* sql)
{
    const auto result = pg_query_split_with_parser(sql);
    const bool is_accepted = result.error == nullptr;
    pg_query_free_split_result(result);
    return is_accepted;
}

/// Hashes names, keywords and operators. Literals, minus signs and punctuation are left out, so
/// that lists of constants hash alike at any length.
std::uint64_t hash_tokens(const char* sql)
{
    std::uint64_t hash = 0;
    lexer tokens{sql};
    for (auto next = tokens.next(); next.kind != token_kind::end; next = tokens.next()) {
        if (next.kind == token_kind::word || next.kind == token_kind::quoted_word ||
            (next.kind == token_kind::op && next.text != "-"))
            hash = hash_of(next.text, hash);
    }
    return hash;
}

}  // namespace

std::uint64_t fingerprint_of(const char* sql, const text_outline& shape, double share)
{
    if (!is_tree_costly(shape, share)) return hash_tree(sql);
    return is_accepted_by_parser(sql) ? hash_tokens(sql) : 0;
}

}  // namespace pgtorii::routing
