#include "config/pgbouncer/connect_query.hpp"
#include "config/pgbouncer/pgbouncer_conversion.hpp"
#include "config/text/text.hpp"
#include "core/base/ascii.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <set>

// Converts the sections [databases] and [users].

namespace pgtorii::config {
namespace {

/// Builds the value of a definition from the options of a line.
class definition_text {
public:
    explicit definition_text(const pgbouncer_line& line) : line_(line) { add("name", line.name()); }

    void add(std::string_view key, std::string_view value)
    {
        text_ += fmt::format("{}{}=", text_.empty() ? "" : " ", key);
        if (!value.empty() && value.find_first_of(" \t'\"\\") == value.npos) {
            text_ += value;
            return;
        }
        text_ += '"';
        for (const char c : value) text_.append(c == '"' ? 2 : 1, c);
        text_ += '"';
    }

    void copy(std::initializer_list<std::string_view> keys)
    {
        for (const auto key : keys) {
            if (!line_.option(key).empty()) add(key, line_.option(key));
        }
    }

    /// For PgBouncer, a number below `least` selects the value in [pgbouncer].
    void copy_numbers(int least, std::initializer_list<std::string_view> keys)
    {
        for (const auto key : keys) {
            if (parse_ini_integer(line_.option(key)).value_or(-1) >= least) copy({key});
        }
    }

    const std::string& text() const { return text_; }

private:
    const pgbouncer_line& line_;
    std::string text_;
};

/// Builds a list parameter whose items begin with the names of lines.
class name_list {
public:
    name_list(pgbouncer_conversion& conversion, std::string parameter)
        : conversion_(conversion),
          parameter_(std::move(parameter))
    {
    }

    /// A name that the list would misread is an error.
    void add(const pgbouncer_line& line, std::string_view value = {})
    {
        const auto& name = line.name();
        if (name.find_first_of(",:\\") != name.npos || trimmed(name) != name || line.is_fallback())
            return conversion_.fail(
                *line.entry,
                fmt::format("{} cannot contain the name {}", parameter_, in_quotes(name)),
                "Such a name cannot be *, or contain a comma, colon or backslash.");
        append(name, value);
    }

    void append(std::string_view name, std::string_view value)
    {
        text_ += fmt::format("{}{}{}{}", text_.empty() ? "" : ",", name, value.empty() ? "" : ":",
                             value);
    }

    void write(const std::string& comment)
    {
        if (!text_.empty()) conversion_.add(parameter_, text_, comment);
    }

private:
    pgbouncer_conversion& conversion_;
    std::string parameter_;
    std::string text_;
};

std::map<std::string, std::string> session_settings_of(pgbouncer_conversion& conversion,
                                                       const pgbouncer_line& database)
{
    auto settings = settings_of_connect_query(database.option("connect_query"));
    if (!settings) {
        conversion.fail(*database.entry,
                        fmt::format("connect_query of database {} does not consist of plain SET "
                                    "statements",
                                    in_quotes(database.name())),
                        "pgtorii runs no other statements on new connections. Write SET name = "
                        "value, or use a login event trigger in PostgreSQL 17 or later.");
        return {};
    }
    for (const auto* const name :
         {"client_encoding", "datestyle", "timezone", "application_name"}) {
        if (!database.option(name).empty()) settings->try_emplace(name, database.option(name));
    }
    return std::move(*settings);
}

std::string database_definition_text(pgbouncer_conversion& conversion, pgbouncer_line database)
{
    auto& host = database.options["host"];
    if (host.empty()) host = conversion.value("unix_socket_dir");
    const auto is_abstract = [](std::string_view name) { return name.starts_with('@'); };
    if (std::ranges::any_of(split_list(host, ','), is_abstract))
        conversion.fail(*database.entry, "abstract Unix sockets are not supported",
                        "Set host to a socket directory or a host name.");
    if (host.empty()) host = "/tmp";
    database.options.try_emplace("reserve_pool_size", database.option("reserve_pool"));
    definition_text definition{database};
    definition.copy({"host", "port", "load_balance_hosts", "dbname", "user", "pool_mode"});
    definition.copy_numbers(0, {"pool_size", "min_pool_size", "reserve_pool_size"});
    definition.copy_numbers(1, {"max_db_connections", "server_lifetime"});
    definition.copy({"auth_user", "auth_dbname", "auth_query"});
    for (const auto& [name, value] : session_settings_of(conversion, database))
        definition.add("set." + name, value);
    return definition.text();
}

void convert_user_lines(pgbouncer_conversion& conversion, std::span<const pgbouncer_line> users)
{
    name_list modes{conversion, "user_pool_mode_list"};
    std::size_t index = 0;
    for (const auto& user : users) {
        if (!user.option("pool_mode").empty()) modes.add(user, user.option("pool_mode"));
        definition_text definition{user};
        const auto name_only = definition.text();
        definition.copy_numbers(0, {"pool_size", "reserve_pool_size"});
        definition.copy_numbers(1, {"max_user_connections", "query_timeout", "transaction_timeout",
                                    "idle_transaction_timeout", "client_idle_timeout"});
        if (definition.text() != name_only)
            conversion.put(*user.entry, fmt::format("user_definition{}", index++),
                           definition.text());
    }
    modes.write("pool_mode in [users]");
}

/// Converts a client limit that has a default in [pgbouncer], and overrides in `lines`.
void convert_client_limits(pgbouncer_conversion& conversion, std::span<const pgbouncer_line> lines,
                           const std::string& setting, std::string parameter)
{
    constexpr std::int64_t unlimited = 1'000'000;  // the highest count that a list takes
    const auto global = conversion.number(setting);
    const auto limit_for = [&](const pgbouncer_line* line) {
        const auto own = line ? parse_ini_integer(line->option(setting)).value_or(0) : 0;
        const auto limit = own > 0 ? own : global;
        return limit > 0 ? std::min(limit, unlimited) : unlimited;
    };
    const bool has_fallback = !lines.empty() && lines.front().entry->section == "databases";
    const auto rest = limit_for(has_fallback ? find_database_line(lines, "*") : nullptr);
    name_list limits{conversion, std::move(parameter)};
    for (const auto& each : lines) {
        if (limit_for(&each) != rest) limits.add(each, std::to_string(limit_for(&each)));
    }
    // The entry "*" does not stand for the console.
    if (conversion.is_direct() && limit_for(nullptr) != rest)
        limits.append("pgbouncer", std::to_string(limit_for(nullptr)));
    if (rest != unlimited) limits.append("*", std::to_string(rest));
    limits.write(setting);
}

/// A definition inherits no auth_query from the parameters, so each line gets those of [pgbouncer].
void resolve_lookup(pgbouncer_conversion& conversion, pgbouncer_line& database,
                    std::span<const pgbouncer_line> all)
{
    constexpr std::string_view names[] = {"auth_user", "auth_dbname", "auth_query"};
    for (const auto name : names) {
        if (database.option(name).empty())
            database.options[std::string{name}] = conversion.value(name);
    }
    const auto* const query = find_pgbouncer_row(pgbouncer_section::pgbouncer, "auth_query");
    if (database.option("auth_query") == query->default_text) database.options.erase("auth_query");
    const auto auth_type = lower_case(conversion.value("auth_type"));
    bool has_lookup = !database.option("auth_user").empty() && auth_type != "any" &&
                      auth_type != "pam" && auth_type != "ldap";
    const auto auth_dbname = database.option("auth_dbname");
    if (auth_dbname == "pgbouncer") {
        conversion.fail(*database.entry, "auth_dbname cannot be the admin console");
    } else if (has_lookup && !auth_dbname.empty() && !find_database_line(all, auth_dbname)) {
        has_lookup = false;
        conversion.warn(*database.entry,
                        fmt::format("database {} accepts only the users in auth_file: its "
                                    "auth_dbname {} is not defined",
                                    in_quotes(database.name()), in_quotes(auth_dbname)),
                        "Add that name to [databases].");
    }
    if (has_lookup) return;
    for (const auto name : names) database.options.erase(std::string{name});
}

/// Returns the entries that share a server with those in `wanted`, and those that their auth_query
/// needs.
std::set<const pgbouncer_line*> entries_on_servers_of(pgbouncer_conversion& conversion,
                                                      std::span<const pgbouncer_line> all,
                                                      std::span<const std::string> wanted)
{
    std::set<std::string> servers;
    for (const auto& name : wanted) {
        const auto found = std::ranges::find(all, name, &pgbouncer_line::name);
        if (found == all.end())
            conversion.fail(conversion.whole_file(),
                            fmt::format("database {} is not defined in the file", in_quotes(name)));
        else
            servers.insert_range(found->server_keys());
    }
    std::set<const pgbouncer_line*> chosen;
    const auto is_wanted = [&servers](const std::string& key) { return servers.contains(key); };
    for (const auto& each : all) {
        if (!std::ranges::any_of(each.server_keys(), is_wanted)) continue;
        for (const auto* line = &each; line != nullptr && chosen.insert(line).second;) {
            const auto auth_dbname = line->option("auth_dbname");
            line = auth_dbname.empty() ? nullptr : find_database_line(all, auth_dbname);
        }
    }
    return chosen;
}

/// One database on different servers may be a primary and its standbys, or two clusters.
void suggest_balancing(pgbouncer_conversion& conversion, std::span<const pgbouncer_line> databases)
{
    std::map<std::string_view, const pgbouncer_line*> first_by_dbname;
    for (const auto& each : databases) {
        const auto* const first =
            first_by_dbname.try_emplace(each.server_dbname(), &each).first->second;
        if (first->server_keys() == each.server_keys()) continue;
        return conversion.note(
            *each.entry,
            fmt::format("{} and {} have the same database name on different servers",
                        in_quotes(first->name()), in_quotes(each.name())),
            "If these are a primary and its standbys, pgtorii can balance the reads of one name: "
            "configure them as backends instead, for example with pgtorii init.");
    }
}

}  // namespace

std::vector<pgbouncer_line> select_databases(pgbouncer_conversion& conversion,
                                             std::vector<pgbouncer_line> all,
                                             std::span<const std::string> wanted)
{
    for (auto& each : all) resolve_lookup(conversion, each, all);
    const auto chosen = entries_on_servers_of(conversion, all, wanted);
    const bool needs_user = lower_case(conversion.value("auth_type")) == "any";
    std::vector<pgbouncer_line> served;
    std::vector<const pgbouncer_line*> refused;
    for (const auto& each : all) {
        std::string_view reason;
        if (!wanted.empty() && !chosen.contains(&each))
            reason = "--database selects other servers";
        else if (needs_user && each.option("user").empty())
            reason = "with auth_type = any it needs a user";
        if (reason.empty()) {
            served.push_back(each);
            continue;
        }
        refused.push_back(&each);
        conversion.warn(*each.entry, fmt::format("database {} is not imported, and its clients are "
                                                 "refused: {}",
                                                 in_quotes(each.name()), reason));
    }
    if (served.empty() && !all.empty() && !conversion.is_direct())
        conversion.fail(*all.front().entry, "no database accepts clients");
    // The entry "*" never applies to a name that has its own entry.
    if (std::ranges::any_of(served, &pgbouncer_line::is_fallback)) {
        name_list denied{conversion, "denied_database_list"};
        for (const auto* const each : refused) denied.add(*each);
        denied.write("entries of [databases] that are not imported");
    }
    return served;
}

void convert_definitions(pgbouncer_conversion& conversion,
                         std::span<const pgbouncer_line> databases,
                         std::span<const pgbouncer_line> users)
{
    for (std::size_t i = 0; i < databases.size(); ++i) {
        conversion.put(*databases[i].entry, fmt::format("database_definition{}", i),
                       database_definition_text(conversion, databases[i]));
    }
    convert_user_lines(conversion, users);
    convert_client_limits(conversion, users, "max_user_client_connections",
                          "user_client_limit_list");
    convert_client_limits(conversion, databases, "max_db_client_connections",
                          "database_client_limit_list");
    if (!conversion.is_direct()) suggest_balancing(conversion, databases);
}

}  // namespace pgtorii::config
