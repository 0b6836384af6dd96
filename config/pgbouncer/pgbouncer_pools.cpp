#include "config/pgbouncer/pgbouncer_conversion.hpp"
#include "config/text/text.hpp"
#include "core/base/ascii.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <set>

namespace pgtorii::config {
namespace {

/// The connections left for clients with max_connections = 100: three are reserved for superusers,
/// and pgtorii uses up to six itself.
constexpr std::int64_t default_connection_budget = 91;

/// Builds the "name:value" pairs of a *_list parameter.
class pair_list {
public:
    pair_list(pgbouncer_conversion& conversion, std::string_view parameter)
        : conversion_(conversion),
          parameter_(parameter)
    {
    }

    /// The first pair for a name wins.
    void add(const ini_entry& from, std::string_view name, std::string_view value)
    {
        if (name.empty() || name.find_first_of(",:'\\") != name.npos || trimmed(name) != name) {
            conversion_.warn(
                from, fmt::format("{} cannot contain the name {}", parameter_, in_quotes(name)));
        } else if (names_.insert(std::string{name}).second) {
            text_ += fmt::format("{}{}:{}", text_.empty() ? "" : ",", name, value);
        }
    }

    void write(const std::string& comment)
    {
        if (!text_.empty()) conversion_.add(parameter_, text_, comment);
    }

private:
    pgbouncer_conversion& conversion_;
    std::string parameter_;
    std::set<std::string> names_;
    std::string text_;
};

class pool_converter {
public:
    pool_converter(pgbouncer_conversion& conversion, const pgbouncer_cluster& cluster)
        : conversion_(conversion)
    {
        // If two entries lead to one database, the entry with the database's own name wins.
        for (const bool has_other_name : {false, true}) {
            for (const auto* const each : cluster.databases) {
                if (each->is_fallback())
                    fallback_ = each;
                else if ((each->name() != each->server_dbname()) == has_other_name)
                    databases_.push_back(each);
            }
        }
    }

    void write_modes()
    {
        const std::string default_mode{conversion_.value("pool_mode")};
        const auto fallback_mode = fallback_ ? fallback_->option("pool_mode") : std::string_view{};
        const std::string global_mode{fallback_mode.empty() ? std::string_view{default_mode}
                                                            : fallback_mode};
        if (fallback_mode.empty())
            conversion_.put("pool_mode", "pool_mode", lower_case(global_mode));
        else
            conversion_.put(*fallback_->entry, "pool_mode", lower_case(global_mode));
        pair_list modes(conversion_, "database_pool_mode_list");
        for (const auto* const each : databases_) {
            const auto database_value = each->option("pool_mode");
            const std::string mode{database_value.empty() ? std::string_view{default_mode}
                                                          : database_value};
            if (mode != global_mode) modes.add(*each->entry, each->name(), lower_case(mode));
        }
        modes.write("pool_mode of databases");
    }

    void write_sizes()
    {
        std::int64_t largest_pool = 0;
        for (const auto* const each : databases_)
            largest_pool = std::max(largest_pool, pool_size_of(*each));
        if (fallback_) largest_pool = std::max(largest_pool, pool_size_of(*fallback_));
        // In PgBouncer, 0 means unlimited.
        if (largest_pool <= 0) largest_pool = default_connection_budget;
        const auto pools = std::clamp<std::int64_t>(default_connection_budget / largest_pool, 1, 4);
        conversion_.add("num_init_children", std::to_string(largest_pool),
                        "the largest pool_size, with its reserve");
        conversion_.add(
            "max_pool", std::to_string(pools),
            fmt::format("{} * {} = {} connections to a server at most, for all users and "
                        "databases: keep this below its max_connections",
                        largest_pool, pools, largest_pool * pools));
        pair_list limits(conversion_, "database_connection_limit_list");
        for (const auto* const each : databases_) {
            const auto limit = limit_of(*each, largest_pool);
            if (limit > 0) limits.add(*each->entry, each->server_dbname(), std::to_string(limit));
        }
        limits.write("max_db_connections and pool_size of databases; all users together");
        if (fallback_ && conversion_.number("max_db_connections") > 0)
            conversion_.warn(
                *conversion_.find("max_db_connections"),
                "max_db_connections applies only to databases listed in [databases]",
                "Add other databases to database_connection_limit_list, as name:number.");
    }

private:
    static std::int64_t number_of(const pgbouncer_database& database, std::string_view name)
    {
        return parse_ini_integer(database.option(name)).value_or(0);
    }

    /// Returns the database's pool_size plus its reserve pool, because pgtorii opens connections
    /// only when clients wait.
    std::int64_t pool_size_of(const pgbouncer_database& database) const
    {
        const auto database_value = number_of(database, "pool_size");
        const auto reserve =
            std::max(number_of(database, "reserve_pool"), number_of(database, "reserve_pool_size"));
        return (database_value > 0 ? database_value : conversion_.number("default_pool_size")) +
               (reserve > 0 ? reserve : conversion_.number("reserve_pool_size"));
    }

    /// Returns the connection limit of the database, or 0 for none.
    std::int64_t limit_of(const pgbouncer_database& database, std::int64_t largest_pool) const
    {
        const auto database_value = number_of(database, "max_db_connections");
        const auto limit =
            database_value > 0 ? database_value : conversion_.number("max_db_connections");
        if (limit > 0) return limit;
        const auto size = pool_size_of(database);
        return number_of(database, "pool_size") > 0 && size < largest_pool ? size : 0;
    }

    pgbouncer_conversion& conversion_;
    std::vector<const pgbouncer_database*> databases_;
    const pgbouncer_database* fallback_ = nullptr;
};

void convert_users(pgbouncer_conversion& conversion, const ini_file& file,
                   const std::vector<password_change>& users)
{
    pair_list modes(conversion, "user_pool_mode_list");
    pair_list limits(conversion, "user_connection_limit_list");
    for (const auto& entry : file.entries) {
        if (entry.section != "users") continue;
        const auto options = parse_connection_string(entry.value);
        if (!options) continue;
        for (const auto& [name, value] : *options) {
            if (name == "pool_mode") modes.add(entry, entry.name, lower_case(value));
            const auto limit = parse_ini_integer(value).value_or(0);
            if (name == "max_user_connections" && limit > 0)
                limits.add(entry, entry.name, std::to_string(limit));
        }
    }
    const auto* const global_entry = conversion.find("max_user_connections");
    const auto limit = conversion.number("max_user_connections");
    if (global_entry != nullptr && limit > 0) {
        for (const auto& each : users) {
            std::string_view name = each.user;
            if (name.starts_with(server_user_prefix)) name.remove_prefix(server_user_prefix.size());
            limits.add(*global_entry, name, std::to_string(limit));
        }
        conversion.warn(*global_entry,
                        "max_user_connections applies only to users listed in auth_file or [users]",
                        "Add other users to user_connection_limit_list, as name:number.");
    }
    modes.write("pool_mode of users");
    limits.write("max_user_connections");
}

/// Converts a client limit that has a default in [pgbouncer] and overrides in `section`.
void convert_client_limits(pgbouncer_conversion& conversion, const ini_file& file,
                           std::string_view section, const std::string& setting,
                           std::string_view parameter)
{
    pair_list limits(conversion, parameter);
    for (const auto& entry : file.entries) {
        if (entry.section != section) continue;
        const auto options = parse_connection_string(entry.value);
        if (!options) continue;
        for (const auto& [name, value] : *options) {
            const auto limit = parse_ini_integer(value).value_or(0);
            if (name == setting && limit > 0) limits.add(entry, entry.name, std::to_string(limit));
        }
    }
    if (const auto limit = conversion.number(setting); limit > 0)
        limits.add(*conversion.find(setting), "*", std::to_string(limit));
    limits.write(setting);
}

}  // namespace

void convert_pools(pgbouncer_conversion& conversion, const pgbouncer_cluster& cluster,
                   const ini_file& file, const std::vector<password_change>& users)
{
    pool_converter pools(conversion, cluster);
    pools.write_modes();
    pools.write_sizes();
    convert_users(conversion, file, users);
    convert_client_limits(conversion, file, "users", "max_user_client_connections",
                          "user_client_limit_list");
    convert_client_limits(conversion, file, "databases", "max_db_client_connections",
                          "database_client_limit_list");
    const std::string reset{conversion.value("server_reset_query")};
    conversion.put("server_reset_query", "reset_query_list",
                   reset.empty() ? "ABORT" : "ABORT;" + reset);
    conversion.add("child_life_time", "0", "only connection_life_time closes idle connections");
    if (parse_ini_integer(conversion.value("server_lifetime")) == 0)
        conversion.put("server_lifetime", "connection_cache", "off");
}

}  // namespace pgtorii::config
