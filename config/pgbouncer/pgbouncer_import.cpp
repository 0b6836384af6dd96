#include "config/pgbouncer/pgbouncer_import.hpp"

#include "config/pgbouncer/pgbouncer_conversion.hpp"
#include "config/pgbouncer/pgbouncer_rows.hpp"
#include "config/text/odd_character.hpp"
#include "config/text/text.hpp"
#include "core/base/ascii.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <cmath>
#include <filesystem>
#include <map>
#include <optional>
#include <utility>

namespace pgtorii::config {
namespace {

/// Returns an SQL identifier, quoted if necessary.
std::string sql_name(std::string_view name)
{
    const bool is_plain = !name.empty() && std::ranges::all_of(name, [](char c) {
        return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '_';
    });
    if (is_plain && (name.front() < '0' || name.front() > '9')) return std::string{name};
    std::string output{'"'};
    for (const char c : name) output += c == '"' ? std::string("\"\"") : std::string(1, c);
    return output + '"';
}

std::string replaced(std::string text, std::string_view mark, const std::string& by)
{
    const auto at = text.find(mark);
    return at == text.npos ? text : text.replace(at, mark.size(), by);
}

/// Parses a number of seconds, which may be fractional as in PgBouncer.
std::optional<double> seconds_of(std::string_view text)
{
    double output = 0;
    const auto* const end = text.data() + text.size();
    const auto read = std::from_chars(text.data(), end, output);
    if (read.ec != std::errc{} || read.ptr != end || !(output >= 0 && output <= 1e9))
        return std::nullopt;
    return output;
}

class importer {
public:
    importer(const std::string& path, const pgbouncer_import_options& options,
             const file_source& source)
        : path_(path),
          options_(options),
          source_(source),
          file_(read_ini(path, source)),
          conversion_(file_)
    {
    }

    pgbouncer_import run()
    {
        conversion_.take(std::move(file_.diagnostics));
        for (const auto& each : file_.entries) convert_entry(each);
        convert_defaults();
        read_databases();
        if (databases_.empty() && !has_errors())
            conversion_.fail({{}, {}, {}, path_, 0}, "the file defines no databases",
                             "Add one to [databases], as in: app = host=db1");
        pgbouncer_import output;
        if (!has_errors()) {
            const auto cluster = chosen_cluster();
            for (const auto* const each : cluster.databases) warn_about_options(*each->entry);
            for (const auto& each : file_.entries) {
                if (each.section == "users") warn_about_options(each);
            }
            write_servers(cluster);
            convert_names(conversion_, cluster);
            auto logins =
                convert_logins(conversion_, path_, cluster, options_.pool_passwd, source_);
            convert_tls(conversion_, path_);
            convert_pools(conversion_, cluster, file_, logins.passwords);
            write_files();
            write_console();
            output.hba = std::move(logins.hba);
            output.passwords = std::move(logins.passwords);
        }
        if (!has_errors()) output.conf = text();
        std::erase_if(conversion_.diagnostics(),
                      [](const diagnostic& each) { return each.level == severity::notice; });
        output.diagnostics = std::move(conversion_.diagnostics());
        sort_by_place(output.diagnostics, path_);
        return output;
    }

private:
    bool has_errors() { return any_error(conversion_.diagnostics()); }

    void convert_entry(const ini_entry& entry)
    {
        if (entry.section == "pgbouncer") {
            const auto* const row = find_pgbouncer_row(pgbouncer_section::pgbouncer, entry.name);
            if (row == nullptr)
                conversion_.warn(entry, fmt::format("{} is not recognized and is ignored",
                                                    in_quotes(entry.name)));
            else if (conversion_.find(entry.name) == &entry)  // the last line wins
                convert_setting(*row, entry);
        } else if (entry.section == "databases" || entry.section == "users") {
            check_options(entry);
        } else if (entry.section != "peers") {  // a single process needs no peers
            conversion_.warn(entry, fmt::format("section {} is not recognized: the line is ignored",
                                                in_quotes(entry.section)));
        }
    }

    void check_options(const ini_entry& entry)
    {
        const auto options = parse_connection_string(entry.value);
        if (!options)
            return conversion_.fail(entry,
                                    fmt::format("the value of {} is not a list of name=value pairs",
                                                in_quotes(entry.name)),
                                    "Put a value that contains spaces in single quotes.");
        for (const auto& [name, value] : *options) {
            // A non-ASCII space does not end a value, so a following user= or dbname= would be
            // lost.
            const auto text = name == "password" && !value.contains('=') ? name : name + value;
            const auto odd = name.ends_with("_query") ? std::nullopt : find_odd_character(text);
            if (odd && odd->is_blank)
                return conversion_.fail(
                    entry, fmt::format("{} contains {}", in_quotes(entry.name), odd->name),
                    "Replace it with an ASCII space.");
        }
    }

    void convert_setting(const pgbouncer_row& row, const ini_entry& entry)
    {
        const std::string parameter{row.parameter};
        const auto put = [&](const std::string& value) {
            if (!parameter.empty()) conversion_.put(entry, parameter, value);
        };
        switch (row.how) {
        case conversion_kind::text: return put(entry.value);
        case conversion_kind::number:
            if (const auto number = parse_ini_integer(entry.value))
                return put(std::to_string(*number));
            return fail_value(entry, "an integer");
        case conversion_kind::flag:
            if (const auto number = parse_ini_integer(entry.value))
                return put(*number != 0 ? "on" : "off");
            return fail_value(entry, "0 or 1");
        case conversion_kind::seconds:
        case conversion_kind::milliseconds: return convert_time(row, entry);
        case conversion_kind::custom:
        case conversion_kind::ignored: return;
        case conversion_kind::missing:
            if (entry.value != row.default_text) warn_of(row, entry, entry.name, entry.value);
            return;
        }
    }

    void convert_time(const pgbouncer_row& row, const ini_entry& entry)
    {
        const auto seconds = seconds_of(entry.value);
        if (!seconds) return fail_value(entry, "a number of seconds");
        constexpr double thousand = 1000;
        // Round up, because 0 would disable the timeout.
        const auto value =
            row.how == conversion_kind::milliseconds
                ? fmt::format("{:.0f}", std::ceil(*seconds * thousand))
                : fmt::format("{:.0f}{}", std::ceil(*seconds), *seconds > 0 ? "s" : "");
        conversion_.put(entry, std::string{row.parameter}, value);
    }

    /// An invalid value is an error, because PgBouncer also rejects such a file.
    void fail_value(const ini_entry& entry, std::string_view wanted)
    {
        conversion_.fail(entry, fmt::format("the value of {} is not {}", entry.name, wanted));
    }

    void warn_of(const pgbouncer_row& row, const ini_entry& entry, std::string_view what,
                 const std::string& value)
    {
        const auto line = std::ranges::find(databases_, &entry, &pgbouncer_database::entry);
        const auto name =
            line == databases_.end() ? std::string_view{entry.name} : line->server_dbname();
        auto hint = replaced(std::string{row.note}, "{name}", sql_name(name));
        hint = replaced(std::move(hint), "{value}", value);
        conversion_.warn(entry, fmt::format("{} has no equivalent in pgtorii", what),
                         printable(hint));
    }

    /// Warns about the options in a connection string that have no equivalent.
    void warn_about_options(const ini_entry& entry)
    {
        const bool is_database = entry.section == "databases";
        const auto options = parse_connection_string(entry.value);
        for (const auto& [name, value] : *options) {
            const auto* const row = find_pgbouncer_row(
                is_database ? pgbouncer_section::databases : pgbouncer_section::users, name);
            const auto what = fmt::format("{} of {} {}", printable(name),
                                          is_database ? "database" : "user", in_quotes(entry.name));
            if (row == nullptr)
                conversion_.warn(entry, fmt::format("{} is not recognized and is ignored", what));
            else if (row->how == conversion_kind::missing)
                warn_of(*row, entry, what, value);
        }
    }

    /// Writes PgBouncer's defaults where those of pgtorii differ.
    void convert_defaults()
    {
        for (const auto& row : pgbouncer_rows()) {
            if (row.parameter.empty() || conversion_.find(row.name) != nullptr) continue;
            if (find_plain(row.parameter)->default_text == row.default_text) continue;
            const ini_entry entry{"pgbouncer", std::string{row.name}, std::string{row.default_text},
                                  path_, 0};
            convert_setting(row, entry);
        }
    }

    void read_databases()
    {
        std::string directory{conversion_.value("unix_socket_dir")};
        if (!directory.starts_with('/')) directory = "/tmp";
        std::map<std::string_view, std::size_t> places;
        for (const auto& entry : file_.entries) {
            if (entry.section != "databases") continue;
            auto options = parse_connection_string(entry.value);
            if (!options) continue;
            auto database = database_of(entry, std::move(*options), directory);
            const auto [place, is_new] = places.try_emplace(entry.name, databases_.size());
            if (is_new)
                databases_.push_back(std::move(database));
            else
                databases_[place->second] = std::move(database);  // the last line wins
        }
    }

    pgbouncer_cluster chosen_cluster()
    {
        for (const auto& each : options_.databases) {
            if (!std::ranges::contains(databases_, each, &pgbouncer_database::name))
                conversion_.fail(
                    {{}, {}, {}, path_, 0},
                    fmt::format("database {} is not defined in the file", in_quotes(each)));
        }
        auto cluster = choose_cluster(databases_, options_.databases);
        for (const auto* const each : cluster.others)
            conversion_.warn(
                *each->entry,
                fmt::format("database {} is not imported, and its clients are refused: {} is not "
                            "in the cluster of {}",
                            in_quotes(each->name()), each->servers.front().text(),
                            cluster.servers.empty() ? "" : cluster.servers[0].text()),
                "One pgtorii instance serves one cluster. Use --database to import the other "
                "cluster separately or, if it is the same cluster, to list all its databases.");
        if (cluster.joined_by_name != nullptr)
            conversion_.warn(
                *cluster.joined_by_name->entry,
                fmt::format(
                    "{} is assumed to be in the same cluster as {} because both have database {}",
                    cluster.joined_by_name->servers.front().text(), cluster.servers[0].text(),
                    in_quotes(cluster.joined_by_name->server_dbname())),
                "If it is not, select the databases to import with --database.");
        return cluster;
    }

    void write_servers(const pgbouncer_cluster& cluster)
    {
        for (std::size_t i = 0; i < cluster.servers.size(); ++i) {
            const auto& server = cluster.servers[i];
            conversion_.add(fmt::format("backend_hostname{}", i), server.host, {});
            conversion_.add(fmt::format("backend_port{}", i), server.port, {});
            conversion_.add(fmt::format("backend_weight{}", i), "1", {});
        }
        if (cluster.servers.size() < 2) {
            conversion_.add("backend_clustering_mode", "raw",
                            "use streaming_replication if you add a standby");
            return;
        }
        conversion_.add("backend_clustering_mode", "streaming_replication",
                        "detects the primary automatically");
        conversion_.add("load_balance_mode", "on", "off sends all reads to the primary");
        conversion_.add("causal_reads", "global", "reads see earlier writes");
    }

    /// Uses PgBouncer's directories but other file names, because both programs may run at once.
    void write_files()
    {
        const std::string sockets{conversion_.value("unix_socket_dir")};
        if (sockets.starts_with('@')) {
            conversion_.warn(*conversion_.find("unix_socket_dir"),
                             "abstract Unix sockets are not supported",
                             "Set unix_socket_directories to a directory.");
        } else {
            conversion_.put("unix_socket_dir", "unix_socket_directories");
            if (!sockets.empty()) conversion_.put("unix_socket_dir", "pcp_socket_dir");
        }
        const auto directory_of = [&](std::string_view setting) {
            return std::filesystem::path{path_beside(path_, conversion_.value(setting))}
                .parent_path();
        };
        if (!conversion_.value("pidfile").empty())
            conversion_.put("pidfile", "pid_file_name", directory_of("pidfile") / "pgtorii.pid");
        const bool has_file = !conversion_.value("logfile").empty();
        if (has_file) {
            conversion_.put("logfile", "logging_collector", "on");
            conversion_.put("logfile", "log_directory", directory_of("logfile"));
            conversion_.put("logfile", "log_filename", "pgtorii.log");
            conversion_.put("logfile", "work_dir", directory_of("logfile"));
        }
        if (conversion_.number("syslog") != 0) {
            conversion_.put("syslog", "log_destination", has_file ? "stderr,syslog" : "syslog");
            const auto facility = upper_case(conversion_.value("syslog_facility"));
            if (conversion_.find("syslog_facility") != nullptr)
                conversion_.put("syslog_facility", "syslog_facility", facility);
        }
        const auto size = conversion_.number("max_packet_size");
        constexpr std::int64_t size_max = 1 << 30;
        if (size > 0 && size < size_max)
            conversion_.put("max_packet_size", "message_size_max", std::to_string(size));
    }

    void write_console()
    {
        const auto admins = conversion_.value("admin_users");
        const auto readers = conversion_.value("stats_users");
        if (admins.empty() && readers.empty()) return;
        conversion_.add("console_database", "pgbouncer", "the admin console, as in PgBouncer");
        if (!admins.empty()) conversion_.put("admin_users", "admin_users");
        if (!readers.empty()) conversion_.put("stats_users", "stats_users");
    }

    std::string text()
    {
        std::string output = fmt::format("# Generated from {} by pgtorii import-pgbouncer\n"
                                         "# pgtorii --print-sample-config shows all parameters.\n",
                                         printable(path_));
        output += conversion_.conf().text();
        auto diagnostics = conversion_.diagnostics();
        if (diagnostics.empty()) return output;
        sort_by_place(diagnostics, path_);
        output += "\n# Differences from PgBouncer:\n";
        for (const auto& each : diagnostics) output += fmt::format("# {}\n", to_text(each));
        return output;
    }

    const std::string& path_;
    const pgbouncer_import_options& options_;
    const file_source& source_;
    ini_file file_;
    pgbouncer_conversion conversion_;
    std::vector<pgbouncer_database> databases_;
};

}  // namespace

pgbouncer_import import_pgbouncer(const std::string& path, const pgbouncer_import_options& options,
                                  const file_source& source)
{
    return importer{path, options, source}.run();
}

}  // namespace pgtorii::config
