#include "admin/cli/arguments.hpp"

#include "admin/cli/usage.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <getopt.h>
#include <optional>
#include <string_view>
#include <vector>

namespace pgtorii::admin {

using core::command_line;
using core::stop_mode;
using core::verb;

namespace {

/// The table of options as getopt_long wants it.
struct option_texts {
    std::string letters = ":";
    std::vector<option> names;
};

option_texts make_option_texts()
{
    option_texts made;
    for (const auto& each : option_rows()) {
        const int takes = each.argument ? required_argument : no_argument;
        made.names.push_back({each.name, takes, nullptr, each.code});
        if (each.code >= option_check_config) continue;
        made.letters += static_cast<char>(each.code);
        if (each.argument) made.letters += ':';
    }
    made.names.push_back({nullptr, 0, nullptr, 0});
    return made;
}

/// Pgpool-II looks at the first letter only.
stop_mode stop_mode_of(const std::string& text)
{
    switch (text.empty() ? '\0' : text.front()) {
    case 's': return stop_mode::smart;
    case 'f': return stop_mode::fast;
    case 'i': return stop_mode::immediate;
    default: throw bad_usage{fmt::format("unknown shutdown mode \"{}\"", text)};
    }
}

bool is_control_command(std::string_view word)
{
    return std::ranges::any_of(usage_forms(), [word](const usage_form& each) {
        return each.is_control && each.verb == word;
    });
}

/// Returns a control command followed by its arguments, or nothing. As with "stop", -f may come
/// first.
std::vector<std::string> control_arguments(std::span<const char* const> arguments)
{
    for (std::size_t at = 1; at < arguments.size(); ++at) {
        const std::string_view word = arguments[at];
        if (is_control_command(word)) {
            std::vector<std::string> found(arguments.begin() + 1, arguments.end());
            const auto command = found.begin() + static_cast<std::ptrdiff_t>(at - 1);
            std::rotate(found.begin(), command, command + 1);
            return found;
        }
        if (word == "-f" || word == "--config-file")
            ++at;
        else if (!word.starts_with("-f") && !word.starts_with("--config-file=") && word != "--json")
            break;
    }
    return {};
}

/// Verbs that have options of their own, and must be the first word.
std::optional<verb> verb_with_arguments(std::string_view word)
{
    if (word == "init") return verb::init;
    if (word == "rejoin") return verb::rejoin;
    if (word == "route") return verb::route;
    if (word == "passwd") return verb::passwd;
    if (word == "upgrade-config") return verb::upgrade_config;
    if (word == "import-pgbouncer") return verb::import_pgbouncer;
    return std::nullopt;
}

verb verb_of(std::span<char* const> words)
{
    if (words.empty()) return verb::start;
    const std::string word = words.front();
    if (words.size() > 1) {
        throw bad_usage{fmt::format("too many arguments: \"{}\" after \"{}\"", words[1], word)};
    }
    if (verb_with_arguments(word) || is_control_command(word))
        throw bad_usage{fmt::format("\"{}\" must be the first argument", word)};
    if (word == "stop") return verb::stop;
    if (word == "check") return verb::check;
    if (word == "reload") return verb::reload;
    throw bad_usage{fmt::format("unknown command \"{}\"", word)};
}

[[noreturn]] void refuse_option(int found, std::span<char* const> arguments,
                                const std::string& letters)
{
    // getopt_long has moved on: a long option is the argument before. A short one is in optopt,
    // where a known long option without its value stands too, by its letter.
    const std::string last = arguments[static_cast<std::size_t>(optind) - 1];
    const bool is_unknown_letter =
        optopt != 0 && optopt < option_check_config && !letters.contains(static_cast<char>(optopt));
    const auto option_text = is_unknown_letter || !last.starts_with("--")
                                 ? fmt::format("-{}", static_cast<char>(optopt))
                                 : last;
    if (found == ':') throw bad_usage{fmt::format("option \"{}\" needs a value", option_text)};
    throw bad_usage{fmt::format("unknown, ambiguous or misused option \"{}\"", option_text)};
}

/// Takes one option over. False: it ends the reading of the line, as -h and -v do.
bool apply(int found, command_line& asked, const std::filesystem::path& directory)
{
    const std::string argument = optarg ? optarg : "";
    switch (found) {
    case 'a': asked.hba_file = directory / argument; return true;
    case 'f': asked.config_file = directory / argument; return true;
    case 'F': asked.pcp_file = directory / argument; return true;
    case 'k': asked.key_file = directory / argument; return true;
    case 'm': asked.mode = stop_mode_of(argument); return true;
    case 'n': asked.stays_in_foreground = true; return true;
    case 'D': asked.discards_status = true; return true;
    case 'C': asked.clears_oid_maps = true; return true;
    case 'd': asked.is_debug = true; return true;
    case 'x': asked.checks_assertions = true; return true;
    case 'h': asked.what = verb::help; return false;
    case 'v': asked.what = verb::version; return false;
    case option_witness: asked.is_witness = true; return true;
    case option_check_config: asked.what = verb::check_config; return true;
    case option_print_manual:
        asked.what = verb::print_manual;
        asked.verb_arguments.assign(1, argument);
        return true;
    default: asked.what = verb::print_sample_config; return true;
    }
}

}  // namespace

command_line parse_command_line(std::span<const char* const> arguments,
                                const core::surroundings& around)
{
    // getopt_long reorders the pointers, never the texts.
    std::vector<char*> words;
    for (const char* each : arguments) words.push_back(const_cast<char*>(each));
    const auto count = static_cast<int>(words.size());
    words.push_back(nullptr);

    command_line asked;
    asked.config_file = around.configuration / "pgpool.conf";
    if (const auto first = verb_with_arguments(arguments.size() > 1 ? arguments[1] : "")) {
        asked.what = *first;
        asked.verb_arguments.assign(arguments.begin() + 2, arguments.end());
        return asked;
    }
    if (auto found = control_arguments(arguments); !found.empty()) {
        asked.what = verb::control;
        asked.verb_arguments = std::move(found);
        return asked;
    }

    const auto known = make_option_texts();
    optind = 0;  // glibc: begin anew
    opterr = 0;
    for (;;) {
        const int found =
            ::getopt_long(count, words.data(), known.letters.c_str(), known.names.data(), nullptr);
        if (found == -1) break;
        if (found == '?' || found == ':') refuse_option(found, words, known.letters);
        if (!apply(found, asked, around.current_directory)) return asked;
    }
    core::fill_in_files(asked, around);
    const auto first_word = static_cast<std::size_t>(optind);
    const auto rest = std::span<char* const>{words}.first(words.size() - 1).subspan(first_word);
    const auto named = verb_of(rest);
    if (named == verb::start) return asked;
    if (asked.what != verb::start) {
        throw bad_usage{fmt::format(
            "\"{}\" cannot be used with --check-config, --print-sample-config or --print-manual",
            rest.front())};
    }
    asked.what = named;
    return asked;
}

std::string version_text()
{
    return fmt::format("pgpool-II version {} (pgtorii {})\n", core::pgpool_version,
                       core::pgtorii_version);
}

}  // namespace pgtorii::admin
