#include "core/prepared/prepare_command.hpp"

#include "core/prepared/inferred_types.hpp"
#include "routing/sql/lexer.hpp"

namespace pgtorii::core {

prepare_command read_prepare_command(std::string_view sql)
{
    using routing::token_kind;
    routing::lexer tokens{sql};
    std::size_t type_count = 0;
    bool has_unknown_type = false;
    int depth = 0;
    for (auto each = tokens.next(); each.kind != token_kind::end; each = tokens.next()) {
        if (depth == 0 && equals_ignoring_case(each.text, "as")) {
            const auto query = sql.substr(static_cast<std::size_t>(each.text.end() - sql.begin()));
            return {query, has_parameter_beyond(query, has_unknown_type ? 0 : type_count)};
        }
        if (each.text == "(") ++depth;
        if (each.text == ")") --depth;
        if (depth == 1 && (each.text == "(" || each.text == ",")) ++type_count;
        if (depth == 1 && lower_case(each.text).find("unknown") != std::string::npos)
            has_unknown_type = true;
    }
    return {};
}

}  // namespace pgtorii::core
