#include "admin/route/route_options.hpp"

#include "admin/cli/verb_options.hpp"
#include "core/options/command_line.hpp"

#include <fmt/format.h>

#include <string_view>

namespace pgtorii::admin::route {

namespace {

// Values of options without a short form.
enum long_option : int {
    option_against = 256,
    option_application,
    option_assume_functions,
    option_database,
    option_fail_on,
    option_format,
    option_json,
    option_schema,
    option_user,
};

constexpr const char* short_options = ":f:hv";

const ::option long_options[] = {
    {"config", required_argument, nullptr, 'f'},
    {"config-file", required_argument, nullptr, 'f'},
    {"against", required_argument, nullptr, option_against},
    {"format", required_argument, nullptr, option_format},
    {"assume-functions", required_argument, nullptr, option_assume_functions},
    {"schema", required_argument, nullptr, option_schema},
    {"fail-on", required_argument, nullptr, option_fail_on},
    {"user", required_argument, nullptr, option_user},
    {"database", required_argument, nullptr, option_database},
    {"application-name", required_argument, nullptr, option_application},
    {"json", no_argument, nullptr, option_json},
    {"verbose", no_argument, nullptr, 'v'},
    {"help", no_argument, nullptr, 'h'},
    {nullptr, 0, nullptr, 0},
};

std::vector<routing::reason> reasons_named(std::string_view list)
{
    std::vector<routing::reason> found;
    for (;;) {
        const auto name = list.substr(0, list.find(','));
        int number = 0;
        constexpr auto last = static_cast<int>(routing::reason::local_command);
        while (number <= last && routing::name_of(static_cast<routing::reason>(number)) != name)
            ++number;
        if (number > last) throw unusable{fmt::format("unrecognized reason \"{}\"", name)};
        found.push_back(static_cast<routing::reason>(number));
        if (name.size() == list.size()) return found;
        list.remove_prefix(name.size() + 1);
    }
}

assumption assumption_named(std::string_view name)
{
    if (name == "read") return assumption::read;
    if (name == "write") return assumption::write;
    throw unusable{fmt::format("--assume-functions must be read or write, not \"{}\"", name)};
}

void apply(int found, const std::string& argument, options& asked)
{
    switch (found) {
    case 'f': asked.config = argument; break;
    case 'v': asked.is_verbose = true; break;
    case 'h': asked.wants_help = true; break;
    case option_against: asked.against = argument; break;
    case option_application: asked.application = argument; break;
    case option_assume_functions: asked.assumed = assumption_named(argument); break;
    case option_database: asked.database = argument; break;
    case option_fail_on: asked.fails_on = reasons_named(argument); break;
    case option_format:
        asked.format = format_named(argument);
        if (!asked.format) throw unusable{fmt::format("unrecognized format \"{}\"", argument)};
        break;
    case option_json: asked.is_json = true; break;
    case option_schema: asked.schema = argument; break;
    default: asked.user = argument; break;
    }
}

}  // namespace

const char* const options_help =
    R"(Shows where statements would be routed under a configuration, and why. Does not connect to any server.

Usage:
  pgtorii route --config FILE [OPTION]... [INPUT]...

INPUT is a psql script, or a server log in csvlog or jsonlog format. With "-" or no INPUT, standard input is read.

Options:
  -f, --config=FILE             path of pgpool.conf
      --against=FILE            list the statements that this configuration would route differently
      --format=FORMAT           sql, csvlog or jsonlog (default: detect)
      --schema=FILE             output of pg_dump --schema-only, for functions, views and tables
      --assume-functions=WHAT   read or write: how to treat functions that are neither built in nor
                                in the schema file
      --user, --database, --application-name
                                session properties of a script, for the redirect lists
      --fail-on=REASON,...      exit with 1 if one of these routing reasons occurs
      --json                    write the report as JSON
  -v, --verbose                 also list each statement
  -h, --help                    show this help

Exit code: 0 on success; 1 if statements are routed differently (--against) or a --fail-on reason occurs;
2 if an argument or a file is invalid.
)";

options parse_options(std::span<const std::string> arguments)
{
    options asked;
    asked.inputs = read_options(
        arguments, short_options, long_options,
        [&asked](int found, const std::string& argument) { apply(found, argument, asked); },
        [](bool lacks_value, const std::string& word) {
            throw unusable{lacks_value ? fmt::format("option \"{}\" requires an argument", word)
                                       : fmt::format("invalid option \"{}\"", word)};
        });
    if (asked.inputs.empty()) asked.inputs.emplace_back("-");
    if (asked.config.empty()) asked.config = core::find_in_config_path();
    if (asked.config.empty() && !asked.wants_help)
        throw unusable{"no configuration file specified: use --config"};
    return asked;
}

}  // namespace pgtorii::admin::route
