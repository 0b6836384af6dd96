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
    tables,    ///< Those that the verdict lists.
    database,  ///< Unknown: any table of its database.
    cluster,   ///< Roles and privileges too, which all databases share.
};

enum class catalog_effect : std::uint8_t { none, unknown, changes };

/// Why a verdict is unknown, from the least likely to have any effect to the most likely.
enum class doubt : std::uint8_t {
    none,
    no_facts,         ///< The catalog has not answered, or not for what names mean to the session.
    unresolved_name,  ///< A name resolves to nothing.
    event_trigger,    ///< DDL and TRUNCATE fire triggers that are not looked at.
    code_of_table,  ///< A view, trigger, default or policy runs code that may leave session state.
    function,       ///< So does a call in the text.
    unseen_function,  ///< Likewise, and it may compute the name of a custom setting.
    unparsed,         ///< A single data statement that the parser has refused.
    hidden_text,      ///< DO, a query given as a string, any other text that was not read.
};

/// No code is known to run: it only can't be ruled out.
inline bool is_unlikely(doubt why)
{
    return why < doubt::code_of_table;
}

/// What running a statement may do. Routing, pinning, causal reads, the query cache and its
/// invalidation all go by it. Every part is unknown by default, and only proof narrows it: the
/// parse tree, the catalog's facts, the analysis of code. Volatility and the function lists say
/// where a function may run, and prove nothing here.
struct verdict {
    /// Session state, as bits.
    enum state_part : std::uint16_t {
        recorded_settings = 1U << 0U,  ///< SET and its like, which any server can be brought to.
        settings = 1U << 1U,           ///< Others that the server lists.
        custom_settings = 1U << 2U,    ///< Others that it does not list ("app.user").
        namespace_ = 1U << 3U,         ///< Among the others, search_path or the role.
        temporary_tables = 1U << 4U,
        listening = 1U << 5U,
        advisory_locks = 1U << 6U,
        held_cursors = 1U << 7U,
        sequence_values = 1U << 8U,  ///< What currval() and lastval() return.
        random_seed = 1U << 9U,
        process_state = 1U << 10U,    ///< A backup, a replication slot or origin.
        connections = 1U << 11U,      ///< Of dblink.
        anything = 1U << 12U,         ///< Unknown.
        set_by_code = 1U << 13U,      ///< Beside `anything`: the source shows that code sets some.
        library = 1U << 14U,          ///< LOAD.
        reads_sequences = 1U << 15U,  ///< It calls currval() or lastval().
    };

    extent reads = extent::database;
    extent writes = extent::database;
    std::uint16_t state = anything;
    catalog_effect catalog = catalog_effect::unknown;
    routing::doubt doubt = routing::doubt::hidden_text;
    /// It may write, lock rows or notify: later reads of its session must not be older.
    bool touches_data = true;
    /// It runs code of users that may write or leave state, analyzed or not.
    bool runs_code = false;
    /// It neither writes, notifies, asks for a lock nor opens a cursor. It may change settings.
    bool only_reads = false;
    bool may_write_unlogged = false;   ///< One of `written` is unlogged.
    ddl_scope ddl = ddl_scope::none;   ///< Of catalog_effect::changes.
    bool computes_local_name = false;  ///< See catalog_facts.
    bool folds_settings = false;       ///< See catalog_facts.
    /// It may create a temporary object that is no plain table.
    bool creates_temporary_code = false;
    name_mask changed_names = 0;        ///< By its DDL.
    name_mask used_names = 0;           ///< Whose catalog facts it relies on.
    std::vector<std::string> tables{};  ///< "schema.name" of those that it reads.
    std::vector<std::string> written{};
    table_keys written_keys{};  ///< For the same tables, also where the lists are omitted.
    std::vector<std::string> temporary{};  ///< The temporary relations that it creates.

    /// Of a statement that does nothing.
    static verdict harmless()
    {
        return {.reads = extent::nothing,
                .writes = extent::nothing,
                .state = 0,
                .catalog = catalog_effect::none,
                .doubt = routing::doubt::none,
                .touches_data = false,
                .only_reads = true};
    }

    bool leaves(unsigned parts) const { return (state & parts) != 0; }
    /// Widens it to that of both.
    void add(const verdict& more);
};

/// Of one statement, without the lists of tables and without the prepared statements that it
/// executes. `catalog`: the facts of its names as they resolve when it runs; null: not known.
verdict verdict_of(const statement_facts& statement, const catalog_facts* catalog);

/// Gives the verdict of the prepared statement or the cursor that a statement names.
using verdict_by_name = std::function<verdict(statement_kind naming, const std::string& name)>;

/// Of a whole text. Without `by_name`, what it executes is unknown.
verdict verdict_of(const query_facts& text, const catalog_facts* catalog,
                   const verdict_by_name& by_name = {});

/// Whether the catalog's facts could narrow the verdict of a text.
bool needs_catalog(const query_facts& text);

/// For EXPLAIN (ROUTE): a line for each of the four parts.
std::vector<std::string> lines_of(const verdict& found);

}  // namespace pgtorii::routing
