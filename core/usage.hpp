#pragma once

#include <span>
#include <string>
#include <string_view>

namespace pgtorii::core {

/// A way to call the program. --help, the manual page and the shell's completion are made of these
/// rows.
struct call_form {
    std::string_view verb;     ///< Empty: the program starts.
    std::string_view options;  ///< Those that stand before the verb.
    std::string_view rest;     ///< What stands behind it.
    std::string_view meaning;
    bool is_control = false;  ///< See verb::control.
};

/// An option of the program itself. getopt_long works from these rows, too.
struct option_row {
    int code;              ///< Its letter; from 256 on it has none.
    const char* name;      ///< Without the dashes.
    const char* argument;  ///< What its value is called; null if it takes none.
    std::string_view meaning;
    std::string_view file;  ///< Which file of the configuration directory it stands for.
};

inline constexpr int option_check_config = 256;
inline constexpr int option_print_sample_config = 257;
inline constexpr int option_print_manual = 258;
inline constexpr int option_witness = 259;

std::span<const call_form> call_forms();
std::span<const option_row> option_rows();

/// The usage text; `program` is the name that it was called by, with or without a path.
std::string usage_text(const std::string& program);

}  // namespace pgtorii::core
