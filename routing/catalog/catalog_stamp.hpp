#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace pgtorii::routing {

// How a server is asked whether its catalog has changed. PostgreSQL keeps no version of it. Each
// question returns one row with one text, whatever the session's search_path and settings.

/// The stamp differs after every committed change of a permanent object or a role. The question
/// reads whole catalogs. `with_columns`: pg_attribute too, which is the largest by far, and matters
/// only to cached results.
const std::string& stamp_sql(bool with_columns);
/// Whether a stamp tells of an IMMUTABLE function that reads a setting or the role.
bool tells_of_folded_settings(std::string_view stamp);
/// Returns true if two stamps are equal, or differ only in roles and their memberships.
bool has_same_objects(std::string_view stamp, std::string_view other);

/// An expression for the values of the settings by which names resolve.
inline constexpr std::string_view namespace_signature_sql =
    "pg_catalog.concat_ws(E'\\x01', pg_catalog.current_setting('client_encoding'), session_user,"
    " pg_catalog.current_setting('role'), pg_catalog.current_setting('search_path'))";

/// What a session's connection is asked after a transaction whose verdict was unknown. Its cost
/// does not depend on the size of the catalog.
struct aftermath {
    /// The statistics of the catalogs. While they stay the same, this connection has changed
    /// nothing, and no stamp is needed. Empty: they prove nothing. That is so before PostgreSQL 15,
    /// which collects them with a delay and may lose some.
    std::string counters;
    bool has_temporary = false;  ///< Objects.
    std::string signature;       ///< See namespace_signature_sql.
    /// The settings by which names resolve, with their values, in an order in which they can be
    /// set.
    std::vector<std::pair<std::string_view, std::string>> names_settings;

    static const std::string& sql();
    /// Nullopt: this is no answer to sql().
    static std::optional<aftermath> read(std::string_view answer);
};

}  // namespace pgtorii::routing
