#pragma once

#include "routing/catalog/table_keys.hpp"
#include "routing/sql/name_mask.hpp"

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace pgtorii::routing {

/// Returns the name that stands for all tables of a partition tree, where a write may change too
/// many to list them. Plain inheritance has no single root, so all of it is the tree zero.
inline std::string tree_name(std::uint32_t root)
{
    return root == 0 ? "inheritance trees" : "partition tree " + std::to_string(root);
}

inline bool is_tree_name(std::string_view table)
{
    return !table.contains('.');
}

/// What the catalog says of the names in one text, in one namespace: a database with the user, role
/// and search_path under which the names are resolved there.
struct catalog_facts {
    /// A name resolves to nothing. To the session it may: a temporary object, or a new one.
    bool has_unresolved_name = false;
    /// A function, operator or cast of the text, or of a view that it reads, is VOLATILE, or is
    /// seen to notify or write by a builtin function.
    bool calls_volatile_function = false;
    /// A function, operator or cast of users that the text names, or may mean, may leave something
    /// with its session, whatever its volatility.
    bool leaves_state = false;
    /// Code that is run, also by reading a relation, is seen to change a setting or to take a
    /// session-level lock.
    bool sets_state = false;
    /// A relation that the text names is in pg_catalog (not through views).
    bool reads_system_catalog = false;
    /// The text names a relation in a temporary schema.
    bool reads_temporary_table = false;
    /// Also through views and functions, and as a partition: a standby raises 0A000 for it.
    bool reads_unlogged_table = false;
    /// What each server has of its own, also through views and in functions of users: counters, its
    /// role, a sequence, which runs ahead on a standby.
    bool asks_of_server = false;
    bool reads_transaction_time = false;  ///< now() in a view, a policy or a function.
    /// A function of users may leave a cursor open, or is given one.
    bool uses_cursor = false;
    /// A view locks rows (FOR UPDATE) inside, or code takes an advisory lock for the transaction.
    bool locks_rows = false;
    /// To read a relation runs a volatile function of users, or one that leaves something with its
    /// session: in a view, in a condition of row security.
    bool reading_runs_code = false;
    /// To write one does: by a trigger (also where a foreign key passes the change on), a rule, a
    /// default value.
    bool writing_runs_code = false;
    /// All code that these three mean has been analyzed, and changes no permanent object's
    /// definition.
    bool code_is_analyzed = false;
    /// It also leaves no session state other than sequence values.
    bool code_is_clean = false;
    /// Some of it is dynamic SQL. Its analysis spares checks, but moves no read to a standby.
    bool runs_dynamic_sql = false;
    /// Some of it may advance a sequence.
    bool code_takes_numbers = false;
    /// None of it writes rows.
    bool code_is_read_only = false;
    /// A new row may take its number from a sequence.
    bool numbers_rows = false;
    /// What is read may differ although no table, parameter or setting does: by a function that
    /// isn't IMMUTABLE, in the text or in a view.
    bool may_answer_otherwise = false;
    /// Row security, also below views.
    bool hides_rows = false;
    /// Also below views: others write it.
    bool reads_foreign_table = false;
    /// All tables that are read, those below views and partitioned tables too: "schema.name".
    std::vector<std::string> tables;
    /// False: there are more tables than are kept, so any table may be among them.
    bool tables_are_all = true;
    std::vector<std::string> trees{};  ///< That `tables` belong to.
    /// The tables or trees that the text, its code and the actions of foreign keys write.
    std::vector<std::string> written_tables{};
    std::vector<std::string> truncated_tables{};  ///< Those of them that it empties.
    bool writes_are_known = false;                ///< `written_tables` is complete.
    bool reads_are_known = false;                 ///< `tables` includes what functions read.
    /// For `tables` and `trees`. Nullopt if a write to anything else could change the result.
    std::optional<table_keys> read_keys{};
    table_keys written_keys{};  ///< For `written_tables`.
    bool writes_unlogged_table = false;
    bool code_reads_numbers = false;  ///< currval(), lastval()
    /// Code may set a custom setting whose name no session state check can guess.
    bool computes_setting_name = false;
    bool computes_local_name = false;  ///< Likewise, for its transaction only.
    bool code_may_read_setting = true;
    /// A function of users that is not written in C may run, however harmless its source is.
    bool has_replaceable_code = false;
    /// An IMMUTABLE function reads a setting or the role, which becomes a constant in cached plans.
    bool folds_settings = false;
    bool is_catalog_hidden = false;    ///< The session's role must not learn any of this.
    bool names_are_converted = false;  ///< The client's encoding is not that of the lists.

    // The catalog has no temporary tables; the session knows those.
    /// The unresolved names, if they all may be temporary tables.
    std::vector<std::string> missing_relations{};
    std::vector<std::string> temporary_tables{};  ///< That the text or its code creates.
    bool temporary_tables_are_plain = false;      ///< Writing them will run no code.
    bool code_creates_table = false;
    std::vector<std::string> searched_names{};  ///< That a temporary object could hide.
    bool uses_any_relation = false;             ///< Dynamic SQL may name any such object.
    bool omits_overloads = false;               ///< For types that such an object could have.
    bool names_no_permanent_relation = false;

    /// Differs whenever one of the objects does, and is the same in every pgtorii.
    std::uint64_t version = 0;
    name_mask names = all_names;  ///< DDL on other names leaves these facts true.
};

/// Nothing behind the names is a reason to keep a read on the primary, or leaves anything anywhere.
inline bool is_plain(const catalog_facts& facts)
{
    return !(facts.has_unresolved_name || facts.calls_volatile_function || facts.leaves_state ||
             facts.reads_system_catalog || facts.reads_temporary_table ||
             facts.reads_unlogged_table || facts.asks_of_server || facts.uses_cursor ||
             facts.locks_rows || facts.reading_runs_code || facts.folds_settings);
}

/// Code of users may run, whose text is not the client's, and may leave something.
inline bool runs_code(const catalog_facts& facts)
{
    return facts.leaves_state || facts.reading_runs_code || facts.writing_runs_code;
}

using catalog_facts_ptr = std::shared_ptr<const catalog_facts>;

}  // namespace pgtorii::routing
