#include "routing/sql/statement_locator.hpp"

#include "routing/sql/lexer.hpp"

#include <algorithm>
#include <utility>

namespace pgtorii::routing {

std::string_view statement_locator::text_of(const query_facts& facts, std::string_view sql,
                                            std::size_t index)
{
    if (!facts.is_multi()) return sql;
    if (facts.first().text_length > 0) {
        const auto& wanted = facts.statements.at(index);
        sql.remove_prefix(std::min<std::size_t>(wanted.text_offset, sql.size()));
        return wanted.text_length > 0 ? sql.substr(0, wanted.text_length) : sql;
    }
    // Each statement has been parsed by itself, so none has a semicolon inside.
    if (index < index_ || offset_ > sql.size()) *this = {};
    lexer tokens{sql.substr(offset_)};
    for (bool has_token = false;;) {
        const auto next = tokens.next();
        if (next.kind == token_kind::end) return sql.substr(offset_);
        if (next.text != ";") {
            has_token = true;
            continue;
        }
        const auto end = static_cast<std::uint32_t>(next.text.data() - sql.data());
        const auto start = std::exchange(offset_, end + 1);
        if (std::exchange(has_token, false) && index_++ == index)
            return sql.substr(start, end - start);
    }
}

}  // namespace pgtorii::routing
