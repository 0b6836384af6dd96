#pragma once

#include <string_view>

namespace pgtorii::routing {

/// Returns true if a server may end a dollar-quoted string earlier than the lexer does. It converts
/// the text first, and two codes of an encoding such as EUC_JP can become one character.
bool has_ambiguous_dollar_tag(std::string_view sql);

}  // namespace pgtorii::routing
