#include "admin/pcp_client/pcp_client_options.hpp"

#include "admin/cli/own_account.hpp"
#include "ha/view/number_text.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <getopt.h>

namespace pgtorii::admin::pcp_client {

namespace {

constexpr int port_min = 1'024;
constexpr int port_max = 65'535;
constexpr std::size_t user_bytes_max = 127;  // the limit of Pgpool-II's server
constexpr std::string_view common_keys = "UhpwWdvV?";

struct option_row {
    char key;  ///< Identifies the option in program::options; upper case if the letter is shared.
    char letter;
    const char* name;
    const char* argument;  ///< The argument's name in the help; null if there is none.
    const char* meaning;   ///< The description in the help.
};

constexpr option_row option_table[] = {
    {'U', 'U', "username", "NAME", "PCP user name (default: operating system user name)"},
    {'h', 'h', "host", "HOST", "server host or socket directory"},
    {'p', 'p', "port", "PORT", "PCP port (default: 9898)"},
    {'w', 'w', "no-password", nullptr, "never prompt for password"},
    {'W', 'W', "password", nullptr, "force password prompt, even if the password file has one"},
    {'n', 'n', "node-id", "ID", "backend node ID, starting at 0 (-n may be omitted)"},
    {'N', 'n', "watchdog-id", "ID", "watchdog node ID (0 is the node connected to)"},
    {'P', 'P', "process-id", "PID", "process ID (-P may be omitted)"},
    {'a', 'a', "all", nullptr, "show all nodes (default without a node ID)"},
    {'A', 'a', "all", nullptr, "also show slots without a connection"},
    {'m', 'm', "mode", "MODE", "smart (wait for all clients), fast or immediate"},
    {'s', 's', "scope", "SCOPE", "local (this node) or cluster (all watchdog nodes)"},
    {'g', 'g', "gracefully", nullptr, "wait until all clients have disconnected"},
    {'S', 's', "switchover", nullptr, "promote the server itself, and stop the old primary"},
    {'d', 'd', "debug", nullptr, "show the packets sent and received"},
    {'V', 'V', "version", nullptr, "show the version"},
    {'v', 'v', "verbose", nullptr, "print each value on its own line, with its name"},
    {'?', '?', "help", nullptr, "show this help"},
};

std::vector<option_row> options_of(const program& prog)
{
    std::vector<option_row> program_options;
    std::ranges::copy_if(option_table, std::back_inserter(program_options),
                         [&](const option_row& each) {
                             return common_keys.contains(each.key) ||
                                    prog.options.find(each.key) != prog.options.npos;
                         });
    return program_options;
}

std::string help_hint(const program& prog)
{
    return fmt::format("Try \"{} --help\" for more information.\n", prog.name);
}

std::int64_t read_number(const program& prog, const number_rule& rule, const std::string& text)
{
    const auto value = ha::number_from<std::int64_t>(text, 10);
    if (!value || *value < rule.min || *value > rule.max)
        throw refused{
            fmt::format("{}: Invalid {} \"{}\", {}", prog.name, rule.name, text, rule.requirement)};
    return *value;
}

/// Accepts one of `words` or its first letter, and returns that letter.
char read_word(const program& prog, std::string_view name, const std::string& text,
               std::initializer_list<std::string_view> words, std::string_view requirement)
{
    for (const auto each : words) {
        if (text == each || text == each.substr(0, 1)) return each.front();
    }
    throw refused{fmt::format("{}: Invalid {} \"{}\", {}", prog.name, name, text, requirement)};
}

void apply(const program& prog, char key, const std::string& value, parsed_args& args)
{
    constexpr number_rule port{.name = "port number",
                               .min = port_min,
                               .max = port_max,
                               .requirement = "must be between 1024 and 65535"};
    switch (key) {
    case 'U': args.user = value; break;
    case 'h': args.host = value; break;
    case 'p': args.port = static_cast<int>(read_number(prog, port, value)); break;
    case 'w': args.never_prompts = true; break;
    case 'W': args.always_prompts = true; break;
    case 'n':
    case 'N':
    case 'P': args.number = read_number(prog, *prog.number, value); break;
    case 'a':
    case 'A': args.shows_all = true; break;
    case 'm':
        args.stop_mode = read_word(prog, "shutdown mode", value, {"smart", "fast", "immediate"},
                                   "must be either \"smart\" \"immediate\" or \"fast\"");
        break;
    case 's':
        args.is_for_cluster = read_word(prog, "command scope", value, {"cluster", "local"},
                                        "must be either \"cluster\" or \"local\"") == 'c';
        break;
    case 'g': args.is_graceful = true; break;
    case 'S': args.is_switchover = true; break;
    case 'd': args.is_debug = true; break;
    case 'v': args.is_verbose = true; break;
    case 'V': args.wants_version = true; break;
    default: args.wants_help = true; break;
    }
}

void read_options(const program& prog, std::vector<char*>& words, parsed_args& args)
{
    const auto program_options = options_of(prog);
    std::string short_options;
    std::vector<::option> long_options;
    for (const auto& each : program_options) {
        // getopt reserves the question mark for reporting an invalid option.
        if (each.letter != '?') short_options += each.letter;
        if (each.argument != nullptr) short_options += ':';
        long_options.push_back({each.name, each.argument != nullptr ? 1 : 0, nullptr, each.key});
    }
    long_options.push_back({});
    optind = 0;  // resets glibc's getopt
    opterr = 1;
    const auto count = static_cast<int>(words.size()) - 1;
    for (;;) {
        int index = -1;
        const int found =
            ::getopt_long(count, words.data(), short_options.c_str(), long_options.data(), &index);
        if (found == -1) return;
        if (found == '?' && index < 0) throw refused{help_hint(prog)};
        const auto row = index >= 0 ? program_options.begin() + index
                                    : std::ranges::find(program_options, static_cast<char>(found),
                                                        &option_row::letter);
        apply(prog, row->key, optarg != nullptr ? optarg : "", args);
    }
}

}  // namespace

parsed_args parse_args(const program& prog, std::span<const char* const> arguments)
{
    std::vector<char*> words;  // getopt_long reorders the pointers, but never changes the strings
    for (const char* each : arguments) words.push_back(const_cast<char*>(each));
    words.push_back(nullptr);
    parsed_args args;
    args.program_name = prog.name;
    args.wants_help = arguments.size() > 1 && arguments[1] == std::string_view{"-?"};
    if (args.wants_help) return args;
    read_options(prog, words, args);
    if (args.wants_help || args.wants_version) return args;
    for (auto word = words.begin() + optind; *word != nullptr; ++word) {
        if (prog.number != nullptr && !args.number)
            args.number = read_number(prog, *prog.number, *word);
        else
            args.ignored.emplace_back(*word);
    }
    if (prog.needs_number && !args.number)
        throw refused{
            fmt::format("{}: missing {}\n{}", prog.name, prog.number->name, help_hint(prog))};
    if (args.user.empty()) args.user = own_account().name;
    if (args.user.size() > user_bytes_max)
        throw refused{"ERROR: PCP authorization failed. username too long."};
    return args;
}

std::string help_text(const program& prog)
{
    std::string text = fmt::format("{} - {}\n\nUsage:\n  {} [OPTION]...{}\n\nOptions:\n", prog.name,
                                   prog.purpose, prog.name,
                                   prog.number == nullptr ? ""
                                   : prog.needs_number ? fmt::format(" {}", prog.number->name)
                                                       : fmt::format(" [{}]", prog.number->name));
    for (const auto& each : options_of(prog)) {
        const auto name = each.argument != nullptr ? fmt::format("{}={}", each.name, each.argument)
                                                   : std::string(each.name);
        text += fmt::format("  -{}, --{:<18} {}\n", each.letter, name, each.meaning);
    }
    return text;
}

}  // namespace pgtorii::admin::pcp_client
