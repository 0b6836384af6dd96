#pragma once

#include <cstdint>
#include <iosfwd>
#include <limits>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

/// The table of the pcp_* programs. Each row has a program's name, options, request and output
/// function.
/// Source: Pgpool-II, "PCP commands".
namespace pgtorii::admin::pcp_client {

/// A fatal error. what() is the message for the user, without the final newline.
class refused : public std::runtime_error {
public:
    using std::runtime_error::runtime_error;
};

/// The parsed command line.
struct parsed_args {
    std::string_view program_name;
    std::string host;  ///< -h; with a leading slash, a socket directory. Empty if not given.
    int port = 9'898;
    std::string user;
    bool never_prompts = false;   ///< -w
    bool always_prompts = false;  ///< -W
    bool is_debug = false;
    bool is_verbose = false;
    bool shows_all = false;              ///< -a
    bool is_graceful = false;            ///< -g
    bool is_switchover = false;          ///< -s of pcp_promote_node
    bool is_for_cluster = false;         ///< -s cluster of the other programs
    char stop_mode = 's';                ///< -m, as sent to the server: 's', 'f' or 'i'.
    std::optional<std::int64_t> number;  ///< A node ID, watchdog node ID or process ID.
    bool wants_help = false;
    bool wants_version = false;
    std::vector<std::string> ignored;  ///< Extra arguments.
};

/// The valid range of a numeric option or positional argument.
struct number_rule {
    std::string_view name;
    std::int64_t min = 0;
    std::int64_t max = std::numeric_limits<std::int32_t>::max();
    std::string_view requirement;  ///< The requirement, for the error message.
};

/// The bodies of the response packets, without their tags: one per row, or a single one.
using response_rows = std::vector<std::string>;

struct program {
    std::string_view name;
    std::string_view purpose;
    std::string_view options;   ///< The keys in option_table, besides the common options.
    const number_rule* number;  ///< Null if the program takes no numeric argument.
    bool needs_number;
    char request;            ///< The type of the request packet.
    char alternate_request;  ///< The request type with --gracefully or --scope=cluster.
    char answer;             ///< The type of the response packets.
    std::string (*body)(const parsed_args& args);
    /// Prints the response. Throws `refused` if it is invalid.
    void (*print)(const response_rows& rows, const parsed_args& args, std::ostream& out);
};

/// Returns null if there is no program of that name.
const program* find_program(std::string_view name);

}  // namespace pgtorii::admin::pcp_client
