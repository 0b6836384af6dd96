#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

/// The PostgreSQL parameters that have one value on all servers. Names are in lower case.
///
/// The values are recorded as settings of the bootstrap superuser. So only a superuser can change
/// them, replication carries them to every server, and pg_upgrade keeps them.
namespace pgtorii::admin::parameters {

using value_map = std::map<std::string, std::string>;
/// Changes of postgresql.auto.conf. Nullopt removes the line.
using change_map = std::map<std::string, std::optional<std::string>>;

/// Returns a name and a value for each recorded parameter that the server knows.
inline constexpr const char* recorded_query =
    "SELECT lower(s.name) AS name, substr(entry, strpos(entry, '=') + 1) AS value"
    " FROM pg_db_role_setting, unnest(setconfig) entry, pg_settings s"
    " WHERE setrole = 10 AND setdatabase = 0"
    " AND split_part(entry, '=', 1) = 'pgtorii_parameter.' || lower(s.name)";

/// The settings for which a hot standby needs at least the primary's values.
inline constexpr const char* standby_limits[] = {"max_connections", "max_locks_per_transaction",
                                                 "max_prepared_transactions", "max_wal_senders",
                                                 "max_worker_processes"};

enum class parameter_scope : std::uint8_t {
    cluster,
    host,     ///< Its value describes one server, or the files of its host.
    pgtorii,  ///< pgtorii sets it, or depends on its value.
};

parameter_scope scope_of(std::string_view name);
bool is_standby_limit(std::string_view name);
/// Returns true if the name needs no escaping, in SQL or in a file.
bool is_parameter_name(std::string_view name);
/// Returns 0 unless the value consists of digits.
std::uint64_t limit_of(const value_map& values, const std::string& name);

/// Returns the ALTER SYSTEM statement. `value` has the form of a configuration file.
std::string alter_statement(const std::string& name, const std::optional<std::string>& value);
/// Returns the statement that records or forgets the value. `role` is a quoted identifier.
std::string record_statement(std::string_view role, const std::string& name,
                             const std::optional<std::string>& value);

/// Returns the values for a standby. Its limits stay at least as high as the primary's, and as
/// those in `replayed`: the ones under which its WAL may have been written.
value_map values_for_standby(const value_map& recorded, const value_map& on_primary,
                             const value_map& replayed);
/// Returns the values for the primary. Its limits stay as they are, so that no unplanned restart
/// changes them.
value_map values_for_primary(const value_map& recorded, const value_map& running);
/// Returns the changes that turn `stored` into `wanted`. Other parameters are left alone.
change_map changes_between(const value_map& stored, const value_map& wanted);

}  // namespace pgtorii::admin::parameters
