#pragma once

#include "routing/catalog/code_summary.hpp"

#include <compare>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <variant>
#include <vector>

namespace pgtorii::routing {

/// Each kind has a query in queries/. relations.sql also reads relation_writes.
enum class entry_kind : std::uint8_t {
    relation_name,
    type_name,
    function_name,
    operator_name,
    converted_name,  ///< A name in a client's encoding, and its conversion.
    relation,
    relation_writes,  ///< The code that a write to the relation runs.
    type,
    function,
    environment,  ///< Roles, schemas, casts and event triggers.
    search_path,
    any_relation,  ///< The code of all relations together.
};

/// Identifies an entry of a database's catalog cache, by either an OID or a name.
struct entry_key {
    entry_kind kind = entry_kind::environment;
    oid object = 0;
    std::string name{};
    friend auto operator<=>(const entry_key&, const entry_key&) = default;
};

/// The objects of one name, in all schemas.
struct name_entry {
    struct match {
        std::string schema;
        oid object = 0;          ///< For an operator, its function.
        bool is_simple = false;  ///< A function with one argument, or a relation without children.
    };
    std::vector<match> matches;   ///< Sorted by schema.
    char builtin_volatility = 0;  ///< The highest one; zero if nothing built in has the name.
    bool has_domain = false;      ///< A domain has the same name as these functions.
    std::string converted;  ///< For entry_kind::converted_name, the name in the cache's encoding.
};

/// The tables and code that a read of a relation involves.
struct relation_entry {
    static constexpr std::size_t table_count_max = 1000;
    /// "schema.name" of the relation and its descendants. If there are more than table_count_max,
    /// the list ends after one more.
    std::vector<std::string> tables;
    std::size_t table_count = 0;
    std::string tree;  ///< Names the partition or inheritance tree. Empty for a plain table.
    std::string owner;
    char kind = 0;  ///< pg_class.relkind
    bool is_system = false;
    bool has_row_security = false;
    bool has_unlogged = false;  ///< This flag and the next also cover descendants.
    bool has_foreign = false;
    oid row_type = 0;
    std::vector<oid> column_types;  ///< Only user-defined types.
    code_summary code;              ///< The query of a view, and policies.
};

/// The code that a write to a relation or its descendants runs. Events are bits of table_event.
struct writes_entry {
    struct action {
        unsigned events = 0;
        code_summary code;
        bool is_deferrable = false;
        std::string user{};  ///< The role that runs the action, unless it is the writing role.
    };
    /// The action of a foreign key: `events` on this relation cause `table_events` on `table`.
    struct cascade {
        unsigned events = 0;
        oid table = 0;
        unsigned table_events = 0;
    };
    code_summary expressions;     ///< Constraints, keys, policies, and the types of columns.
    code_summary defaults;        ///< Also generated columns.
    std::vector<action> actions;  ///< Triggers, rules, and the query of a materialized view.
    std::vector<cascade> cascades;
};

/// The code that a statement may run if its relation is only known at run time.
struct any_relation_entry {
    code_summary reads;   ///< Views, policies, domains and the input functions of types.
    code_summary writes;  ///< The other stored expressions.
    std::vector<writes_entry::action> triggers;
    std::vector<std::string> owners;  ///< The roles that run the actions of foreign keys.
    std::size_t code_count = 0;       ///< About how many expressions and triggers were examined.
};

struct function_entry {
    unsigned declared_effects = 0;  ///< The effects implied by its volatility.
    bool is_immutable = false;
    bool is_compiled = false;  ///< It is written in C.
    std::string user;          ///< The owner, if it is SECURITY DEFINER.
    std::optional<std::string> search_path;
    std::vector<oid> arguments;          ///< The argument types, including OUT arguments.
    std::vector<oid> support_functions;  ///< The support functions of an aggregate.
    code_summary code;
};

struct type_entry {
    std::string name;  ///< Empty for an array.
    bool is_domain = false;
    bool is_enum = false;
    bool is_inherited = false;  ///< The row type of a partition, a child or a typed table.
    oid input_function = 0;
    std::vector<oid> parts;  ///< User-defined types of elements and fields; the base type.
    code_summary checks;
    code_summary default_value;
};

/// The objects of a database that can affect any statement.
struct environment_entry {
    struct cast {
        oid source = 0;
        oid target = 0;
        oid function = 0;  ///< Zero if the cast has no function.
        bool is_implicit = false;
    };
    std::vector<cast> casts;
    std::vector<oid> event_triggers;
    bool is_utf8 = true;  ///< The encoding of the database.
};

/// How names resolve for one role and search_path.
struct path_entry {
    std::vector<std::string> schemas;  ///< In the server's search order.
    std::string setting;
    std::string user;
    std::string encoding;            ///< The client encoding, if names must be converted.
    std::string signature;           ///< The encoding, user, role and search_path as one string.
    bool is_catalog_hidden = false;  ///< The role may not read the system catalogs.
    bool is_catalog_public = true;   ///< Every role may.
};

/// Immutable. Texts are in UTF-8, or unconverted if the database's encoding has no conversion.
struct catalog_entry {
    /// Holds monostate if the object does not exist, or could not be read.
    std::variant<std::monostate, std::unique_ptr<name_entry>, std::unique_ptr<relation_entry>,
                 std::unique_ptr<writes_entry>, std::unique_ptr<function_entry>,
                 std::unique_ptr<type_entry>, std::unique_ptr<environment_entry>,
                 std::unique_ptr<path_entry>, std::unique_ptr<any_relation_entry>>
        content;
    std::uint64_t definition = 0;  ///< A hash of its rows, the same in every pgtorii.
    /// A hash that also covers changes that affect only results: TRUNCATE, roles.
    std::uint64_t version = 0;
    name_mask names = 0;  ///< Only DDL on these names can change the entry.
    std::size_t bytes = 0;

    /// Returns null if the entry has another type.
    template <class Content>
    const Content* as() const
    {
        const auto* const held = std::get_if<std::unique_ptr<Content>>(&content);
        return held ? held->get() : nullptr;
    }
    bool exists() const { return content.index() != 0; }
};
using entry_ptr = std::shared_ptr<const catalog_entry>;

}  // namespace pgtorii::routing
