#include "admin/commands/control_options.hpp"

#include "admin/cli/arguments.hpp"
#include "admin/cli/usage.hpp"
#include "admin/cli/verb_options.hpp"
#include "config/text/text.hpp"
#include "core/options/command_line.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <vector>

namespace pgtorii::admin::control {

namespace {

struct flag_row {
    std::string_view command;  ///< Empty if the flag applies to all commands.
    const char* name;
    bool options::* flag;
    std::string_view meaning;
};

constexpr flag_row flags[] = {
    {"switchover", "dry-run", &options::is_dry_run,
     "show the candidate and the blocking sessions only"},
    {"switchover", "terminate", &options::terminates,
     "terminate the sessions that block the switchover"},
    {"switchover", "gracefully", &options::is_graceful, "wait up to recovery_timeout for sessions"},
    {"detach", "gracefully", &options::is_graceful, "wait until no session uses the server"},
    {"detach", "force", &options::is_forced,
     "allow detaching the primary, which starts a failover"},
    {"set-parameter", "no-restart", &options::skips_restart,
     "do not restart a standby to try the values"},
    {"set-parameter", "forget", &options::forgets,
     "stop managing these parameters; the servers keep their values"},
    {"restart-servers", "dry-run", &options::is_dry_run, "show the order of the restarts only"},
    {"", "json", &options::wants_json, "print JSON"},
    {"", "help", &options::wants_help, "show this help"},
};

/// For an option in `flags`, getopt_long returns this code plus the option's index.
constexpr int first_flag_code = 256;

bool applies_to(const flag_row& row, std::string_view command)
{
    return row.command.empty() || row.command == command;
}

std::string help_of_flags(std::string_view command)
{
    std::string text;
    for (const auto& each : flags) {
        if (each.command == command)
            text += fmt::format("      --{:<17} {}\n", each.name, each.meaning);
    }
    return text;
}

void take_operands(options& opts, const std::vector<std::string>& operands)
{
    const auto form = std::ranges::find(usage_forms(), opts.command, &usage_form::verb);
    if (form->rest.contains("PARAMETER")) {
        if (operands.empty() && opts.forgets) throw bad_usage{"no parameter specified"};
        opts.assignments = operands;
        return;
    }
    const std::size_t count_max = !form->rest.contains("NAME") ? 0 : 1;
    if (operands.size() > count_max) {
        throw bad_usage{fmt::format("too many command-line arguments (first is {})",
                                    config::in_quotes(operands[count_max]))};
    }
    if (operands.empty() && form->rest.ends_with("NAME")) throw bad_usage{"no server specified"};
    if (!operands.empty()) opts.server = operands.front();
}

}  // namespace

options parse_options(std::span<const std::string> arguments)
{
    options opts{.command = arguments.front()};
    std::vector<::option> known{{"config-file", required_argument, nullptr, 'f'}};
    for (int code = first_flag_code; const auto& each : flags) {
        if (applies_to(each, opts.command))
            known.push_back({each.name, no_argument, nullptr, code});
        ++code;
    }
    known.push_back({});
    const auto apply = [&opts](int code, const std::string& value) {
        if (code == 'f' && value.empty()) throw bad_usage{"option \"-f\" needs a value"};
        if (code == 'f') opts.config_file = value;
        if (code == 'h') opts.wants_help = true;
        if (code >= first_flag_code) opts.*flags[code - first_flag_code].flag = true;
    };
    const auto refuse = [](bool lacks_value, const std::string& word) {
        // Within a group of short options, `word` is the previous argument, so use optopt instead.
        const bool is_letter = !lacks_value && optopt > 0 && optopt < first_flag_code;
        const auto name =
            config::in_quotes(is_letter ? std::string{'-', static_cast<char>(optopt)} : word);
        throw bad_usage{lacks_value ? fmt::format("option {} needs a value", name)
                                    : fmt::format("unrecognized option {}", name)};
    };
    const auto operands = read_options(arguments.subspan(1), ":f:h", known.data(), apply, refuse);
    if (!opts.wants_help) take_operands(opts, operands);
    return opts;
}

std::string option_names(std::string_view command)
{
    std::string names = "--config-file";
    for (const auto& each : flags) {
        if (applies_to(each, command)) names += fmt::format(" --{}", each.name);
    }
    return names;
}

std::string help_text(std::string_view command)
{
    std::string text = "Usage:\n";
    for (const auto& each : usage_forms()) {
        if (!each.is_control || (!command.empty() && each.verb != command)) continue;
        text += fmt::format("  pgtorii {} {}\n    {}\n{}\n", each.verb, each.rest, each.meaning,
                            help_of_flags(each.verb));
    }
    if (text.contains("NAME"))
        text +=
            "NAME is a server's name in \"pgtorii status\", its ID, its host, or host:port.\n\n";
    return text + fmt::format(R"(Common options:
  -f, --config-file=FILE  configuration file of the running pgtorii
{}
Run the command as the user of the pgtorii process, or as root.

Exit status:
  0  success; for status, there are no problems
  1  the command was refused; for status, there are problems
  2  invalid command line or server name
  3  pgtorii is not running
  4  pgtorii could not be reached, or permission was denied
)",
                              help_of_flags(""));
}

}  // namespace pgtorii::admin::control
