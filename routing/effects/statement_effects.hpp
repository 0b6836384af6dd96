#pragma once

#include "routing/catalog/catalog_facts.hpp"
#include "routing/sql/statement_facts.hpp"

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

namespace pgtorii::routing {

/// Which tables a statement reads or writes.
enum class extent : std::uint8_t {
    nothing,
    tables,    ///< Only the listed tables.
    database,  ///< Unknown: any table of its database.
    cluster,   ///< Roles and privileges too, which all databases share.
};

enum class catalog_effect : std::uint8_t { none, unknown, changes };

/// Why a statement's effects are unknown, from the reason least likely to hide an effect to the
/// most likely.
enum class uncertainty : std::uint8_t {
    none,
    no_facts,         ///< Catalog facts are missing, or belong to another search_path or role.
    unresolved_name,  ///< A name resolves to nothing.
    event_trigger,    ///< DDL and TRUNCATE may fire triggers that were not analyzed.
    code_of_table,  ///< A view, trigger, default or policy runs code that may leave session state.
    function,       ///< A function that the statement calls may leave session state.
    unseen_function,  ///< Like `function`, but it may also compute a custom setting's name.
    unparsed,         ///< A single data statement that the parser has refused.
    hidden_text,      ///< A DO or a query given as a string, whose effects are not proven.
};

/// Returns true if no user code is known to run, although that cannot be ruled out.
inline bool is_unlikely(uncertainty why)
{
    return why < uncertainty::code_of_table;
}

/// The possible effects of a statement. Routing, pinning, causal reads, the query cache and its
/// invalidation all depend on them. Every part is unknown by default, and only proof narrows it:
/// the parse tree, catalog facts or the analysis of code. Volatility and the function lists only
/// decide where a function may run, and prove nothing here.
struct statement_effects {
    /// Session state, as bits.
    enum state_part : std::uint16_t {
        recorded_settings = 1U << 0U,  ///< SET and similar commands, which can be replayed.
        settings = 1U << 1U,           ///< Unrecorded settings that pg_settings lists.
        custom_settings = 1U << 2U,    ///< Unrecorded custom settings ("app.user").
        namespace_ = 1U << 3U,         ///< An unrecorded search_path or role.
        temporary_tables = 1U << 4U,
        listening = 1U << 5U,
        advisory_locks = 1U << 6U,
        held_cursors = 1U << 7U,
        sequence_values = 1U << 8U,  ///< What currval() and lastval() return.
        random_seed = 1U << 9U,
        process_state = 1U << 10U,    ///< A backup, a replication slot or origin.
        connections = 1U << 11U,      ///< dblink connections.
        anything = 1U << 12U,         ///< Unknown.
        set_by_code = 1U << 13U,      ///< With `anything`: the code visibly sets state.
        library = 1U << 14U,          ///< LOAD.
        reads_sequences = 1U << 15U,  ///< The statement calls currval() or lastval().
    };

    extent reads = extent::database;
    extent writes = extent::database;
    std::uint16_t state = anything;  ///< Bits of state_part.
    catalog_effect catalog = catalog_effect::unknown;
    routing::uncertainty uncertainty = routing::uncertainty::hidden_text;
    /// The statement may write, lock rows or notify, so later reads of its session must not see
    /// older data.
    bool touches_data = true;
    /// The statement runs user code, analyzed or not, that may write or leave session state.
    bool runs_code = false;
    bool has_replaceable_code = false;  ///< See catalog_facts.
    /// The statement does not write, notify, request a lock or open a cursor. It may change
    /// settings.
    bool only_reads = false;
    bool may_write_unlogged = false;  ///< One of `written` is unlogged.
    ddl_scope ddl = ddl_scope::none;  ///< The scope, if `catalog` is `changes`.
    /// Code may set a transaction-local custom setting whose name it computes.
    bool computes_local_name = false;
    /// An IMMUTABLE function reads a setting or the role, which becomes a constant in cached plans.
    bool folds_settings = false;
    /// The statement may create a temporary object other than a plain table.
    bool creates_temporary_code = false;
    name_mask changed_names = 0;        ///< The names that its DDL changes.
    name_mask used_names = 0;           ///< The names whose catalog facts were used.
    std::vector<std::string> tables{};  ///< The tables that it reads, as "schema.name".
    std::vector<std::string> written{};
    table_keys written_keys{};  ///< Hashes of the written tables, even if `written` is omitted.
    std::vector<std::string> temporary{};  ///< The temporary relations that it creates.

    /// Returns the value for a statement without effects.
    static statement_effects harmless()
    {
        return {.reads = extent::nothing,
                .writes = extent::nothing,
                .state = 0,
                .catalog = catalog_effect::none,
                .uncertainty = routing::uncertainty::none,
                .touches_data = false,
                .only_reads = true};
    }

    /// Returns true if the statement may leave any of these kinds of session state.
    bool leaves(unsigned parts) const { return (state & parts) != 0; }
    /// Adds the effects of another statement.
    void add(const statement_effects& more);
};

/// Returns the effects of one statement, without the table lists or the prepared statements that it
/// executes. `catalog` describes its names as they resolve when it runs, or is null if unknown.
statement_effects effects_of(const statement_facts& statement, const catalog_facts* catalog);

/// Returns the effects of the prepared statement or the cursor that a statement names.
using effects_by_name =
    std::function<statement_effects(statement_kind naming, const std::string& name)>;

/// Returns the effects of a whole query. Without `by_name`, the effects of EXECUTE are unknown.
statement_effects effects_of(const query_facts& text, const catalog_facts* catalog,
                             const effects_by_name& by_name = {});

/// Returns true if catalog facts could narrow the possible effects of a query.
bool needs_catalog(const query_facts& text);

/// Returns the lines of EXPLAIN (ROUTE) for reads, writes, session state and the catalog.
std::vector<std::string> lines_of(const statement_effects& found);

}  // namespace pgtorii::routing
