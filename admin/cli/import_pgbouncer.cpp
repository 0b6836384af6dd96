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
  -d, --database=NAME       import only the databases on the servers of this one; can be repeated
  -h, --help                show this help

Settings without an equivalent are reported with an alternative, and listed at the end of pgpool.conf. Relative paths
in FILE are resolved from its directory. FILE is not changed. If pgtorii could not run from the result, nothing is
written and the exit code is 1. To run from FILE without converting it, use pgtorii -f FILE.
)";

const option long_options[] = {
    {"hba-file", required_argument, nullptr, 'a'},
    {"pool-passwd", required_argument, nullptr, 'p'},
    {"database", required_argument, nullptr, 'd'},
    {"help", no_argument, nullptr, 'h'},
    {nullptr, 0, nullptr, 0},
};

/// An invalid command line or a failed import. what() is the message for the user.
class import_error : public std::runtime_error {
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
    import_options opts;
    const auto rest = read_options(
        arguments, ":a:p:d:h", long_options,
        [&opts](int found, const std::string& argument) {
            switch (found) {
            case 'a': opts.hba_file = argument; break;
            case 'p': opts.pool_passwd = argument; break;
            case 'd': opts.databases.push_back(argument); break;
            default: opts.wants_help = true; break;
            }
        },
        [](bool lacks_value, const std::string& word) {
            throw import_error{
                fmt::format("{} {}: see --help", config::in_quotes(word),
                            lacks_value ? "requires an argument" : "is not a valid option")};
        });
    if (opts.wants_help) return opts;
    if (rest.size() != 1)
        throw import_error{"expected one file name: pgtorii import-pgbouncer FILE > pgpool.conf"};
    opts.file = rest.front();
    return opts;
}

/// Returns the value for the parameter pool_passwd. A plain file name is relative to the directory
/// of pgpool.conf.
std::string pool_passwd_setting(const std::string& pool_passwd)
{
    if (pool_passwd.empty()) return "pool_passwd";
    if (!pool_passwd.contains('/')) return pool_passwd;
    return std::filesystem::absolute(pool_passwd).lexically_normal().string();
}

void throw_if_failed(const std::optional<config::problem>& failure)
{
    if (failure) throw import_error{failure->message};
}

/// Prints how to create pool_hba.conf and pool_passwd, without which no client can log in.
void print_next_step(const import_options& opts, std::ostream& terminal)
{
    if (!opts.hba_file.empty() && !opts.pool_passwd.empty()) return;
    const auto name = [](const std::string& given, const char* default_name) {
        return ha::shell_word(given.empty() ? default_name : given);
    };
    std::string databases;
    for (const auto& each : opts.databases)
        databases += fmt::format(" -d {}", ha::shell_word(each));
    terminal << fmt::format("pool_hba.conf and pool_passwd are also required: pgtorii "
                            "import-pgbouncer -a {} -p {}{} {} > pgpool.conf\n",
                            name(opts.hba_file, "pool_hba.conf"),
                            name(opts.pool_passwd, "pool_passwd"), databases,
                            ha::shell_word(opts.file));
}

int run(const import_options& opts, std::ostream& out, std::ostream& terminal)
{
    const auto imported = config::import_pgbouncer(
        std::filesystem::absolute(opts.file),
        {.databases = opts.databases, .pool_passwd = pool_passwd_setting(opts.pool_passwd)});
    for (const auto& each : imported.loaded.diagnostics) {
        if (each.level != config::severity::notice) terminal << to_text(each) << '\n';
    }
    if (imported.has_errors()) return 1;
    // New files get the owner of pgbouncer.ini, because pgtorii usually runs as PgBouncer's user.
    if (!opts.pool_passwd.empty()) {
        config::create_file_like(opts.pool_passwd, opts.file);
        throw_if_failed(config::update_pool_passwd(opts.pool_passwd, imported.passwords));
    }
    if (!opts.hba_file.empty()) {
        config::create_file_like(opts.hba_file, opts.file);
        throw_if_failed(config::replace_file(opts.hba_file, imported.hba));
    }
    out << imported.conf << std::flush;
    if (!out.good()) return 1;
    print_next_step(opts, terminal);
    return 0;
}

}  // namespace

int run_import_pgbouncer(std::span<const std::string> arguments, std::ostream& out,
                         std::ostream& terminal)
{
    try {
        const auto opts = parse_options(arguments);
        if (!opts.wants_help) return run(opts, out, terminal);
        out << import_help;
        return 0;
    } catch (const import_error& error) {
        terminal << error.what() << '\n';
        return 1;
    }
}

}  // namespace pgtorii::admin
