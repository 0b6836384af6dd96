#pragma once

#include "routing/sql/statement_facts.hpp"

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::routing {

using oid = std::uint32_t;
/// FirstNormalObjectId: initdb has created all objects below it.
inline constexpr oid first_user_oid = 16384;

/// The direct effects of a piece of code, as bits.
namespace effect {
inline constexpr unsigned unknown = 1U << 0U;       ///< Anything, including DDL.
inline constexpr unsigned leaves_state = 1U << 1U;  ///< Needs a session state check.
/// Visibly changes a setting or takes a session-level lock.
inline constexpr unsigned sets_state = 1U << 2U;
inline constexpr unsigned computes_setting_name = 1U << 3U;
inline constexpr unsigned advances_sequence = 1U << 4U;
inline constexpr unsigned reads_sequence = 1U << 5U;  ///< currval(), lastval()
inline constexpr unsigned needs_primary = 1U << 6U;   ///< A standby refuses it: pg_notify().
inline constexpr unsigned writes_unknown = 1U << 7U;
inline constexpr unsigned takes_transaction_lock = 1U << 8U;  ///< An advisory lock.
inline constexpr unsigned locks_rows = 1U << 9U;
inline constexpr unsigned uses_cursor = 1U << 10U;
inline constexpr unsigned reads_server_state = 1U << 11U;
inline constexpr unsigned varies = 1U << 12U;         ///< Its result can change without a write.
inline constexpr unsigned reads_setting = 1U << 13U;  ///< Reads a setting or the current role.
inline constexpr unsigned is_volatile = 1U << 14U;
inline constexpr unsigned runs_ddl = 1U << 15U;  ///< Fires event triggers.
inline constexpr unsigned reads_unknown = 1U << 16U;
inline constexpr unsigned reads_transaction_time = 1U << 17U;
/// Computes the name of a local custom setting.
inline constexpr unsigned computes_local_name = 1U << 18U;
/// May catch the error that a write raises on a standby.
inline constexpr unsigned catches_read_only_error = 1U << 19U;
/// Reads what a write can change without naming it: a catalog, a foreign table, a large object.
inline constexpr unsigned reads_beyond_tables = 1U << 20U;
/// Runs dynamic SQL whose statements are known.
inline constexpr unsigned runs_dynamic_sql = 1U << 21U;
}  // namespace effect

/// What a statement does to a relation besides reading it, as bits. The first four are those of
/// pg_trigger.tgtype.
namespace table_event {
inline constexpr unsigned insert = 1U << 2U;
inline constexpr unsigned delete_ = 1U << 3U;
inline constexpr unsigned update = 1U << 4U;
inline constexpr unsigned truncate = 1U << 5U;
inline constexpr unsigned refresh = 1U << 6U;
inline constexpr unsigned defaults = 1U << 7U;
inline constexpr unsigned maintain = 1U << 8U;  ///< Evaluates its expressions, and changes no row.
inline constexpr unsigned any_change = insert | delete_ | update | defaults;
}  // namespace table_event

/// A name in SQL text.
struct name_use {
    enum class kind : std::uint8_t {
        relation,
        dropped_relation,  ///< Only its existence matters.
        any_relation,      ///< Dynamic SQL computes its name.
        function,
        field,  ///< t.f, which may be the call f(t).
        operator_,
        type,
        text_builder,  ///< A built-in that makes dynamic SQL, unless a user has overloaded it.
    };
    kind what = kind::relation;
    std::string schema;  ///< Empty if the name is not qualified.
    std::string name;
    unsigned events = 0;       ///< What is done to a relation, as bits of table_event.
    bool is_optional = false;  ///< The statement can run although nothing has this name.
    friend auto operator<=>(const name_use&, const name_use&) = default;
};

/// The direct effects of statements or stored expressions, and the objects that they refer to.
struct code_summary {
    unsigned effects = 0;
    std::vector<name_use> names;
    std::vector<oid> functions;
    std::vector<oid> types;  ///< User-defined types whose values the code creates.
    std::vector<oid> relations;
    std::vector<oid> written_relations;
    std::vector<std::string> custom_settings;   ///< Those that the code sets or reads.
    std::vector<std::string> temporary_tables;  ///< Those that the code creates.
    /// A default or constraint of one of `temporary_tables` may call a function with effects.
    bool may_store_calls = false;

    /// Records a SET or set_config(). An empty name means that it is computed at run time.
    void add_setting(std::string_view name, bool is_local);
    /// Records a use of a type's values.
    void add_type(oid type);
    /// Returns true if the code refers to anything besides `types`.
    bool uses_objects() const { return !names.empty() || !functions.empty() || !relations.empty(); }
    /// Sorts the lists and removes duplicates.
    void compact();
    std::size_t bytes() const;
};

/// Adds the names that a statement uses, whether a client or a function runs it.
void add_names(const statement_facts& statement, code_summary& into);

/// Returns true if a query has no name that needs a catalog lookup.
bool has_no_catalog_names(const query_facts& text);

}  // namespace pgtorii::routing
