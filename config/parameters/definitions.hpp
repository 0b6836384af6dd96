#pragma once

#include "config/parameters/settings.hpp"
#include "config/text/problem.hpp"

#include <boost/system/result.hpp>

#include <chrono>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

/// The values of database_definitionN and user_definitionN, which correspond to the lines of
/// PgBouncer's sections [databases] and [users].
namespace pgtorii::config {

struct server_host {
    std::string name;  ///< A leading slash denotes a socket directory.
    int port = 0;
    bool operator==(const server_host&) const = default;

    /// Identifies the server. Loopback addresses and socket directories with one port are equal.
    std::string key() const;
};

/// A database name that has its own servers. An unset member takes the value of a parameter.
struct database_definition {
    /// Stands for all names that have no definition of their own.
    static constexpr std::string_view fallback_name = "*";

    std::string text;  ///< As configured.
    std::string name;
    std::vector<server_host> hosts;  ///< Not empty.
    /// If false, connections go to the next host only after a failure.
    bool is_round_robin = true;
    std::string dbname;  ///< If empty, the name that the client has given.
    std::string user;    ///< If empty, the client's.
    std::optional<config::pool_mode> pool_mode;
    std::optional<int> pool_size;
    std::optional<int> min_pool_size;
    std::optional<int> reserve_pool_size;
    std::optional<int> max_db_connections;
    std::optional<std::chrono::seconds> server_lifetime;
    /// These three are not inherited from the parameters, which belong to the managed cluster.
    std::string auth_user;
    std::string auth_query;
    std::string auth_dbname;  ///< See lookup_hosts_of().
    /// The settings with which sessions start, unless their clients give other values.
    std::vector<std::pair<std::string, std::string>> settings;

    bool is_fallback() const { return name == fallback_name; }
};

/// A user's settings for the names that have their own servers.
struct user_definition {
    std::string text;  ///< As configured.
    std::string name;
    std::optional<int> pool_size;
    std::optional<int> reserve_pool_size;
    std::optional<int> max_user_connections;
    std::optional<std::chrono::seconds> query_timeout;
    std::optional<std::chrono::seconds> transaction_timeout;
    std::optional<std::chrono::seconds> idle_transaction_timeout;
    std::optional<std::chrono::seconds> client_idle_timeout;
};

/// Parse a list of key=value pairs. A value with spaces is in single or double quotes.
boost::system::result<database_definition, problem> parse_database_definition(std::string text);
boost::system::result<user_definition, problem> parse_user_definition(std::string text);

}  // namespace pgtorii::config
