#include "admin/rejoin/rejoin_options.hpp"

#include "admin/cli/verb_options.hpp"
#include "admin/rejoin/rejoin_failure.hpp"
#include "config/text/text.hpp"
#include "ha/view/number_text.hpp"

#include <fmt/format.h>

namespace pgtorii::admin::rejoin {

const char* const help =
    R"(Makes a stopped PostgreSQL server a standby of the primary that pgtorii names. Run it on the database host,
before the server starts. It does the least that works: nothing, follow, pg_rewind, or pg_basebackup.

Usage:
  pgtorii rejoin -D DATADIR [OPTION]...

Options:
  -D, --pgdata=DIR             data directory, or the directory of postgresql.conf
  -n, --dry-run                show the action and the files that it affects, and change nothing
      --allow-basebackup       replace the data with a base backup if nothing less works
      --discard-newer          proceed even if this server may have newer data than the primary
      --rebuild                also copy the primary into an empty directory, or over an unused cluster
      --discard-data           with --rebuild: delete the present data first, even another cluster's
      --copy-command=COMMAND   with --rebuild: restore a backup into $PGDATA instead of running pg_basebackup
      --bindir=DIR             directory of PostgreSQL's programs (default: found automatically)
      --save-dir=DIR           where WAL and other files are saved (default: DATADIR.rejoin)
      --supervise=UNIT         keep running, and bring the server of this systemd unit back whenever it fails
      --wait-until-replaced    change nothing; exit when the running server is a primary that has been replaced
      --help                   show this help

Connection to pgtorii (the password is taken from ~/.pcppass or PCPPASSFILE):
  -h, --host=HOST[:PORT],...   PCP hosts or socket directories, tried in order (default: local socket)
  -p, --port=PORT              PCP port (default: 9898)
  -U, --username=NAME          PCP user name (default: operating system user name)
  -t, --timeout=SECONDS        time to wait for pgtorii, or for a failover to finish (default: 10)

Connection to the primary (the password is taken from ~/.pgpass, PGPASSFILE or PGPASSWORD):
  -d, --conninfo=CONNINFO      libpq options for pg_rewind, such as "user=postgres sslmode=require"
      --replication-user=NAME  user in primary_conninfo (default: unchanged, or that of the other servers)
      --application-name=NAME  name of the standby (default: unchanged, or backend_application_nameN)
  -S, --slot=NAME              replication slot, created if necessary (default: primary_slot_name)

Exit status:
  0  the server can be started
  1  an error occurred, or the request was refused
  2  no primary was found
  3  the server has been replaced or has diverged, and could not be repaired: do not start it
)";

namespace {

enum long_option : int {
    allow_basebackup = 256,
    discard_newer,
    bindir,
    save_dir,
    show_help,
    replication_user,
    application_name,
    wait_for_replacement,
    supervised_unit,
    rebuild_data,
    discard_data,
    copy_command,
};

const option long_options[] = {
    {"pgdata", required_argument, nullptr, 'D'},
    {"dry-run", no_argument, nullptr, 'n'},
    {"allow-basebackup", no_argument, nullptr, allow_basebackup},
    {"discard-newer", no_argument, nullptr, discard_newer},
    {"bindir", required_argument, nullptr, bindir},
    {"save-dir", required_argument, nullptr, save_dir},
    {"help", no_argument, nullptr, show_help},
    {"host", required_argument, nullptr, 'h'},
    {"port", required_argument, nullptr, 'p'},
    {"username", required_argument, nullptr, 'U'},
    {"timeout", required_argument, nullptr, 't'},
    {"conninfo", required_argument, nullptr, 'd'},
    {"replication-user", required_argument, nullptr, replication_user},
    {"application-name", required_argument, nullptr, application_name},
    {"wait-until-replaced", no_argument, nullptr, wait_for_replacement},
    {"supervise", required_argument, nullptr, supervised_unit},
    {"rebuild", no_argument, nullptr, rebuild_data},
    {"discard-data", no_argument, nullptr, discard_data},
    {"copy-command", required_argument, nullptr, copy_command},
    {"slot", required_argument, nullptr, 'S'},
    {nullptr, 0, nullptr, 0},
};

int number_between(std::string_view text, std::string_view name, int min, int max)
{
    const auto value = ha::number_from<int>(text, 10);
    if (value && *value >= min && *value <= max) return *value;
    throw failure{fmt::format("{} must be a number between {} and {}", name, min, max)};
}

std::filesystem::path directory_from(const std::string& text)
{
    if (text.empty()) throw failure{"directory name must not be empty"};
    return std::filesystem::absolute(text);
}

std::string unit_from(const std::string& text)
{
    if (text.empty() || text.find_first_of("/*?[") != text.npos)
        throw failure{"--supervise must name one systemd unit"};
    return text;
}

ha::conninfo_options source_from(std::string_view text)
{
    const auto source = ha::read_conninfo(text);
    if (!source) throw failure{"invalid connection string: use the form \"user=postgres\""};
    if (source->contains("password") || source->contains("sslpassword"))
        throw failure{"--conninfo must not contain a password, which other users could see",
                      "Use ~/.pgpass, the option passfile, or PGPASSWORD."};
    if (source->contains("host") || source->contains("hostaddr") || source->contains("port"))
        throw failure{"--conninfo must not contain a host or port: pgtorii names the primary"};
    return *source;
}

}  // namespace

options parse_options(std::span<const std::string> arguments)
{
    options opts;
    std::string hosts;
    int port = 9898;
    const auto apply = [&](int found, const std::string& value) {
        switch (found) {
        case 'D': opts.directory = directory_from(value); break;
        case 'n': opts.is_dry_run = true; break;
        case 'h': hosts = value; break;
        case 'p': port = number_between(value, "--port", 1, 65535); break;
        case 'U': opts.pcp_user = value; break;
        case 't':
            opts.wait = std::chrono::seconds{number_between(value, "--timeout", 0, 86'400)};
            break;
        case 'd': opts.source = source_from(value); break;
        case 'S': opts.slot = value; break;
        case allow_basebackup: opts.permitted.allows_base_backup = true; break;
        case discard_newer: opts.permitted.discards_newer = true; break;
        case bindir: opts.bin_directory = directory_from(value); break;
        case save_dir: opts.save_directory = directory_from(value); break;
        case replication_user: opts.replication_user = value; break;
        case application_name: opts.application_name = value; break;
        case wait_for_replacement: opts.waits_until_replaced = true; break;
        case supervised_unit: opts.supervised_unit = unit_from(value); break;
        case rebuild_data: opts.rebuilds = opts.permitted.allows_base_backup = true; break;
        case discard_data: opts.discards_data = true; break;
        case copy_command: opts.copy_command = value; break;
        default: opts.wants_help = true; break;
        }
    };
    // The message omits the argument, which may contain a password.
    const auto refuse = [](bool lacks_value, const std::string&) {
        throw failure{lacks_value ? "option requires an argument: see --help"
                                  : "unrecognized option: see --help"};
    };
    const auto rest = read_options(arguments, ":D:nh:p:U:t:d:S:", long_options, apply, refuse);
    if (opts.wants_help) return opts;
    if (!rest.empty()) throw failure{"too many command-line arguments: see --help"};
    if (opts.directory.empty()) throw failure{"no data directory specified: use -D"};
    if (!opts.supervised_unit.empty() &&
        (opts.is_dry_run || opts.waits_until_replaced || opts.permitted.discards_newer))
        throw failure{
            "--supervise cannot be used with --dry-run, --discard-newer or --wait-until-replaced"};
    if (!opts.rebuilds && (opts.discards_data || !opts.copy_command.empty()))
        throw failure{"--discard-data and --copy-command require --rebuild"};
    if (opts.rebuilds && (!opts.supervised_unit.empty() || opts.waits_until_replaced))
        throw failure{"--rebuild cannot be used with --supervise or --wait-until-replaced"};
    if (opts.slot.size() > 63 ||
        opts.slot.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789_") != std::string::npos)
        throw failure{
            "--slot must consist of at most 63 lower-case letters, digits or underscores"};
    for (const auto each : config::split_list(hosts, ','))
        opts.proxies.push_back(init::address_from(each, port));
    if (opts.proxies.empty()) opts.proxies.push_back({"", port});
    return opts;
}

}  // namespace pgtorii::admin::rejoin
