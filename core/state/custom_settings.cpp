#include "core/state/custom_settings.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <vector>

namespace pgtorii::core {

namespace {

/// Functions that others have changed are seen after this time.
constexpr std::chrono::minutes life_time{1};
/// An answer of this length is not all of it.
constexpr std::size_t names_bytes_max = 4000;
/// An answer that came whole begins with it.
constexpr std::string_view mark = "names:";

bool is_plain_ascii(std::string_view name)
{
    return std::ranges::all_of(name, [](char c) {
        return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '_' || c == '.' || c == '$';
    });
}

std::string rows_of(std::span<const std::string_view> names)
{
    std::string rows;
    for (const auto name : names) {
        if (!is_plain_ascii(name)) continue;
        rows += fmt::format("{0}('{1}', pg_catalog.current_setting('{1}', true))",
                            rows.empty() ? "" : ", ", name);
    }
    return rows;
}

}  // namespace

std::string custom_settings::values_sql(std::span<const std::string_view> names)
{
    const auto rows = rows_of(names);
    if (rows.empty()) return {};
    return fmt::format(", (SELECT pg_catalog.string_agg(v.name OPERATOR(pg_catalog.||) '='"
                       " OPERATOR(pg_catalog.||) v.value, E'\\x02') FROM (VALUES {}) AS"
                       " v(name, value) WHERE v.value OPERATOR(pg_catalog.<>) '')",
                       rows);
}

/// Names stand in the sources of functions behind SET, set_config and current_setting: what nobody
/// reads by its name is of no matter. Views, policies, defaults and conditions are parse trees, in
/// which these functions have the oids 2078, 2077 and 3294, and a constant is a list of bytes
/// behind four of its length. (To deparse a tree would lock its table.) A line "*": set_config()
/// gets a name that isn't written there, or not whole, and not for the transaction only.
std::string_view custom_settings::question()
{
    return "WITH trees(tree) AS MATERIALIZED (SELECT t.tree FROM ("
           "SELECT r.ev_action::pg_catalog.text FROM pg_catalog.pg_rewrite r"
           " WHERE r.oid OPERATOR(pg_catalog.>=) 16384::pg_catalog.oid"
           " UNION ALL SELECT pg_catalog.concat(y.polqual, y.polwithcheck) FROM "
           "pg_catalog.pg_policy y"
           " UNION ALL SELECT d.adbin::pg_catalog.text FROM pg_catalog.pg_attrdef d"
           " UNION ALL SELECT k.conbin::pg_catalog.text FROM pg_catalog.pg_constraint k"
           " UNION ALL SELECT g.tgqual::pg_catalog.text FROM pg_catalog.pg_trigger g) AS t(tree)"
           " WHERE t.tree OPERATOR(pg_catalog.~) ':funcid (2077|2078|3294) ')"
           " SELECT 'names:' OPERATOR(pg_catalog.||) pg_catalog.left(pg_catalog.concat_ws(E'\\n',"
           " (SELECT '*' WHERE EXISTS (SELECT FROM pg_catalog.pg_proc p CROSS JOIN LATERAL"
           " pg_catalog.regexp_matches(p.prosrc,"
           " 'set_config[[:space:]]*[(][[:space:]]*([^''[:space:]][^;]*)', 'gi') AS f(part)"
           " WHERE p.oid OPERATOR(pg_catalog.>=) 16384::pg_catalog.oid"
           " AND f.part[1] OPERATOR(pg_catalog.!~*) ',[[:space:]]*true[[:space:]]*[)]')"
           " OR EXISTS (SELECT FROM pg_catalog.pg_proc p"
           " WHERE p.oid OPERATOR(pg_catalog.>=) 16384::pg_catalog.oid"
           " AND (p.prosrc OPERATOR(pg_catalog.~*)"
           " 'set_config[[:space:]]*[(][[:space:]]*''[^'']*''[[:space:]]*[|]'"
           " OR p.prosrc OPERATOR(pg_catalog.~*)"
           " '[[:<:]]set[[:space:]]+(session[[:space:]]+)?[a-z0-9_$.]*([.][[:space:]]*''|%)'"
           " OR p.prosrc OPERATOR(pg_catalog.~*)"
           " '''[[:space:]]*set[[:space:]]+(session[[:space:]]+)?[a-z0-9_$.\"]*''[[:space:]]*[|]'"
           " OR (pg_catalog.to_jsonb(p) OPERATOR(pg_catalog.->>) 'prosqlbody')"
           " OPERATOR(pg_catalog.~) ':funcid 2078 '))"
           " OR EXISTS (SELECT FROM trees t"
           " WHERE t.tree OPERATOR(pg_catalog.~) ':funcid 2078 [^{]*[{](?!CONST)')),"
           " (SELECT pg_catalog.string_agg(DISTINCT pg_catalog.lower(n.name), E'\\n') FROM ("
           "SELECT pg_catalog.replace(f.part[1], '\"', '') FROM pg_catalog.pg_proc p CROSS JOIN "
           "LATERAL"
           " pg_catalog.regexp_matches(p.prosrc,"
           " '(?:(?:set_config|current_setting)[[:space:]]*[(][[:space:]]*''+"
           "|(?:^|[^[:alnum:]_])set[[:space:]]+(?:session[[:space:]]+)?)"
           "((?:[a-z0-9_$\"]|[^[:ascii:]])+[.](?:[a-z0-9_$.\"]|[^[:ascii:]])+)', 'gi') AS f(part)"
           " WHERE p.oid OPERATOR(pg_catalog.>=) 16384::pg_catalog.oid"
           " UNION ALL SELECT pg_catalog.array_to_string(ARRAY(SELECT pg_catalog.chr(b) FROM"
           " pg_catalog.unnest(pg_catalog.string_to_array(f.part[1], ' ')::pg_catalog.int4[]) AS "
           "b), '')"
           " FROM trees t CROSS JOIN LATERAL pg_catalog.regexp_matches(t.tree,"
           " ':funcid (?:2077|2078|3294) [^{]*[{]CONST [^[}]*[[](?: -?[0-9]+){4}"
           " ((?:(?:[3-9]|1[01])[0-9] |12[0-2] )*(?:(?:[3-9]|1[01])[0-9]|12[0-2])) []]', 'g') AS "
           "f(part)"
           ") AS n(name) WHERE n.name OPERATOR(pg_catalog.~*) "
           "'^([a-z_][a-z0-9_$]*[.][a-z0-9_$.]+$|.*[^[:ascii:]])')), 4000)";
}

const custom_settings::known* custom_settings::find(const std::string& database,
                                                    std::uint64_t generation,
                                                    clock::time_point now) const
{
    const auto found = by_database_.find(database);
    const bool holds = found != by_database_.end() && found->second.generation == generation &&
                       now < found->second.ends_at;
    return holds ? &found->second.names : nullptr;
}

const custom_settings::known& custom_settings::learn(const std::string& database,
                                                     std::uint64_t generation,
                                                     clock::time_point now, std::string_view answer)
{
    auto& place = by_database_[database];
    place.generation = generation;
    place.ends_at = now + life_time;
    if (place.names.id != 0 && place.answer == answer) return place.names;
    place.answer = answer;
    auto& made = place.names = {};
    made.id = ++last_id_;
    made.may_be_any = !answer.starts_with(mark) || answer.size() >= names_bytes_max;
    answer.remove_prefix(std::min(mark.size(), answer.size()));
    const bool is_whole = !made.may_be_any;
    std::vector<std::string_view> names;
    while (!answer.empty() && is_whole) {
        const auto name = answer.substr(0, answer.find('\n'));
        answer.remove_prefix(std::min(name.size() + 1, answer.size()));
        made.may_be_any |= !is_plain_ascii(name);  // also "*"
        names.push_back(name);
    }
    const auto rows = rows_of(names);
    if (rows.empty()) return made;
    made.sql = values_sql(names);
    made.names_sql =
        fmt::format("SELECT pg_catalog.string_agg(v.name, E'\\x01') FROM (VALUES {}) AS"
                    " v(name, value) WHERE v.value IS NOT NULL",
                    rows);
    return made;
}

}  // namespace pgtorii::core
