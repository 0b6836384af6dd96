#pragma once

#include "routing/catalog/code_summary.hpp"

#include <string_view>

namespace pgtorii::routing {

/// Adds the direct effects of analyzed code, and the names that it uses.
void add_code_facts(const code_facts& code, code_summary& into);

/// Adds the body of a function in SQL or PL/pgSQL, as the analyzer of clients' statements sees it.
/// Other languages, dynamic SQL with an unknown text, and kinds of statement that are not listed
/// have unknown effects.
void add_function_body(std::string_view language, std::string_view source, code_summary& into);

}  // namespace pgtorii::routing
