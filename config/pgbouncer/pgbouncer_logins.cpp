#include "config/pgbouncer/pgbouncer_conversion.hpp"
#include "config/text/text.hpp"
#include "core/base/ascii.hpp"

#include <fmt/format.h>
#include <re2/re2.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <utility>

namespace pgtorii::config {
namespace {

constexpr std::size_t file_bytes_max = 4 << 20;

class login_converter {
public:
    login_converter(pgbouncer_conversion& conversion, const std::string& main_file,
                    const pgbouncer_cluster& cluster, const file_source& source)
        : conversion_(conversion),
          ini_path_(main_file),
          cluster_(cluster),
          source_(source),
          auth_type_(lower_case(conversion.value("auth_type")))
    {
    }

    pgbouncer_logins run(const std::string& pool_passwd)
    {
        read_users();
        add_server_passwords();
        conversion_.put("auth_type", "enable_pool_hba", "on");
        conversion_.put("auth_file", "pool_passwd", pool_passwd);
        write_auth_query();
        write_sr_check_user();
        pgbouncer_logins logins;
        logins.hba = hba_text();
        logins.passwords = std::move(users_.entries);
        return logins;
    }

private:
    /// Reads the file that a setting names. Returns false if the setting is empty or, with a
    /// warning, if the file is unreadable.
    bool read(std::string_view setting, std::string& path, std::string& bytes)
    {
        const auto* const entry = conversion_.find(setting);
        if (entry == nullptr || entry->value.empty()) return false;
        path = path_beside(ini_path_, entry->value);
        const int failure = source_.read(path, file_bytes_max, bytes);
        if (failure != 0) {
            conversion_.warn(*entry,
                             fmt::format("could not read {} {}: {}", setting, in_quotes(path),
                                         std::strerror(failure)),
                             failure == EACCES ? "Run the import as a user that can read the file."
                                               : "");
            return false;
        }
        if (bytes.size() > file_bytes_max) {
            conversion_.fail(*entry, fmt::format("{} {} is larger than {} MB", setting,
                                                 in_quotes(path), file_bytes_max >> 20));
            return false;
        }
        return true;
    }

    void read_users()
    {
        std::string path;
        std::string bytes;
        if (!read("auth_file", path, bytes)) return;
        users_ = read_userlist(path, bytes);
        wipe(bytes);
        conversion_.take(std::move(users_.diagnostics));
        if (users_.names.empty() && auth_user().empty() && auth_type_ != "pam" &&
            auth_type_ != "any" && auth_type_ != "ldap")
            conversion_.warn(
                *conversion_.find("auth_file"), "auth_file has no users: no client can log in",
                "Add each user to pool_passwd: pgtorii passwd -m -u NAME -f pgpool.conf");
    }

    /// Adds the passwords in [databases] to pool_passwd. They are used to log in to the servers,
    /// not to authenticate clients.
    void add_server_passwords()
    {
        for (const auto* const each : cluster_.databases) {
            const auto password = each->option("password");
            if (each->option("user").empty() || password.empty()) continue;
            const auto name = fmt::format("{}{}", server_user_prefix, each->option("user"));
            const bool is_hash = password_entry_of(password).kind == password_kind::md5;
            secret field{fmt::format("{}{}", is_hash ? "" : "TEXT", password)};
            const auto known = std::ranges::find(users_.entries, name, &password_change::user);
            if (known == users_.entries.end())
                users_.entries.push_back({name, std::move(field)});
            else if (known->field.view() != field.view())
                conversion_.warn(
                    *each->entry,
                    fmt::format(
                        "user {} has a different password in an earlier line, which is used",
                        in_quotes(each->option("user"))));
        }
    }

    std::string_view option_of_first(std::string_view name) const
    {
        for (const auto* const each : cluster_.databases) {
            if (!each->option(name).empty()) return each->option(name);
        }
        return {};
    }

    std::string auth_user() const { return first_lookup(conversion_, cluster_).user; }

    /// Returns a database that is known to exist.
    std::string known_database() const
    {
        for (const auto* const each : cluster_.databases) {
            if (each->server_dbname() != "*") return std::string{each->server_dbname()};
        }
        return "postgres";
    }

    void write_auth_query()
    {
        const auto imported = first_lookup(conversion_, cluster_);
        if (imported.user.empty()) return;
        conversion_.add("auth_query", imported.query, "auth_query");
        conversion_.add("auth_user", imported.user, "its password is in pool_passwd");
        const bool is_named = !imported.database.empty() && imported.database != "*";
        const auto auth_dbname = is_named ? imported.database : known_database();
        conversion_.add("auth_dbname", auth_dbname, "where auth_query runs");
        for (const auto* const each : cluster_.databases) {
            const auto own = lookup_of(conversion_, *each);
            if (own.user.empty() || (own == imported && own.database != "*")) continue;
            conversion_.warn(
                *each->entry,
                fmt::format("auth_query runs as {} in database {} only{}", in_quotes(imported.user),
                            in_quotes(auth_dbname),
                            uses_first_lookup(conversion_, cluster_, *each)
                                ? ""
                                : fmt::format(": {} accepts only the users in auth_file",
                                              in_quotes(each->name()))),
                "If the result is valid for all databases, set auth_dbname and one "
                "auth_user in [pgbouncer], and import again.");
        }
    }

    bool has_password(std::string_view user) const
    {
        return std::ranges::any_of(users_.entries, [&](const password_change& each) {
            return (each.user == user ||
                    each.user == fmt::format("{}{}", server_user_prefix, user)) &&
                   password_entry_of(each.field.view()).kind != password_kind::scram;
        });
    }

    bool is_console_user(std::string_view user) const
    {
        return std::ranges::any_of(std::array{"stats_users", "admin_users"}, [&](const char* list) {
            const auto names = split_list(conversion_.value(list), ',');
            return std::ranges::contains(names, user);
        });
    }

    /// Chooses sr_check_user. Any user with a known password can detect a server's role.
    void write_sr_check_user()
    {
        std::vector<std::string> names{auth_user(), std::string{option_of_first("user")}};
        names.insert(names.end(), users_.names.begin(), users_.names.end());
        std::erase(names, "");
        if (names.empty()) return;
        const auto rank = [&](const std::string& each) {
            // Console users come last: the servers may not know them, and may require no password.
            return std::pair{!has_password(each), is_console_user(each)};
        };
        const auto& user = *std::ranges::min_element(names, {}, rank);
        conversion_.add("sr_check_user", user, "for replication checks, which detect the primary");
        const bool has_verifier =
            std::ranges::count(users_.entries, user, &password_change::user) > 0;
        if (has_verifier && !has_password(user)) {
            conversion_.warn(
                *conversion_.find("auth_file"),
                fmt::format(
                    "sr_check_user {} cannot authenticate to the servers with a SCRAM verifier",
                    in_quotes(user)),
                "Store its password: pgtorii passwd -m -u NAME -f pgpool.conf");
        }
        conversion_.add("sr_check_database", known_database(),
                        "the database for replication checks");
    }

    std::string hba_text()
    {
        if (auth_type_ != "hba")
            return convert_hba(conversion_, cluster_, users_.names, std::nullopt);
        hba_source rules;
        if (!read("auth_hba_file", rules.path, rules.text)) {
            if (conversion_.value("auth_hba_file").empty())
                conversion_.warn(*conversion_.find("auth_type"),
                                 "auth_type = hba needs an auth_hba_file");
            return "# auth_hba_file could not be read: all clients are rejected.\n";
        }
        if (conversion_.find("auth_ident_file") != nullptr)
            conversion_.warn(
                *conversion_.find("auth_ident_file"), "auth_ident_file is not copied",
                "Copy the file to pool_ident.conf, in the directory of pool_hba.conf.");
        return convert_hba(conversion_, cluster_, users_.names, rules);
    }

    pgbouncer_conversion& conversion_;
    const std::string& ini_path_;
    const pgbouncer_cluster& cluster_;
    const file_source& source_;
    std::string auth_type_;
    userlist users_;
};

}  // namespace

user_lookup lookup_of(const pgbouncer_conversion& conversion, const pgbouncer_database& database)
{
    const auto value = [&](std::string_view name) {
        const auto own = database.option(name);
        return std::string{own.empty() ? conversion.value(name) : own};
    };
    user_lookup found{value("auth_user"), value("auth_query"), value("auth_dbname")};
    if (found.user.empty()) return {};
    const auto query = lower_case(found.query);
    const bool reads_roles = query.contains("pg_authid") || query.contains("pg_shadow");
    if (found.database.empty() && !reads_roles) found.database = database.server_dbname();
    return found;
}

user_lookup first_lookup(const pgbouncer_conversion& conversion, const pgbouncer_cluster& cluster)
{
    for (const auto* const each : cluster.databases) {
        if (auto found = lookup_of(conversion, *each); !found.user.empty()) return found;
    }
    return {};
}

/// One auth_query can serve several databases in PgBouncer's usual setup, where each has a function
/// that reads pg_authid. A table of users, or a line with user=, indicates that each database has
/// users of its own instead.
bool uses_first_lookup(const pgbouncer_conversion& conversion, const pgbouncer_cluster& cluster,
                       const pgbouncer_database& database)
{
    const auto first = first_lookup(conversion, cluster);
    const auto own = lookup_of(conversion, database);
    if (own.user.empty() || own.user != first.user || own.query != first.query) return false;
    if (own == first) return true;
    const auto has_own_users = [&](const pgbouncer_database* each) {
        return (each == &database || lookup_of(conversion, *each) == first) &&
               !(each->option("user").empty() && each->option("auth_dbname").empty());
    };
    return RE2::PartialMatch(own.query, R"((?i)\bfrom\s+[\w."]+\s*\(\s*\$1(::\w+)?\s*\)[\s;]*$)") &&
           std::ranges::none_of(cluster.databases, has_own_users);
}

pgbouncer_logins convert_logins(pgbouncer_conversion& conversion, const std::string& main_file,
                                const pgbouncer_cluster& cluster, const std::string& pool_passwd,
                                const file_source& source)
{
    return login_converter{conversion, main_file, cluster, source}.run(pool_passwd);
}

}  // namespace pgtorii::config
