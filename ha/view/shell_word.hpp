#pragma once

#include <string>
#include <string_view>

namespace pgtorii::ha {

/// A value for a command line. What the shell would read as anything but a word is quoted.
std::string shell_word(std::string_view text);

}  // namespace pgtorii::ha
