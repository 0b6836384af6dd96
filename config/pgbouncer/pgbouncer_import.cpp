#include "config/pgbouncer/pgbouncer_import.hpp"

#include "config/pgbouncer/pgbouncer_conversion.hpp"
#include "config/pgbouncer/pgbouncer_rows.hpp"
#include "config/text/odd_character.hpp"
#include "config/text/text.hpp"
#include "core/base/ascii.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <charconv>
#include <ranges>
#include <utility>

namespace pgtorii::config {
namespace {

ini_file read_ini_with(const std::string& path, const file_source& source,
                       const std::map<std::string, std::string>& overrides)
{
    auto file = read_ini(path, source);
    for (const auto& [name, value] : overrides)
        file.entries.push_back({"pgbouncer", name, value, path, 0});
    return file;
}

class importer {
public:
    importer(const std::string& path, const pgbouncer_import_options& options,
             const file_source& source)
        : options_(options),
          source_(source),
          file_(read_ini_with(path, source, options.overrides)),
          conversion_(file_, path, options.is_direct)
    {
    }

    pgbouncer_import run()
    {
        conversion_.take(std::move(file_.diagnostics));
        for (const auto& each : file_.entries) convert_entry(each);
        convert_defaults();
        auto databases = checked_lines("databases", pgbouncer_section::databases);
        const auto users = checked_lines("users", pgbouncer_section::users);
        const auto peers = checked_lines("peers", pgbouncer_section::peers);
        if (databases.empty() && !has_errors()) report_no_databases();
        pgbouncer_import output;
        convert_process(conversion_, peers);
        if (!has_errors()) {
            databases = select_databases(conversion_, std::move(databases), options_.databases);
            convert_definitions(conversion_, databases, users);
            convert_pooling();
            convert_ignored_parameters();
            convert_tls(conversion_);
            conversion_.put("auth_file", "pool_passwd",
                            options_.is_direct ? "" : options_.pool_passwd);
            auto logins = convert_logins(conversion_, databases, source_);
            if (!has_errors()) load(logins, output);
            output.hba = std::move(logins.hba.text);
            output.passwords = std::move(logins.passwords);
        }
        // Even if the file has errors, commands can find the running process by its PID file.
        if (has_errors()) output.loaded.values = conversion_.conf().values();
        output.auth_file = path_of("auth_file");
        output.loaded.places = conversion_.places();
        sort_by_place(conversion_.diagnostics(), conversion_.path());
        if (!has_errors()) output.conf = text();
        output.loaded.diagnostics = std::move(conversion_.diagnostics());
        return output;
    }

private:
    bool has_errors() { return any_error(conversion_.diagnostics()); }

    std::string path_of(std::string_view setting) const
    {
        const auto name = conversion_.value(setting);
        return name.empty() ? std::string{} : path_beside(conversion_.path(), name);
    }

    /// PgBouncer runs without databases, which an operator may add later.
    void report_no_databases()
    {
        const bool is_usable = options_.is_direct && !file_.entries.empty();
        conversion_.take(
            {{is_usable ? severity::warning : severity::error, conversion_.path(), 0,
              "the file defines no databases", "Add one to [databases], as in: app = host=db1"}});
    }

    /// It may be a misspelled restriction, and nobody reads the warnings of a file that is run.
    void report_unknown(const ini_entry& entry, std::string_view what)
    {
        if (conversion_.is_direct())
            conversion_.fail(entry, fmt::format("{} is not recognized", what));
        else
            conversion_.warn(entry, fmt::format("{} is not recognized and is ignored", what));
    }

    void convert_entry(const ini_entry& entry)
    {
        if (entry.section == "pgbouncer") {
            const auto* const row = find_pgbouncer_row(pgbouncer_section::pgbouncer, entry.name);
            if (row == nullptr)
                report_unknown(entry, in_quotes(entry.name));
            else if (conversion_.find(entry.name) == &entry)  // the last line wins
                convert_setting(*row, entry);
        } else if (entry.section == "databases" || entry.section == "users" ||
                   entry.section == "peers") {
            check_syntax(entry);
        } else {
            conversion_.warn(entry, fmt::format("section {} is not recognized: the line is ignored",
                                                in_quotes(entry.section)));
        }
    }

    void check_syntax(const ini_entry& entry)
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
        const auto value = converted_value(row, entry.value);
        if (!value) return conversion_.fail(entry, value.error().message);
        if (row.how == conversion_kind::ignored)
            conversion_.note(entry, fmt::format("{} is not needed, and has no effect", entry.name));
        else if (row.how == conversion_kind::missing || row.how == conversion_kind::refused)
            report_missing(row, entry, entry.name, entry.value);
        else if (row.how != conversion_kind::custom && !row.parameter.empty())
            conversion_.put(entry, std::string{row.parameter}, *value);
    }

    void report_missing(const pgbouncer_row& row, const ini_entry& entry, std::string_view what,
                        std::string_view value)
    {
        if (value == row.default_text) return;
        auto message = fmt::format("{} has no equivalent in pgtorii", what);
        if (row.how == conversion_kind::refused)
            conversion_.fail(entry, std::move(message), std::string{row.note});
        else
            conversion_.warn(entry, std::move(message), std::string{row.note});
    }

    /// Returns the lines of a section, with numbers and keywords in their plain form.
    std::vector<pgbouncer_line> checked_lines(std::string_view name, pgbouncer_section section)
    {
        auto lines = lines_of_section(file_, name);
        name.remove_suffix(1);
        for (auto& line : lines) {
            for (auto& [option, value] : line.options) {
                const auto* const row = find_pgbouncer_row(section, option);
                // An unknown name may be a part of a password that lacks its quotes.
                const bool is_shown = row != nullptr || !line.options.contains("password");
                const auto what =
                    fmt::format("{} of {} {}", is_shown ? printable(option) : "an option", name,
                                in_quotes(line.name()));
                if (row == nullptr)
                    report_unknown(*line.entry, what);
                else
                    check_option(*row, *line.entry, what, value);
            }
        }
        return lines;
    }

    void check_option(const pgbouncer_row& row, const ini_entry& entry, const std::string& what,
                      std::string& value)
    {
        if (row.how == conversion_kind::missing) return report_missing(row, entry, what, value);
        if (row.how == conversion_kind::number) {
            // Here PgBouncer reads the leading decimal digits.
            int number = 0;
            const auto* const end = value.data() + value.size();
            const auto read = std::from_chars(value.data(), end, number);
            if (read.ec != std::errc{})
                return conversion_.fail(entry, fmt::format("{} is not an integer", what));
            if (read.ptr != end)
                conversion_.warn(entry, fmt::format("{} is read as {}", what, number));
            value = std::to_string(number);
        } else if (const auto converted = converted_value(row, value)) {
            value = *converted;
        } else {
            conversion_.fail(entry, converted.error().message);
        }
    }

    /// Writes PgBouncer's defaults where those of pgtorii differ.
    void convert_defaults()
    {
        for (const auto& row : pgbouncer_rows()) {
            if (row.parameter.empty() || conversion_.find(row.name) != nullptr) continue;
            const auto own = find_plain(row.parameter)->default_text;
            if (own == row.default_text || (own == "off" && row.default_text == "0")) continue;
            convert_setting(row, {"pgbouncer", std::string{row.name}, std::string{row.default_text},
                                  conversion_.path(), 0});
        }
    }

    void convert_pooling()
    {
        using namespace std::chrono_literals;
        const auto& values = conversion_.conf().values();
        const std::string reset{conversion_.value("server_reset_query")};
        conversion_.put("server_reset_query", "reset_query_list",
                        reset.empty() ? "ABORT" : "ABORT;" + reset);
        conversion_.add("backend_pid_source", "server", "pg_backend_pid() as through PgBouncer");
        conversion_.add("child_life_time", "0",
                        "only connection_life_time closes idle connections");
        if (values.server_lifetime == 0s)
            conversion_.put("server_lifetime", "connection_cache", "off");
        // PgBouncer's clients wait for an unreachable server as they do for a full pool.
        constexpr std::chrono::seconds hold_max = 1h;
        const auto wait = values.query_wait_timeout;
        conversion_.put(
            "query_wait_timeout", "failover_hold_timeout",
            fmt::format("{}s", (wait == 0s ? hold_max : std::min(wait, hold_max)).count()));
        if (values.max_client_connections == 0)
            conversion_.fail(conversion_.place_of("max_client_conn"),
                             "max_client_conn = 0 admits no client");
        const auto size = conversion_.number("max_packet_size");
        if (size > 0 && size < values.message_size_max)
            conversion_.put("max_packet_size", "message_size_max", std::to_string(size));
    }

    /// PgBouncer applies the parameters that it tracks, even if they are listed as ignored.
    void convert_ignored_parameters()
    {
        const auto tracked = lower_case(fmt::format(
            "application_name,client_encoding,datestyle,timezone,standard_conforming_strings,{}",
            conversion_.value("track_extra_parameters")));
        auto names = split_list(conversion_.value("ignore_startup_parameters"), ',');
        const auto is_tracked = [all = split_list(tracked, ',')](std::string_view name) {
            return std::ranges::contains(all, lower_case(name));
        };
        if (std::erase_if(names, is_tracked) > 0)
            conversion_.put("ignore_startup_parameters", "ignore_startup_parameters",
                            fmt::format("{}", fmt::join(names, ",")));
    }

    /// Loads the generated files as pgtorii does at startup.
    void load(const pgbouncer_logins& logins, pgbouncer_import& output)
    {
        output.loaded = load_conf();
        auto access = std::make_shared<pgbouncer_access>();
        access->hba = load_hba(logins.hba);
        // The last entry for a user wins.
        for (const auto& [user, field] : logins.passwords | std::views::reverse)
            access->passwords.add(user, password_entry_of(field.view()));
        if (!options_.is_direct) check_password_file(logins.passwords, access->passwords.size());
        if (const auto path = path_of("auth_file"); !path.empty()) access->files.push_back(path);
        if (lower_case(conversion_.value("auth_type")) == "hba") {
            access->files.push_back(logins.hba.path);
            if (const auto path = path_of("auth_ident_file"); !path.empty() && options_.is_direct) {
                auto ident = load_ident_maps(path, source_);
                conversion_.take(std::move(ident.diagnostics));
                access->maps = literal_maps(ident.maps);
                access->files.push_back(path);
            }
        }
        access->process_user = conversion_.value("user");
        if (!has_errors()) output.access = std::move(access);
    }

    /// PgBouncer reads regular expressions and +role as plain names, so they admit no client there.
    ident_maps literal_maps(const ident_maps& maps)
    {
        auto entries = maps.entries();
        const auto is_pattern = [](const ident_maps::entry& each) {
            return each.expression || each.user.expression ||
                   each.user.what == auth_name::kind::member;
        };
        if (std::erase_if(entries, is_pattern) > 0)
            conversion_.warn(conversion_.place_of("auth_ident_file"),
                             "lines of auth_ident_file with a regular expression or +role are "
                             "ignored: PgBouncer does not support them");
        return ident_maps{std::move(entries)};
    }

    load_outcome load_conf()
    {
        auto loaded = load_text(conversion_.path(), conversion_.conf().text());
        std::map<std::size_t, setting_place> sources;  // by generated line
        for (const auto& [name, place] : loaded.places) {
            if (const auto found = conversion_.places().find(name);
                found != conversion_.places().end())
                sources[place.line] = found->second;
        }
        for (auto& each : loaded.diagnostics) {
            const auto& source = sources[each.line];
            if (!source.file.empty()) each.file = source.file;
            each.line = source.line;
            each.instead.reset();
        }
        conversion_.take(std::move(loaded.diagnostics));
        return loaded;
    }

    pool_hba load_hba(const converted_hba& converted)
    {
        auto source = source_;
        source.read = [&](const std::string& path, std::size_t bytes_max, std::string& bytes) {
            if (path != converted.path) return source_.read(path, bytes_max, bytes);
            bytes += converted.text;
            return 0;
        };
        auto loaded = load_pool_hba(converted.path, conversion_.conf().values().ssl, source);
        const auto relocate = [&converted](auto& item) {
            if (item.file == converted.path && item.line > 0 &&
                item.line <= converted.source_lines.size())
                item.line = converted.source_lines[item.line - 1];
        };
        std::ranges::for_each(loaded.diagnostics, relocate);
        const auto repeated = std::ranges::unique(
            loaded.diagnostics, {}, [](const diagnostic& each) { return to_text(each); });
        loaded.diagnostics.erase(repeated.begin(), repeated.end());
        conversion_.take(std::move(loaded.diagnostics));
        auto records = loaded.rules.records();
        std::ranges::for_each(records, relocate);
        return pool_hba{std::move(records)};
    }

    void check_password_file(std::span<const password_change> passwords, std::size_t user_count)
    {
        auto text = updated_pool_passwd({}, passwords);
        const auto loaded = load_pool_passwd_text("pool_passwd", text);
        wipe(text);
        if (loaded.has_errors() || loaded.entries.size() != user_count)
            conversion_.fail(conversion_.whole_file(),
                             "a user name or password cannot be written to pool_passwd",
                             "A line of that file is limited to 4 kB.");
    }

    std::string text()
    {
        std::string output = fmt::format("# Generated from {} by pgtorii import-pgbouncer\n"
                                         "# pgtorii --print-sample-config shows all parameters.\n",
                                         printable(conversion_.path()));
        output += conversion_.conf().text();
        if (conversion_.diagnostics().empty()) return output;
        output += "\n# Notes on the import:\n";
        for (const auto& each : conversion_.diagnostics())
            output += fmt::format("# {}\n", to_text(each));
        return output;
    }

    const pgbouncer_import_options& options_;
    const file_source& source_;
    ini_file file_;
    pgbouncer_conversion conversion_;
};

}  // namespace

pgbouncer_import import_pgbouncer(const std::string& path, const pgbouncer_import_options& options,
                                  const file_source& source)
{
    return importer{path, options, source}.run();
}

}  // namespace pgtorii::config
