#pragma once

#include "routing/sql/name_mask.hpp"
#include "routing/sql/shared_names.hpp"

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace pgtorii::routing {

/// What a statement is, as far as sessions and routing tell statements apart.
enum class statement_kind : std::uint8_t {
    empty,     // nothing but blanks, semicolons and comments
    unparsed,  // libpg_query refused it, or it is over the bounds of the scan
    select,    // SELECT, TABLE, VALUES, WITH ... SELECT, set operations
    insert,
    update,
    delete_,
    merge,
    copy_to,    // COPY ... TO STDOUT
    copy_from,  // COPY ... FROM STDIN
    copy_file,  // COPY with a server file or program
    begin,      // BEGIN, START TRANSACTION
    commit,     // COMMIT, END
    rollback,   // ROLLBACK, ABORT
    savepoint,
    release_savepoint,
    rollback_to_savepoint,
    prepare_transaction,
    commit_prepared,  // also ROLLBACK PREPARED
    set,              // SET, SET LOCAL, RESET, RESET ALL: see session_effect
    set_transaction,  // SET TRANSACTION, SET SESSION CHARACTERISTICS
    set_constraints,
    show,
    discard,
    prepare,     // SQL-level PREPARE
    execute,     // SQL-level EXECUTE
    deallocate,  // SQL-level DEALLOCATE
    declare_cursor,
    cursor,  // FETCH, MOVE, CLOSE
    listen,  // LISTEN, UNLISTEN
    notify,
    lock,
    explain,
    explain_route,  // EXPLAIN (ROUTE): `inner` has the facts of the statement explained
    call,           // CALL, DO
    load,
    maintenance,  // VACUUM, ANALYZE, CLUSTER, REINDEX, CHECKPOINT, REFRESH ...
    ddl,
    pool_show,            // SHOW POOL_*: `name` holds the lower-case command name, e.g. pool_nodes
    pgpool_show,          // PGPOOL SHOW x: `name` holds the argument, folded ("all" for ALL)
    pgpool_set,           // PGPOOL SET x TO value: `name` and `value`; DEFAULT gives no value
    pgpool_reset,         // PGPOOL RESET x: `name`
    pgpool_cache_delete,  // PGPOOL SET CACHE DELETE 'query': `value`
    other,
};

/// The classes that SHOW POOL_BACKEND_STATS counts.
enum class statement_class : std::uint8_t { select, insert, update, delete_, ddl, other };

/// Pgpool-II's kinds of destination.
enum class destination : std::uint8_t {
    primary,   // P
    balanced,  // L: a read that may be balanced
    all,       // A: transaction control and session state
    local,     // answered by pgtorii itself
};

/// How SET and its like change the session.
enum class setting_change : std::uint8_t {
    none,
    set,        // SET name ..., SET SESSION ...: lasts for the session
    set_local,  // SET LOCAL: lasts for the transaction
    reset,      // RESET name, SET name TO DEFAULT
    reset_all,
    discard_all,
};

enum class isolation : std::uint8_t { unspecified, read_committed, repeatable_read, serializable };

/// What a change of the catalog concerns. Each scope includes those before it.
enum class ddl_scope : std::uint8_t {
    none,
    relations,  ///< With their triggers, rules and policies; and types.
    functions,
    database,
    cluster,  ///< Roles, which all databases share.
};

/// Which code a utility statement runs, besides event triggers.
enum class utility_kind : std::uint8_t {
    none,       ///< It is another kind of statement.
    defines,    ///< No code.
    evaluates,  ///< Its own expressions, and those of the tables that it names.
    runs_query,
    truncate,
    refresh,
    unknown,
};

/// A call of set_config(name, value, is_local).
struct set_config_call {
    struct argument {
        enum class kind : std::uint8_t { computed, constant, null, parameter };
        kind what = kind::computed;
        std::uint32_t number = 0;  ///< Of a parameter.
        std::string text{};        ///< Of a constant.
    };
    /// A piece of a name that is computed by concatenation. It has a text for each row of FROM.
    struct name_part {
        enum class kind : std::uint8_t { text, array_elements, json_keys, json_elements };
        kind what = kind::text;
        std::vector<argument> sources{};
        std::optional<std::string> field{};  ///< A key or index within each JSON element.
    };
    std::vector<name_part> name_parts{};  ///< Empty if only the server can compute the name.
    argument name;
    argument value;
    argument is_local;
};

/// What such a call does, once its arguments are known.
struct assignment {
    setting_change change = setting_change::set_local;
    std::string name{};        ///< In lower case.
    std::string sql{};         ///< Does the same on another server connection.
    std::string date_style{};  ///< The value, if the setting is DateStyle.
};

struct code_facts;
struct query_facts;
using query_facts_ptr = std::shared_ptr<const query_facts>;

/// What the text of one statement tells. Depends on the text alone, so it is cached.
struct statement_facts {
    statement_kind kind = statement_kind::unparsed;
    statement_class stats_class = statement_class::other;
    routing::destination destination = routing::destination::primary;

    bool is_read = false;  ///< Proven to change nothing by its text: a unit or transaction of these
                           ///< needs no primary.
    bool counts_as_write = true;  ///< Makes a transaction "writing".

    // Session effects. A true flag means that the text may have it.
    setting_change change = setting_change::none;
    std::string name;  ///< Of the setting (folded to lower case; "role", "session_authorization"),
                       ///< of the cursor (none: all of them), or see the kinds.
    /// Of pgpool_set and of SET DateStyle; of explain_route the text that is explained.
    std::string value;
    /// DROP DATABASE and others that PostgreSQL refuses while anybody is connected to the database
    /// that `name` tells.
    bool wants_database_alone = false;
    bool has_value = false;
    bool is_from_current = false;   ///< SET ... FROM CURRENT: only the server knows the value.
    bool creates_temp = false;      ///< Creates a temporary table, view or sequence.
    bool drops_at_commit = false;   ///< That ends with its transaction.
    bool calls_set_config = false;  ///< set_config(): a setting may change inside a SELECT.
    /// A SELECT that makes each of `set_config_calls` once, in order, and changes nothing else.
    bool only_calls_set_config = false;
    /// A SELECT that makes each of them for every row, and cannot see which settings are defined.
    bool only_defines_settings = false;
    /// The names that those calls compute are in `told_settings`, or are known to the portal.
    bool has_resolved_names = false;
    /// By set_config(), or in a DO: a setting of users' own ("app.user") may stay with the session.
    /// No list of the server shows those.
    bool keeps_custom_setting = false;
    bool takes_advisory_lock = false;
    bool holds_cursor = false;  ///< DECLARE ... WITH HOLD.
    bool effects_unknown =
        false;  ///< May have session effects that the text does not show (DO, unparsed ...).
    bool lists_statements = false;  ///< Reads which prepared statements the session has.
    bool runs_texts = false;        ///< Calls a builtin function that runs what its argument names.
    bool takes_numbers = false;     ///< nextval, setval: what currval tells is session state.
    bool uses_defaults = false;     ///< May evaluate the default value of a column.
    bool tells_numbers = false;     ///< currval, lastval.

    // What keeps a read from being balanced; also the reason that decide() names.
    bool has_row_lock = false;  ///< FOR UPDATE, NO KEY UPDATE, SHARE, KEY SHARE, at any depth.
    bool has_into = false;      ///< SELECT ... INTO.
    bool has_modifying_with =
        false;  ///< INSERT, UPDATE, DELETE or MERGE inside a WITH, at any depth.
    bool calls_writing_function = false;  ///< A builtin function that is not known as read-only.
    bool calls_unknown_function =
        false;                    ///< A function that is no builtin: only the catalog could tell.
    bool asks_functions = false;  ///< Likewise, or a builtin one that is not called by its schema:
                                  ///< a user's own of that name may be meant.
    bool reads_system_catalog = false;
    bool is_long = false;  ///< Its text exceeds analyze_bytes_max; set by fact_cache only.
    bool reads_temp_schema = false;  ///< Names a relation as pg_temp.x.
    /// Asks whether this is a primary, or for counters and positions that each server has of its
    /// own.
    bool asks_of_server = false;
    /// Names the time, the user or the like without a call (CURRENT_DATE, USER), or a sample of
    /// rows: the answer is another one each time.
    bool tells_moment = false;
    bool reads_transaction_time = false;  ///< now(), CURRENT_DATE and the like, but no constants.
    /// SELECT last_value FROM x, or SELECT * FROM x without any condition: x may be a sequence.
    bool may_read_sequence = false;
    /// One of `fields` may follow a value that is no row: (x).f, or x.f with a function x in FROM.
    bool may_have_scalar_field = false;

    /// DDL, also CREATE TABLE AS and SELECT INTO: what the catalog said before may be wrong now.
    bool changes_schema = false;
    ddl_scope scope = ddl_scope::cluster;  ///< Of that change.
    utility_kind utility = utility_kind::none;
    /// DROP or CREATE INDEX, which changes nothing permanent if its relations are temporary.
    bool concerns_only_named = false;
    bool names_settings =
        false;  ///< A definition or DO block in which a custom setting may be named.
    bool names_objects = false;           ///< It has a cast to regclass or the like.
    bool reads_computed_setting = false;  ///< current_setting() with a name that is no constant.
    /// CREATE TABLE AS and the like: the query in it is read when the statement is prepared.
    bool creates_from_query = false;
    /// May write tables that `targets` does not name (CALL, a function of a user's, unparsed ...).
    bool writes_unknown = false;
    bool updates_on_conflict = false;  ///< INSERT ... ON CONFLICT DO UPDATE.
    /// CHECKPOINT, or VACUUM, ANALYZE or REINDEX of named tables: only code that those tables run
    /// could change a row.
    bool keeps_rows = false;
    bool is_reindex = false;    ///< Which fires event triggers from PostgreSQL 17 on.
    bool copies_table = false;  ///< COPY TO STDOUT of a table, not of a query.

    // Transaction control.
    /// Of BEGIN, SET TRANSACTION, SET SESSION CHARACTERISTICS, and of SET and RESET of
    /// transaction_isolation and default_transaction_isolation.
    isolation begin_isolation = isolation::unspecified;
    /// begin_isolation is that of transactions to come; RESET and DEFAULT leave it unspecified.
    bool changes_default_isolation = false;
    bool begin_uncommitted = false;  ///< READ UNCOMMITTED, which begin_isolation can't tell.
    bool begin_read_only = false;
    bool begin_read_write = false;
    bool begin_deferrable = false;
    bool begin_not_deferrable = false;
    bool chain = false;          ///< COMMIT/ROLLBACK AND CHAIN.
    bool is_atomic_ddl = false;  ///< DDL that takes one transaction, unlike CONCURRENTLY.

    // Where the statement stands in a batch that was parsed as a whole. Zero length: up to the end.
    // Use statement_locator, since the facts of other batches have no positions.
    std::uint32_t text_offset = 0;
    std::uint32_t text_length = 0;

    /// A cache of analyzer::fingerprint() for the query statistics; zero until they need it.
    mutable std::uint64_t fingerprint = 0;

    // Names as written, schema.name where qualified, quotes removed.
    std::vector<std::string> relations;  ///< Read or written; names of WITH queries are none.
    std::vector<std::string> functions;
    std::vector<std::string> operators;   ///< Those that PostgreSQL itself has not.
    std::vector<std::string> cast_types;  ///< Of explicit casts, likewise.
    /// The OIDs of the user-defined types that a Parse message declares for its parameters.
    std::vector<std::uint32_t> parameter_types;
    bool uses_types() const { return !cast_types.empty() || !parameter_types.empty(); }
    /// What it may call without naming a function, sorted: `f` of t.f and (t).f, which may be f(t);
    shared_names fields;
    /// and symbols of builtin operators, which users may have overloaded.
    std::vector<std::string> symbols;
    std::vector<std::string> targets;   ///< Tables that it writes or locks rows of.
    std::vector<std::string> executed;  ///< Prepared statements that an EXECUTE inside it names.
    /// The objects that it may change. Zero if no analysis depends on them.
    name_mask changed_names = all_names;
    std::vector<std::string> dropped;  ///< Relations; also the table of a plain CREATE INDEX.
    /// The relations that it empties, replaces or takes something from. "schema." stands for all of
    /// a schema.
    std::vector<std::string> altered;
    std::string created;  ///< The relation that it creates, or its new name.
    /// Those names above in which a dot stands inside quotes, each with its schema. Sorted.
    std::vector<std::pair<std::string, std::string>> dotted_names;
    /// That it gives to set_config(), in lower case; empty: by a name that isn't written there.
    std::vector<std::string> told_settings;
    std::vector<set_config_call> set_config_calls;
    /// Of a statement for which is_set_by_select() holds, unless they depend on parameters.
    std::vector<assignment> assignments;

    /// Of PREPARE the facts of the statement that it prepares, of EXPLAIN (ROUTE) of the one that
    /// it explains; else null.
    std::shared_ptr<const query_facts> inner;
    /// The body of a DO that is judged like the CALL of a procedure; see read_block(). Any other DO
    /// has `effects_unknown`.
    std::shared_ptr<const code_facts> block;
};

/// The statements of a text, in order. The list owns those that were parsed together. A batch that
/// is put together from cached statements shares their facts instead.
class statement_list {
public:
    class iterator {
    public:
        using value_type = statement_facts;
        using difference_type = std::ptrdiff_t;

        iterator() = default;
        iterator(const statement_list& list, std::size_t index) : list_(&list), index_(index) {}
        const statement_facts& operator*() const { return (*list_)[index_]; }
        const statement_facts* operator->() const { return &**this; }
        iterator& operator++()
        {
            ++index_;
            return *this;
        }
        iterator operator++(int) { return {*list_, index_++}; }
        bool operator==(const iterator&) const = default;

    private:
        const statement_list* list_ = nullptr;
        std::size_t index_ = 0;
    };

    std::size_t size() const { return own_.empty() ? order_.size() : own_.size(); }
    bool empty() const { return size() == 0; }
    const statement_facts& operator[](std::size_t index) const
    {
        return own_.empty() ? *order_[index].facts : own_[index];
    }
    const statement_facts& at(std::size_t index) const
    {
        return own_.empty() ? *order_.at(index).facts : own_.at(index);
    }
    const statement_facts& back() const { return (*this)[size() - 1]; }
    iterator begin() const { return {*this, 0}; }
    iterator end() const { return {*this, size()}; }

    /// Returns the statements for a change. Shared ones are copied first.
    std::vector<statement_facts>& edit()
    {
        for (const auto& each : std::exchange(order_, {})) own_.push_back(*each.facts);
        parts_.clear();
        return own_;
    }

    void reserve_shared(std::size_t count)
    {
        parts_.reserve(count);
        order_.reserve(count);
    }
    /// Appends the only statement of `part` to a list that owns none. `is_repeated`: the list has
    /// this part already.
    void share(const query_facts_ptr& part, bool is_repeated);
    /// Returns the distinct texts whose statements the list shares.
    std::span<const query_facts_ptr> parts() const { return parts_; }
    /// Returns true if a statement is known to have the facts of an earlier one.
    bool is_repeated(std::size_t index) const { return own_.empty() && order_[index].is_repeated; }

    /// Returns the memory of the list, without that of its parts and of the names in it.
    std::size_t bytes() const
    {
        return own_.capacity() * sizeof(statement_facts) +
               parts_.capacity() * sizeof(query_facts_ptr) + order_.capacity() * sizeof(place);
    }

private:
    struct place {
        const statement_facts* facts;  // in one of parts_
        bool is_repeated;
    };

    std::vector<statement_facts> own_;
    std::vector<query_facts_ptr> parts_;
    std::vector<place> order_;
};

/// What one Query or Parse text tells: its statements in order. Immutable and shared between
/// sessions of one worker.
struct query_facts {
    bool is_parsed = false;
    /// False: the facts hold for every text that differs from this one in literals only.
    bool depends_on_literals = true;

    /// It may mean prepared statements by their names, or list them.
    bool names_statements = true;
    /// It runs code that the text does not show: functions of users, DO, CALL, a query given as
    /// text. That code may name any prepared statement (EXECUTE 'execute q1').
    bool runs_hidden_code = false;
    /// By its text it leaves nothing on its server and reads nothing that others may have left.
    bool is_stateless = false;
    /// One SELECT that no rule objects to by its text, and that leaves nothing anywhere. Only what
    /// the catalog says of its tables, and the session, can be in its way.
    bool is_plain_read = false;
    /// One query, data change, SET, BEGIN, COMMIT or ROLLBACK, which names no prepared statement
    /// and calls no unknown function.
    bool is_self_contained = false;
    bool uses_process_ids = false;  ///< See may_use_process_ids(). It is then not self-contained.

    // For the text rule; the first character counts, not the first token.
    bool starts_with_blank = false;
    bool starts_like_read =
        true;  ///< After blanks comes one of s S w W t T ( ; or the end of the text.

    bool matches_query_pattern =
        false;  ///< Of primary_routing_query_pattern_list; set by fact_cache only.

    statement_list statements;  ///< At least one; a text without any holds one `empty`.

    // The facts of a portal, if its parameters show more of the calls of set_config(); or null.
    std::shared_ptr<const query_facts> if_assigned;  ///< All assignments are known.
    std::shared_ptr<const query_facts> if_local;     ///< All calls last only for the transaction.
    std::shared_ptr<const query_facts> if_named;     ///< Likewise, and their names are known.

    bool is_multi() const { return statements.size() > 1; }
    const statement_facts& first() const { return statements[0]; }
};

inline void statement_list::share(const query_facts_ptr& part, bool is_repeated)
{
    if (!is_repeated) parts_.push_back(part);
    order_.push_back({&part->first(), is_repeated});
}

/// SELECT set_config(...) that is known as a SET; see statement_facts::assignments.
inline bool is_set_by_select(const statement_facts& facts)
{
    return facts.kind == statement_kind::select && facts.change != setting_change::none;
}

inline bool begins_or_ends(const statement_facts& facts)
{
    return facts.kind == statement_kind::begin || facts.kind == statement_kind::commit ||
           facts.kind == statement_kind::rollback;
}

inline bool is_savepoint_command(const statement_facts& facts)
{
    return facts.kind == statement_kind::savepoint ||
           facts.kind == statement_kind::release_savepoint ||
           facts.kind == statement_kind::rollback_to_savepoint;
}

/// New rows, which a sequence may number.
inline bool inserts_rows(const statement_facts& facts)
{
    return facts.kind == statement_kind::insert || facts.kind == statement_kind::merge ||
           facts.kind == statement_kind::copy_from || facts.kind == statement_kind::copy_file ||
           facts.has_modifying_with;
}

inline bool writes_rows(const statement_facts& facts)
{
    return inserts_rows(facts) || facts.kind == statement_kind::update ||
           facts.kind == statement_kind::delete_;
}

}  // namespace pgtorii::routing
