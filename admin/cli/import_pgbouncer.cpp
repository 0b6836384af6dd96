#include "admin/cli/import_pgbouncer.hpp"

#include "admin/cli/verb_options.hpp"
#include "config/pgbouncer/pgbouncer_import.hpp"
#include "config/text/secret_file.hpp"
#include "config/text/text.hpp"
#include "ha/view/shell_word.hpp"

#include <fmt/format.h>

#include <filesystem>
#include <ostream>
#include <stdexcept>
#include <vector>

namespace pgtorii::admin {

namespace {

constexpr const char* import_help =
    R"(Converts a pgbouncer.ini of PgBouncer 1.18 or later to an equivalent pgpool.conf.

Usage:
  pgtorii import-pgbouncer [OPTION]... FILE > pgpool.conf

Options:
  -a, --hba-file=HBA        also write pool_hba.conf, from auth_type or auth_hba_file
  -p, --pool-passwd=PASSWD  add the users of auth_file to this pool_passwd
  -d, --database=NAME       import the cluster of this database; if repeated, their servers form one cluster
  -h, --help                show this help

Settings without an equivalent are reported with an alternative, and listed at the end of pgpool.conf. Relative paths
in FILE are resolved from its directory. FILE is not changed. If it has an error, nothing is written and the exit code is 1.
)";

const option long_options[] = {
    {"hba-file", required_argument, nullptr, 'a'},
    {"pool-passwd", required_argument, nullptr, 'p'},
    {"database", required_argument, nullptr, 'd'},
    {"help", no_argument, nullptr, 'h'},
    {nullptr, 0, nullptr, 0},
};

/// An invalid command line or a failed import. what() is the message for the user.
class import_refusal : public std::runtime_error {
public:
    using std::runtime_error::runtime_error;
};

struct import_options {
    std::string file;
    std::string hba_file;
    std::string pool_passwd;
    std::vector<std::string> databases;
    bool wants_help = false;
};

import_options parse_options(std::span<const std::string> arguments)
{
    import_options asked;
    const auto rest = read_options(
        arguments, ":a:p:d:h", long_options,
        [&asked](int found, const std::string& argument) {
            switch (found) {
            case 'a': asked.hba_file = argument; break;
            case 'p': asked.pool_passwd = argument; break;
            case 'd': asked.databases.push_back(argument); break;
            default: asked.wants_help = true; break;
            }
        },
        [](bool lacks_value, const std::string& word) {
            throw import_refusal{
                fmt::format("{} {}: see --help", config::in_quotes(word),
                            lacks_value ? "requires an argument" : "is not a valid option")};
        });
    if (asked.wants_help) return asked;
    if (rest.size() != 1)
        throw import_refusal{"expected one file name: pgtorii import-pgbouncer FILE > pgpool.conf"};
    asked.file = rest.front();
    return asked;
}

/// Returns the value for the parameter pool_passwd. A plain file name is relative to the directory
/// of pgpool.conf.
std::string name_in_conf(const std::string& pool_passwd)
{
    if (pool_passwd.empty()) return "pool_passwd";
    if (pool_passwd.find('/') == std::string::npos) return pool_passwd;
    return std::filesystem::absolute(pool_passwd).lexically_normal().string();
}

void throw_if_failed(const std::optional<config::problem>& failure)
{
    if (failure) throw import_refusal{failure->message};
}

/// Prints how to create pool_hba.conf and pool_passwd, without which no client can log in.
void tell_next_step(const import_options& asked, std::ostream& terminal)
{
    if (!asked.hba_file.empty() && !asked.pool_passwd.empty()) return;
    const auto name = [](const std::string& given, const char* usual) {
        return ha::shell_word(given.empty() ? usual : given);
    };
    std::string databases;
    for (const auto& each : asked.databases)
        databases += fmt::format(" -d {}", ha::shell_word(each));
    terminal << fmt::format("pool_hba.conf and pool_passwd are also required: pgtorii "
                            "import-pgbouncer -a {} -p {}{} {} > pgpool.conf\n",
                            name(asked.hba_file, "pool_hba.conf"),
                            name(asked.pool_passwd, "pool_passwd"), databases,
                            ha::shell_word(asked.file));
}

int run(const import_options& asked, std::ostream& out, std::ostream& terminal)
{
    const auto made = config::import_pgbouncer(
        asked.file, {.databases = asked.databases, .pool_passwd = name_in_conf(asked.pool_passwd)});
    for (const auto& each : made.diagnostics) terminal << to_text(each) << '\n';
    if (made.has_errors()) return 1;
    // New files get the owner of pgbouncer.ini, because pgtorii usually runs as PgBouncer's user.
    if (!asked.pool_passwd.empty()) {
        config::create_file_like(asked.pool_passwd, asked.file);
        throw_if_failed(config::update_pool_passwd(asked.pool_passwd, made.passwords));
    }
    if (!asked.hba_file.empty()) {
        config::create_file_like(asked.hba_file, asked.file);
        throw_if_failed(config::replace_file(asked.hba_file, made.hba));
    }
    out << made.conf << std::flush;
    if (!out.good()) return 1;
    tell_next_step(asked, terminal);
    return 0;
}

}  // namespace

int run_import_pgbouncer(std::span<const std::string> arguments, std::ostream& out,
                         std::ostream& terminal)
{
    try {
        const auto asked = parse_options(arguments);
        if (!asked.wants_help) return run(asked, out, terminal);
        out << import_help;
        return 0;
    } catch (const import_refusal& wrong) {
        terminal << wrong.what() << '\n';
        return 1;
    }
}

}  // namespace pgtorii::admin
