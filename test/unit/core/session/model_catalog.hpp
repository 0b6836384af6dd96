#pragma once

#include "routing/catalog/queries.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <optional>
#include <ranges>
#include <string>
#include <string_view>
#include <vector>

// Answers pgtorii's catalog queries for the objects of model_engine.hpp.

namespace pgtorii::core::model {

using row_list = std::vector<std::vector<std::string>>;

struct catalog_object {
    std::string name;
    std::string oid;
    std::string volatility{};  ///< Empty for a relation.
    std::string body{};        ///< Of a function or a view.
};

/// The last two functions have been replaced since pgtorii read them, by ones that do more.
inline const std::array<catalog_object, 6> catalog_objects{{
    {"t", "20001"},
    {"u", "20002"},
    {"writing_view", "20006", "",
     "({FUNCEXPR :funcid 20003 :funcresulttype 25 :funcformat 0 :args <>})"},
    {"writes", "20003", "v", "INSERT INTO t VALUES ($1)"},
    {"secretly_writes", "20004", "s", "SELECT $1 FROM t"},
    {"secretly_sets", "20005", "s", "SELECT $1 FROM t"},
}};

/// Returns the rows that one of the queries with a list of keys has for `key`.
inline row_list rows_for_key(std::string_view sql, const std::string& key)
{
    namespace queries = routing::queries;
    const auto* const object = std::ranges::find_if(
        catalog_objects, [&key](const auto& each) { return each.name == key || each.oid == key; });
    if (object == catalog_objects.end()) {
        if (sql == queries::operator_names) return {{key, "built-in", "0", "", "i", ""}};
        if (sql == queries::function_names) return {{key, "built-in", "1", "", "v", ""}};
        return {};
    }
    const bool is_relation = object->volatility.empty();
    if (sql == (is_relation ? queries::relation_names : queries::function_names))
        return {{key, "match", object->oid, "public", "true", ""}};
    if (sql == queries::relations)
        return {{key, "relation", "0", "public." + object->name,
                 object->body.empty() ? "rpf0 u" : "vpf0 u", "1"},
                {key, "expression", "0", "", object->body, ""}};
    if (sql != queries::functions) return {};
    return {{key, "function", "0", object->name, object->volatility, ""},
            {key, "source", "0", "sql", object->body, ""},
            {key, "signature", "0", "", "25 23", ""}};
}

/// Returns nullopt unless `sql` is a catalog query. `keys` is its first parameter, an array.
inline std::optional<row_list> catalog_rows(std::string_view sql, std::string_view keys,
                                            bool has_temporary_table)
{
    namespace queries = routing::queries;
    if (!sql.contains("/* pgtorii: ")) return std::nullopt;
    constexpr std::string_view signature = "UTF8\1u\1none\1public";
    const auto hex = [](std::string_view name) {
        return fmt::format("{:02x}", fmt::join(name, ""));
    };
    if (sql == queries::snapshot || sql == queries::load_time) return row_list{{"1"}};
    if (sql == queries::environment) return row_list{{"", "encoding", "0", "UTF8", "", ""}};
    if (sql == queries::effect_check) {
        const std::vector<std::string_view> counters(19, "0 0 0 0 0 0");
        return row_list{
            {fmt::format("on\1{0}\1{0}\1{0}\1{1}\1{{{2}}}\1{3}", 1, fmt::join(counters, ","),
                         has_temporary_table ? hex("scratch") : "", signature)}};
    }
    if (sql == queries::search_path)
        return row_list{{"", "schema", "1", hex("pg_catalog"), "", ""},
                        {"", "schema", "2", hex("public"), "", ""},
                        {"", "user", "0", hex("u"), "", ""},
                        {"", "path", "0", hex("public"), "", ""},
                        {"", "signature", "0", "", std::string{signature}, ""}};
    row_list rows;
    for (const auto key :
         keys | std::views::split('"') | std::views::drop(1) | std::views::stride(2))
        rows.append_range(rows_for_key(sql, std::ranges::to<std::string>(key)));
    return rows;
}

}  // namespace pgtorii::core::model
