#pragma once

#include <memory>
#include <string>
#include <vector>

namespace pgtorii::routing {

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
    /// A name resolves to a temporary table of somebody's.
    bool reads_temporary_table = false;
    /// Also through views, and as a partition: it has no rows on a standby, only an error (0A000).
    bool reads_unlogged_table = false;
    /// What each server has of its own, also through views and in functions of users: counters, its
    /// role, a sequence, which runs ahead on a standby.
    bool asks_of_server = false;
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
    /// All code that these three mean has been read (function_study): it leaves nothing with its
    /// session but numbers that it took from sequences.
    bool code_is_clean = false;
    /// Some of it may take such numbers.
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
    /// A foreign key passes what is written on to another table.
    bool passes_writes_on = false;
    /// The foreign key does so for an UPDATE, and not only for a DELETE.
    bool passes_updates_on = false;
    /// Such a cascade goes on to tables or default values that have not been looked up.
    bool has_deep_cascade = false;
    /// All tables that are read, those below views and partitioned tables too: "schema.name".
    std::vector<std::string> tables;
    /// False: there are more tables than are kept, so any table may be among them.
    bool tables_are_all = true;
    /// Of an implicit name only: the functions or operator symbols that it stands for, sorted.
    std::vector<std::string> candidates{};
};

/// Nothing behind the names is a reason to keep a read on the primary, or leaves anything anywhere.
inline bool is_plain(const catalog_facts& facts)
{
    return !(facts.has_unresolved_name || facts.calls_volatile_function || facts.leaves_state ||
             facts.reads_system_catalog || facts.reads_temporary_table ||
             facts.reads_unlogged_table || facts.asks_of_server || facts.uses_cursor ||
             facts.locks_rows || facts.reading_runs_code);
}

/// Code of users may run, whose text is not the client's, and may leave something.
inline bool runs_code(const catalog_facts& facts)
{
    return facts.leaves_state || facts.reading_runs_code || facts.writing_runs_code;
}

using catalog_facts_ptr = std::shared_ptr<const catalog_facts>;

}  // namespace pgtorii::routing
