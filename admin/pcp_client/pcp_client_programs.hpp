#pragma once

#include <cstdint>
#include <iosfwd>
#include <limits>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

/// The programs pcp_* of Pgpool-II, each a row of a table: what it is called, which options it has,
/// what it asks, and how it prints the answer. Source: Pgpool-II, "PCP commands".
namespace pgtorii::admin::pcp_client {

/// The program can't do what it was called for; what() tells the user, without the last line end.
class refused : public std::runtime_error {
public:
    using std::runtime_error::runtime_error;
};

/// A command line.
struct call {
    std::string_view program_name;
    std::string host;  ///< -h; a directory of a Unix socket begins with a slash. Empty: not given.
    int port = 9'898;
    std::string user;
    bool never_asks = false;   ///< -w
    bool always_asks = false;  ///< -W
    bool is_debug = false;
    bool is_verbose = false;
    bool shows_all = false;              ///< -a
    bool is_graceful = false;            ///< -g
    bool is_switchover = false;          ///< -s of pcp_promote_node
    bool is_for_cluster = false;         ///< -s of the others
    char stop_mode = 's';                ///< The letter that goes over the wire.
    std::optional<std::int64_t> number;  ///< A node, a watchdog's node or a process.
    bool wants_help = false;
    bool wants_version = false;
    std::vector<std::string> ignored;  ///< Words too many.
};

/// The number that a program takes with an option or as a word of its own.
struct number_rule {
    std::string_view name;
    std::int64_t min = 0;
    std::int64_t max = std::numeric_limits<std::int32_t>::max();
    std::string_view must;  ///< What it must be, for the message.
};

/// What the server has sent behind the tags of its packets: a body for each row, or one for all.
using answer_rows = std::vector<std::string>;

struct program {
    std::string_view name;
    std::string_view purpose;
    std::string_view options;   ///< Keys of rows of the options' table, beside the common ones.
    const number_rule* number;  ///< Null: it takes none.
    bool needs_number;
    char request;          ///< Type of its packet.
    char special_request;  ///< The same for --gracefully and --scope=cluster.
    char answer;           ///< Type of the server's packets.
    std::string (*body)(const call& asked);
    /// Throws refused if the rows are none of this program's.
    void (*print)(const answer_rows& rows, const call& asked, std::ostream& out);
};

/// Returns null if there is no program of that name.
const program* find_program(std::string_view name);

}  // namespace pgtorii::admin::pcp_client
