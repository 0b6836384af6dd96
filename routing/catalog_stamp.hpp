#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::routing {

// How a server is asked whether its catalog has changed. PostgreSQL keeps no version of it. Each
// question returns one row with one text, whatever the session's search_path and settings.

/// The stamp differs after every committed change of a permanent object or a role. The question
/// reads whole catalogs. `with_columns`: pg_attribute too, which is the largest by far, and matters
/// only to cached results.
const std::string& stamp_sql(bool with_columns);

/// What a session's connection is asked after a transaction whose verdict was unknown. Its cost
/// does not depend on the size of the catalog.
struct aftermath {
    /// The statistics of the catalogs. While they stay the same, this connection has changed
    /// nothing, and no stamp is needed. Empty: they prove nothing. That is so before PostgreSQL 15,
    /// which collects them with a delay and may lose some.
    std::string counters;
    /// What makes names resolve on another connection as they do on this one.
    std::vector<std::string> namespace_statements;

    static const std::string& sql();
    /// Nullopt: this is no answer to sql().
    static std::optional<aftermath> read(std::string_view answer);
};

}  // namespace pgtorii::routing
