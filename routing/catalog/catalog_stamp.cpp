#include "routing/catalog/catalog_stamp.hpp"

#include <fmt/format.h>

#include <array>
#include <utility>

namespace pgtorii::routing {

namespace {

/// A catalog that facts or results depend on.
struct watched {
    std::string_view catalog;
    /// The column with the oid of the object that a row belongs to; empty: all rows count.
    std::string_view object;
    bool is_of_relation = false;  ///< Then it may be a temporary one, which does not count.
    std::string_view condition = "true";
};

constexpr auto watched_catalogs = std::to_array<watched>({
    {"pg_class", "oid", true},
    {"pg_attribute", "attrelid", true},
    {"pg_attrdef", "adrelid", true},
    {"pg_inherits", "inhrelid", true},
    {"pg_index", "indrelid", true},
    {"pg_policy", "polrelid", true},
    {"pg_rewrite", "ev_class", true},
    {"pg_trigger", "tgrelid", true},
    {"pg_constraint", "", false, "NOT x.conrelid OPERATOR(pg_catalog.=) ANY (TABLE temporary)"},
    {"pg_type", "oid", false,
     "x.typrelid OPERATOR(pg_catalog.=) 0::pg_catalog.oid"
     " AND x.typelem OPERATOR(pg_catalog.=) 0::pg_catalog.oid"},
    {"pg_namespace", "", false, "x.nspname OPERATOR(pg_catalog.!~) '^pg_(toast_)?temp_'"},
    {"pg_proc", "oid"},
    {"pg_operator", "oid"},
    {"pg_cast", "oid"},
    {"pg_enum", ""},
    {"pg_auth_members", ""},
    {"pg_db_role_setting", ""},
});

/// Every new version of a row has a later xmin, so the count or the sum changes.
std::string part_of(const watched& each)
{
    std::string condition{each.condition};
    if (!each.object.empty())
        condition +=
            fmt::format(" AND x.{} OPERATOR(pg_catalog.>=) 16384::pg_catalog.oid", each.object);
    if (each.is_of_relation) {
        condition +=
            fmt::format(" AND NOT x.{} OPERATOR(pg_catalog.=) ANY (TABLE temporary)", each.object);
    }
    return fmt::format("(SELECT pg_catalog.concat(pg_catalog.count(*), ':',"
                       " pg_catalog.sum(x.xmin::pg_catalog.text::pg_catalog.int8))"
                       " FROM pg_catalog.{} x WHERE {})",
                       each.catalog, condition);
}

constexpr std::string_view folding_mark = "stamp folds ";

/// The word "folds" if an IMMUTABLE function reads a setting or the role, itself or by a function
/// that it calls. A body that is kept as a tree has numbers for names.
constexpr std::string_view folding_sql =
    "(WITH code AS MATERIALIZED (SELECT p.oid, p.proname,"
    " p.provolatile OPERATOR(pg_catalog.=) 'i' AS is_immutable, pg_catalog.lower("
    "CASE WHEN p.prosrc OPERATOR(pg_catalog.=) ''"
    " THEN pg_catalog.to_jsonb(p) OPERATOR(pg_catalog.->>) 'prosqlbody' ELSE p.prosrc END) AS body"
    " FROM pg_catalog.pg_proc p WHERE p.oid OPERATOR(pg_catalog.>=) 16384::pg_catalog.oid"
    " AND p.probin IS NULL),"
    " readers AS MATERIALIZED (SELECT * FROM code WHERE body OPERATOR(pg_catalog.~)"
    " '(current_(setting|user|role|schema)|session_user|sqlvaluefunction|:funcid (2077|3294) )')"
    " SELECT 'folds' FROM readers r WHERE r.is_immutable OR EXISTS (SELECT FROM code c"
    " WHERE c.is_immutable AND (pg_catalog.strpos(pg_catalog.translate(c.body, '\" ', ''),"
    " pg_catalog.lower(pg_catalog.concat(r.proname, '('))) OPERATOR(pg_catalog.>) 0"
    " OR pg_catalog.strpos(c.body, pg_catalog.concat(':funcid ', r.oid, ' '))"
    " OPERATOR(pg_catalog.>) 0)) LIMIT 1)";

std::string make_stamp_sql(bool with_columns)
{
    // Only superusers may read pg_authid, and its view has no xmin.
    auto sql = fmt::format(
        "WITH temporary AS (SELECT c.oid FROM pg_catalog.pg_class c"
        " WHERE c.relpersistence OPERATOR(pg_catalog.=) 't')"
        " SELECT pg_catalog.concat_ws(' ', 'stamp', {}, (SELECT pg_catalog.sum(pg_catalog.hashtext("
        "pg_catalog.concat(r.oid, r.rolsuper, r.rolinherit, r.rolbypassrls, pg_catalog.encode("
        "pg_catalog.convert_to(r.rolname::pg_catalog.text, 'SQL_ASCII'), 'hex'))))"
        " FROM pg_catalog.pg_roles r)",
        folding_sql);
    for (const auto& each : watched_catalogs) {
        if (with_columns || each.catalog != "pg_attribute") sql += ", " + part_of(each);
    }
    return sql + ')';
}

/// Rows written to the catalog `c`: "xact_" for those that this connection has not reported yet.
std::string rows_written(std::string_view scope)
{
    return fmt::format("pg_catalog.sum(pg_catalog.pg_stat_get_{0}tuples_inserted(c)"
                       " OPERATOR(pg_catalog.+) pg_catalog.pg_stat_get_{0}tuples_updated(c)"
                       " OPERATOR(pg_catalog.+) pg_catalog.pg_stat_get_{0}tuples_deleted(c))",
                       scope);
}

/// A connection's own changes are either still pending there, or part of the shared counters.
std::string make_aftermath_sql()
{
    std::string catalogs = "pg_catalog.pg_authid";
    for (const auto& each : watched_catalogs)
        catalogs += fmt::format(",pg_catalog.{}", each.catalog);
    return fmt::format(
        "SELECT pg_catalog.concat(CASE WHEN "
        "pg_catalog.current_setting('track_counts')::pg_catalog.bool"
        " AND pg_catalog.current_setting('server_version_num')::pg_catalog.int4"
        " OPERATOR(pg_catalog.>=) 150000 THEN (SELECT pg_catalog.concat({}, ' ',"
        " pg_catalog.date_part('epoch', pg_catalog.pg_postmaster_start_time())::pg_catalog.int8)"
        " FROM pg_catalog.unnest('{{{}}}'::pg_catalog.regclass[]) AS c"
        " HAVING {} OPERATOR(pg_catalog.=) 0::pg_catalog.numeric) END,"
        " E'\\x01', EXISTS (SELECT FROM pg_catalog.pg_depend WHERE"
        " refclassid OPERATOR(pg_catalog.=) 'pg_catalog.pg_namespace'::pg_catalog.regclass AND"
        " refobjid OPERATOR(pg_catalog.=) pg_catalog.pg_my_temp_schema()),"
        " E'\\x01', {})",
        rows_written(""), catalogs, rows_written("xact_"), namespace_signature_sql);
}

}  // namespace

const std::string& stamp_sql(bool with_columns)
{
    static const auto whole = make_stamp_sql(true);
    static const auto without_columns = make_stamp_sql(false);
    return with_columns ? whole : without_columns;
}

bool tells_of_folded_settings(std::string_view stamp)
{
    return stamp.starts_with(folding_mark);
}

bool has_same_objects(std::string_view stamp, std::string_view other)
{
    // The hash of the roles precedes the first part of a catalog, which has a colon.
    static_assert(watched_catalogs[watched_catalogs.size() - 2].catalog == "pg_auth_members");
    const auto without_roles = [](std::string_view text) {
        const auto first = text.rfind(' ', text.find(':'));
        if (first == std::string_view::npos) return std::pair{text, std::string_view{}};
        const auto last = text.rfind(' ');
        const auto parts = text.substr(first, last - first);
        return std::pair{parts.substr(0, parts.rfind(' ')), text.substr(last)};
    };
    return !stamp.empty() && without_roles(stamp) == without_roles(other);
}

const std::string& aftermath::sql()
{
    static const auto text = make_aftermath_sql();
    return text;
}

std::optional<aftermath> aftermath::read(std::string_view answer)
{
    const auto whole = answer;
    std::array<std::string_view, 5> parts;
    for (auto& part : parts) {
        const auto end = answer.find('\x01');
        if (end == std::string_view::npos) return std::nullopt;
        part = answer.substr(0, end);
        answer.remove_prefix(end + 1);
    }
    return aftermath{.counters = std::string{parts[0]},
                     .has_temporary = parts[1] != "f",
                     .signature = std::string{whole.substr(parts[0].size() + parts[1].size() + 2)},
                     .names_settings = {{"client_encoding", std::string{parts[2]}},
                                        {"session_authorization", std::string{parts[3]}},
                                        {"role", std::string{parts[4]}},
                                        {"search_path", std::string{answer}}}};
}

}  // namespace pgtorii::routing
