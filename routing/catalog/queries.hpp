#pragma once

#include <string_view>

/// The texts of queries/*.sql.
namespace pgtorii::routing::queries {

// These return the columns of catalog_row.
extern const std::string_view any_relation;
extern const std::string_view converted_names;
extern const std::string_view environment;
extern const std::string_view function_names;
extern const std::string_view functions;
extern const std::string_view operator_names;
extern const std::string_view relation_names;
extern const std::string_view relations;
extern const std::string_view search_path;
extern const std::string_view type_names;
extern const std::string_view types;

// This returns an OID and a name.
extern const std::string_view nearby_tables;

// These return one column.
extern const std::string_view dblink_connections;
extern const std::string_view effect_check;
extern const std::string_view implicit_state;
extern const std::string_view setting_sources;
extern const std::string_view snapshot;
extern const std::string_view load_time;

}  // namespace pgtorii::routing::queries
