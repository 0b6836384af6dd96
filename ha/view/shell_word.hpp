#pragma once

#include <string>
#include <string_view>

namespace pgtorii::ha {

/// Returns `text` as a single shell word, quoted if necessary.
std::string shell_word(std::string_view text);

}  // namespace pgtorii::ha
