#pragma once

#include <filesystem>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::admin::control {

enum exit_code : int {
    exit_success = 0,
    exit_failure = 1,  ///< The command was refused, or `status` has found problems.
    exit_usage = 2,
    exit_not_running = 3,
    exit_unreachable = 4,
};

struct options {
    std::string command;
    std::optional<std::string> server{};
    std::filesystem::path config_file{};  ///< Empty if -f is not given.
    bool wants_help = false;
    bool wants_json = false;
    bool is_graceful = false;
    bool terminates = false;  ///< --terminate: terminate the sessions that block a switchover.
    bool is_dry_run = false;
    bool is_forced = false;
    bool forgets = false;
    bool skips_restart = false;
    std::vector<std::string> assignments{};  ///< The operands of set-parameter.
};

/// Parses `arguments`, which begin with the subcommand. Throws bad_usage.
options parse_options(std::span<const std::string> arguments);

/// Returns the long options of a command, separated by spaces.
std::string option_names(std::string_view command);

/// Returns the help of one command, or of all if `command` is empty.
std::string help_text(std::string_view command);

}  // namespace pgtorii::admin::control
