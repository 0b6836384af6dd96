#include "admin/init/init_subcommand.hpp"

#include "admin/check/check_subcommand.hpp"
#include "admin/cli/verb_options.hpp"
#include "admin/init/init_files.hpp"
#include "admin/init/init_names.hpp"
#include "config/text/text.hpp"
#include "core/base/ascii.hpp"
#include "core/base/counted.hpp"
#include "core/listener.hpp"
#include "core/runtime/descriptor.hpp"
#include "ha/client/conninfo.hpp"
#include "ha/view/number_text.hpp"
#include "ha/view/shell_word.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <fcntl.h>
#include <filesystem>
#include <ostream>
#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

namespace pgtorii::admin {

const char* const init_help =
    R"(Discovers the standbys and limits of a running primary, and writes a working configuration for that cluster.

Usage:
  pgtorii init [OPTION]... CONNINFO

CONNINFO is a libpq connection string, such as "host=db1 user=postgres" or postgresql://postgres@db1. The password
is taken from it, from PGPASSWORD or from ~/.pgpass, or else prompted for; it is not stored.

Options:
  -D, --directory=DIR          output directory, created if necessary (default: current directory)
      --apply                  run the SQL for the monitor role and auth_query (requires a superuser)
      --standby=HOST[:PORT]    add a standby that is not discovered; may be repeated
  -l, --listen-addresses=LIST  addresses to listen on (default: localhost); * is all interfaces
  -p, --port=PORT              port to listen on (default: 9999, or the next free one)
  -h, --help                   show this help

The SQL is written to standard output and to setup.sql. Existing files, roles and schemas are never changed.
)";

namespace init {

namespace {

namespace fs = std::filesystem;

constexpr int option_apply = 256;
constexpr int option_standby = 257;

const option init_options[] = {
    {"directory", required_argument, nullptr, 'D'},
    {"apply", no_argument, nullptr, option_apply},
    {"standby", required_argument, nullptr, option_standby},
    {"listen-addresses", required_argument, nullptr, 'l'},
    {"port", required_argument, nullptr, 'p'},
    {"help", no_argument, nullptr, 'h'},
    {nullptr, 0, nullptr, 0},
};

struct request {
    std::string conninfo;
    fs::path directory = ".";
    std::vector<std::string> standbys;
    std::string listen_addresses = "localhost";
    int port = 0;
    bool applies = false;
    bool wants_help = false;
};

request read_request(std::span<const std::string> arguments)
{
    request asked;
    const auto rest = read_options(
        arguments, ":D:l:p:h", init_options,
        [&asked](int found, const std::string& argument) {
            switch (found) {
            case 'D': asked.directory = argument; break;
            case 'l': asked.listen_addresses = argument; break;
            case 'p': asked.port = ha::number_from<int>(argument, 10).value_or(-1); break;
            case option_apply: asked.applies = true; break;
            case option_standby: asked.standbys.push_back(argument); break;
            default: asked.wants_help = true; break;
            }
        },
        // Not the word itself, which may have a password.
        [](bool lacks_value, const std::string&) {
            throw failure{lacks_value ? "option requires an argument"
                                      : "unrecognized option: see --help"};
        });
    if (asked.wants_help) return asked;
    if (rest.size() != 1)
        throw failure{
            "expected one connection string, in quotes: pgtorii init \"host=db1 user=postgres\""};
    if (asked.port != 0 && (asked.port < 1024 || asked.port > 65535))
        throw failure{"--port must be a number between 1024 and 65535"};
    if (asked.directory.empty()) throw failure{"--directory must not be empty"};
    asked.conninfo = rest.front();
    asked.directory = (fs::absolute(asked.directory) / "").lexically_normal().parent_path();
    return asked;
}

void refuse_existing_files(const fs::path& directory)
{
    std::string there;
    for (const auto* const name : file_names) {
        std::error_code ignored;
        if (fs::exists(fs::symlink_status(directory / name, ignored)))
            there += fmt::format("{}{}", there.empty() ? "" : ", ", name);
    }
    if (there.empty()) return;
    throw failure{fmt::format("directory {} already contains {}: remove these files, or specify "
                              "another directory with -D",
                              config::printable(directory.string()), there)};
}

/// The first one from `port` on that can be bound, and is none of `taken`.
int free_port(const std::string& addresses, int port, std::initializer_list<int> taken)
{
    constexpr int try_count_max = 100;
    std::vector<std::string> hosts;
    for (const auto each : config::split_list(addresses, ',')) hosts.emplace_back(each);
    for (int each = port; each < port + try_count_max; ++each) {
        if (std::ranges::count(taken, each) == 0 &&
            core::listening_socket::open_tcp(hosts, each, 0).failures.empty())
            return each;
    }
    return port;  // The check tells what is wrong with the address.
}

std::string certificate_name()
{
    std::array<char, 65> buffer{};
    ::gethostname(buffer.data(), buffer.size() - 1);
    const std::string name = lower_case(buffer.data());
    const bool is_plain =
        name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789.-") == name.npos;
    return !name.empty() && is_plain ? name : "localhost";
}

host_plan plan_host(const request& asked)
{
    constexpr std::size_t socket_directory_bytes_max = 80;
    const bool is_for_service = asked.directory == core::own_directory;
    const auto own = asked.directory.string();
    host_plan host{.name = certificate_name(),
                   .listen_addresses = asked.listen_addresses,
                   .socket_directory = config::socket_directory,
                   .pid_file = is_for_service ? "/run/pgtorii/pgtorii.pid" : "pgtorii.pid",
                   .work_dir = is_for_service ? "/var/lib/pgtorii" : own};
    host.port = asked.port != 0 ? asked.port : free_port(asked.listen_addresses, 9999, {});
    host.pcp_port = free_port("localhost", 9898, {host.port});
    host.rest_port = free_port("localhost", 9990, {host.port, host.pcp_port});
    if (::faccessat(AT_FDCWD, config::socket_directory, W_OK | X_OK, AT_EACCESS) != 0) {
        const bool fits = own.size() <= socket_directory_bytes_max && own.find(',') == own.npos;
        host.socket_directory = fits ? own : "/tmp";
    }
    return host;
}

/// The files that this call has created. They are removed again, unless it gets to keep().
class created_files {
public:
    explicit created_files(fs::path directory) : directory_(std::move(directory))
    {
        std::error_code failed;
        fs::create_directories(directory_, failed);
        if (failed) refuse(directory_, failed.value());
        // The service runs as postgres, and its files belong to root.
        if (::geteuid() == 0 && directory_ == core::own_directory) {
            if (const auto* const service = ::getpwnam("postgres")) group_ = service->pw_gid;
        }
    }
    ~created_files()
    {
        for (const auto& each : paths_) ::unlink(each.c_str());
    }
    created_files(const created_files&) = delete;
    created_files& operator=(const created_files&) = delete;

    void add(const new_file& what)
    {
        const auto path = directory_ / what.name;
        const runtime::descriptor file{
            ::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600)};
        if (!file.is_open()) refuse(path, errno);
        paths_.push_back(path);
        // Programs ignore a password file that a group may read.
        const bool is_shared = group_ && what.name != "pcppass";
        const mode_t mode = what.is_public ? 0644 : is_shared ? 0640 : 0600;
        const auto bytes = what.content.view();
        errno = ENOSPC;  // of a short write
        if (::write(file.get(), bytes.data(), bytes.size()) != std::ssize(bytes) ||
            (is_shared && ::fchown(file.get(), 0, *group_) != 0) ||
            ::fchmod(file.get(), mode) != 0 || ::fsync(file.get()) != 0)
            refuse(path, errno);
    }
    void keep() { paths_.clear(); }

private:
    [[noreturn]] static void refuse(const fs::path& path, int cause)
    {
        throw failure{fmt::format("could not create {}: {}", config::printable(path.string()),
                                  std::strerror(cause))};
    }

    fs::path directory_;
    std::optional<gid_t> group_;
    std::vector<fs::path> paths_;
};

void tell_cluster(const survey& cluster, std::ostream& terminal)
{
    for (std::size_t i = 0; i < cluster.servers.size(); ++i) {
        terminal << fmt::format("node {}: {}, {}\n", i, cluster.servers[i].where.text(),
                                i == 0 ? "primary" : "standby");
    }
    for (const auto& each : cluster.warnings) terminal << "WARNING: " << each << '\n';
}

void print_failover_advice(const survey& cluster, std::ostream& terminal)
{
    if (cluster.servers.size() < 2) return;
    const auto names = node_names_of(cluster);
    for (std::size_t i = 1; i < names.size(); ++i) {
        if (names[i] == cluster.servers[i].application_name) continue;
        terminal << fmt::format("Node {} has no unique name: set application_name={} in "
                                "primary_conninfo on {}, and reload that server.\n",
                                i, names[i], cluster.servers[i].where.text());
    }
    terminal << "For automatic failover with synchronous_mode = on, see the end of pgpool.conf.\n";
}

void tell_next_steps(const request& asked, const target& where, const survey& cluster, int port,
                     std::ostream& terminal)
{
    const auto word = [&](const char* name) {
        return ha::shell_word((asked.directory / name).string());
    };
    const auto& primary = cluster.servers.front().where;
    // psql would read a name with an equals sign as a connection string.
    const auto& name = where.login.database;
    const auto database = name.find('=') == name.npos ? name : "dbname=" + ha::conninfo_value(name);
    const auto who =
        fmt::format("-U {} -d {}", ha::shell_word(where.login.user), ha::shell_word(database));
    if (!asked.applies) {
        terminal << fmt::format("Run the SQL as a superuser, and check the files:\n"
                                "    psql -h {} -p {} {} -v ON_ERROR_STOP=1 -f {}\n"
                                "    pgtorii check -f {}\n",
                                ha::shell_word(primary.host), primary.port, who, word("setup.sql"),
                                word("pgpool.conf"));
    }
    const auto hosts = config::split_list(asked.listen_addresses, ',');
    const bool is_any = hosts.empty() || hosts.front() == "*" || hosts.front() == "0.0.0.0";
    terminal << fmt::format(
        "Start pgtorii, and connect from another terminal:\n    {}\n    psql -h {} -p {} {}\n",
        asked.directory == core::own_directory ? "systemctl enable --now pgtorii"
                                               : "pgtorii -n -f " + word("pgpool.conf"),
        ha::shell_word(is_any ? "localhost" : hosts.front()), port, who);
}

int check_written(const fs::path& directory, std::ostream& terminal)
{
    const auto file = (directory / "pgpool.conf").string();
    const char* const arguments[] = {"pgtorii", "check", "-f", file.c_str()};
    return run_check(core::parse_command_line(arguments, core::read_surroundings()), terminal);
}

int initialize(const request& asked, const secret_prompt& ask, std::ostream& out,
               std::ostream& terminal)
{
    refuse_existing_files(asked.directory);
    auto where = read_target(asked.conninfo, terminal);
    std::vector<address> named;
    for (const auto& each : asked.standbys)
        named.push_back(address_from(each, where.servers.front().port));
    const auto cluster = survey_cluster(where, named, ask);
    tell_cluster(cluster, terminal);
    if (asked.applies && !cluster.is_superuser)
        throw failure{"--apply requires a superuser; omit it to write the SQL without running it"};
    const auto host = plan_host(asked);
    const auto files = make_files(where, cluster, host);
    created_files created{asked.directory};
    for (const auto& each : files) created.add(each);
    const std::string sql{files.back().content.view()};
    if (asked.applies) apply_sql(where, cluster, sql);
    created.keep();
    out << sql << std::flush;
    terminal << fmt::format("The files are in {}{}.\n", config::printable(asked.directory.string()),
                            asked.applies ? ", and the SQL has been run" : "");
    const int code = asked.applies ? check_written(asked.directory, terminal) : 0;
    terminal << fmt::format(
        "pgtorii will serve {} at a time (num_init_children); further clients wait. "
        "For more, set pool_mode = transaction.\n",
        counted(pool_size_for(cluster), "session"));
    print_failover_advice(cluster, terminal);
    tell_next_steps(asked, where, cluster, host.port, terminal);
    return code;
}

}  // namespace

}  // namespace init

int run_init(std::span<const std::string> arguments, const secret_prompt& ask, std::ostream& out,
             std::ostream& terminal)
{
    try {
        const auto asked = init::read_request(arguments);
        if (!asked.wants_help) return init::initialize(asked, ask, out, terminal);
        out << init_help;
        return 0;
    } catch (const init::failure& wrong) {
        terminal << "pgtorii init: " << wrong.what() << '\n';
        return 1;
    }
}

}  // namespace pgtorii::admin
