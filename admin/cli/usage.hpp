#pragma once

#include <span>
#include <string>
#include <string_view>

namespace pgtorii::admin {

/// One form of the command line. --help, the man page and shell completion are generated from these
/// rows.
struct usage_form {
    std::string_view verb;     ///< The subcommand. Empty for starting the server.
    std::string_view options;  ///< The options before the subcommand.
    std::string_view rest;     ///< The arguments after the subcommand.
    std::string_view meaning;
    bool is_control = false;  ///< The subcommand uses the running process's control socket.
};

/// A global command-line option. The table for getopt_long is also built from these rows.
struct option_row {
    int code;              ///< The short option, or 256 and above if there is none.
    const char* name;      ///< Without the dashes.
    const char* argument;  ///< The placeholder for the value, or null if there is none.
    std::string_view meaning;
    std::string_view file;  ///< The default file in the configuration directory, if any.
};

inline constexpr int option_check_config = 256;
inline constexpr int option_print_sample_config = 257;
inline constexpr int option_print_manual = 258;
inline constexpr int option_witness = 259;

std::span<const usage_form> usage_forms();
std::span<const option_row> option_rows();

/// Returns the text of --help. `program` is argv[0], with or without a path.
std::string usage_text(const std::string& program);

}  // namespace pgtorii::admin
