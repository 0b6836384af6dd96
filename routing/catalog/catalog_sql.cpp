#include "routing/catalog/catalog_sql.hpp"
#include "routing/catalog/catalog_stamp.hpp"

#include <fmt/format.h>

#include <string_view>
#include <vector>

namespace pgtorii::routing {

namespace {

// In the texts below every operator is written out: `a = b` would look for an operator along the
// search_path, where a user may have put one. So would IN, LIKE, BETWEEN and JOIN ... USING. What
// GROUP BY and UNION compare with is the default operator class of a type, which is no matter of
// search_path.
//
// Of each catalog only the rows that belong to a name may be read, however many tables and
// functions there are. Where PostgreSQL could begin a join with a whole catalog, or make a hash
// table of it for an EXISTS, a scalar subquery or an OFFSET keeps it from that.

/// The row {0} of pg_proc for which {1} is true.
constexpr std::string_view function_row =
    " CROSS JOIN LATERAL (SELECT f.oid, f.proname, f.pronamespace, f.provolatile, f.prosrc,"
    " f.probin, f.prolang, f.prorettype, f.proargtypes, f.proallargtypes, f.proargdefaults"
    " FROM pg_catalog.pg_proc f"
    " WHERE {1} OFFSET 0) AS {0}";

/// All rows {0} of functions that the text {1} may call: as f(...), or as a field, t.f. Only a name
/// in quotes keeps its case.
constexpr std::string_view called_functions =
    "pg_catalog.regexp_matches({1}, '({2}+)\"?[[:space:]]*[(]"
    "|[.]\"?({2}+)(?!{2}|\"?[[:space:]]*[(])', 'g') AS call(part)";
constexpr std::string_view letter_of_name = "[^][:space:][(){},;:.=<>+*/|~!@#%^&?`''\"-]";
constexpr std::string_view is_called =
    "f.proname OPERATOR(pg_catalog.=) ANY (ARRAY[COALESCE(call.part[1], call.part[2]),"
    " pg_catalog.lower(COALESCE(call.part[1], call.part[2]))]::pg_catalog.name[])"
    " AND (call.part[1] IS NOT NULL OR f.pronargs OPERATOR(pg_catalog.>) 0)";

std::string functions_called_by(std::string_view text, std::string_view row)
{
    return fmt::format(fmt::runtime(called_functions), row, text, letter_of_name) +
           fmt::format(fmt::runtime(function_row), row, is_called);
}

std::string function_with(std::string_view row, std::string_view oid)
{
    return fmt::format(fmt::runtime(function_row), row,
                       fmt::format("f.oid OPERATOR(pg_catalog.=) {}", oid));
}

/// The volatility of pg_proc's row `p`. An aggregate's own row always says immutable: what it calls
/// for each row decides.
constexpr std::string_view is_volatile =
    "(p.provolatile OPERATOR(pg_catalog.=) 'v' OR EXISTS ("
    "SELECT 1 FROM pg_catalog.pg_aggregate a JOIN pg_catalog.pg_proc t ON t.oid "
    "OPERATOR(pg_catalog.=) ANY (ARRAY[a.aggtransfn::pg_catalog.oid, a.aggfinalfn::pg_catalog.oid])"
    " WHERE a.aggfnoid::pg_catalog.oid OPERATOR(pg_catalog.=) p.oid"
    " AND t.provolatile OPERATOR(pg_catalog.=) 'v'))";

/// Whether the function in pg_proc's row {0} may answer otherwise though its arguments, all tables
/// and all settings are the same. Those that stand here by their names depend on settings alone.
constexpr std::string_view is_changing =
    "({0}.provolatile OPERATOR(pg_catalog.<>) 'i' AND NOT ("
    "{0}.oid OPERATOR(pg_catalog.<) 16384::pg_catalog.oid AND {0}.proname OPERATOR(pg_catalog.~)"
    " '^(to_char|to_date|to_timestamp|to_number|date_trunc|date_part|extract|timezone|timestamptz"
    "|timestamp|date|time|timetz|interval|concat|concat_ws|format|length|array_to_string|array_agg"
    "|string_agg|to_json|to_jsonb|json_agg|jsonb_agg|json_object_agg|jsonb_object_agg|row_to_json"
    "|array_to_json|json_build_object|jsonb_build_object|json_build_array|jsonb_build_array"
    "|to_tsvector|to_tsquery|plainto_tsquery|phraseto_tsquery|websearch_to_tsquery|ts_headline"
    "|generate_series)$'))";

/// Whether the text {0} of a function may read a table, the clock or the role. PostgreSQL does not
/// check that an IMMUTABLE one keeps its word.
constexpr std::string_view reads_outside_arguments =
    "{0} OPERATOR(pg_catalog.~*) '[[:<:]](from|table|execute|current_[a-z]+|localtime(stamp)?"
    "|(session_)?user)[[:>:]]'";

/// The type {0} and those of users that its values are made of: of elements, of fields, below a
/// domain or a range. To read a value runs the conditions of each.
constexpr std::string_view parts_of_type =
    "ANY (ARRAY(WITH RECURSIVE parts(type) AS (SELECT {0} UNION SELECT m.type FROM parts o"
    " CROSS JOIN LATERAL (SELECT t.typbasetype, t.typelem, t.typrelid FROM pg_catalog.pg_type t"
    " WHERE o.type OPERATOR(pg_catalog.>=) 16384::pg_catalog.oid"
    " AND t.oid OPERATOR(pg_catalog.=) o.type OFFSET 0) AS t CROSS JOIN LATERAL ("
    "VALUES (t.typbasetype), (t.typelem) UNION ALL SELECT e.atttypid FROM pg_catalog.pg_attribute e"
    " WHERE e.attrelid OPERATOR(pg_catalog.=) t.typrelid UNION ALL SELECT g.rngsubtype"
    " FROM pg_catalog.pg_range g WHERE g.rngtypid OPERATOR(pg_catalog.=) o.type OFFSET 0)"
    " AS m(type) WHERE m.type OPERATOR(pg_catalog.>=) 16384::pg_catalog.oid) TABLE parts))";

/// Whether `p` is an aggregate of users with a support function `q` of users for which {} holds.
constexpr std::string_view aggregates_with =
    "(p.prosrc OPERATOR(pg_catalog.=) 'aggregate_dummy' AND EXISTS (SELECT 1"
    " FROM pg_catalog.pg_aggregate a JOIN pg_catalog.pg_proc q ON q.oid OPERATOR(pg_catalog.=)"
    " ANY (ARRAY[a.aggtransfn::pg_catalog.oid, a.aggfinalfn::pg_catalog.oid])"
    " WHERE a.aggfnoid::pg_catalog.oid OPERATOR(pg_catalog.=) p.oid"
    " AND q.oid OPERATOR(pg_catalog.>=) 16384::pg_catalog.oid AND ({}) OFFSET 0))";

/// Whether pg_proc's row `p` is a function of users, and not one of PostgreSQL's own.
constexpr std::string_view is_of_users = "p.oid OPERATOR(pg_catalog.>=) 16384::pg_catalog.oid";

/// Builtin functions whose effect stays with the session, or that run a query given as text.
constexpr std::string_view names_that_keep_state =
    "(set_config|setseed|nextval|setval|pg_(try_)?advisory_(un)?lock(_shared|_all)?"
    "|(query|cursor)_to_xml.*|ts_stat|ts_rewrite)";

/// Whether pg_proc's row `p` is one of them.
std::string keeps_state()
{
    return fmt::format("p.proname OPERATOR(pg_catalog.~) '^{}$'", names_that_keep_state);
}

/// The same in a default value or condition, where nextval() is told apart.
constexpr std::string_view value_keeps_state =
    "(p.proname OPERATOR(pg_catalog.<>) 'nextval' AND {})";

/// Whether the function in pg_proc's row `p` is, or is seen to call, one that changes the session.
/// A standby would run it, and then be the only server that has the change.
constexpr std::string_view sets_state =
    "({0} OPERATOR(pg_catalog.~*) '(set_config|setseed|advisory_(un)?lock|dblink_connect"
    "|(^|[;''$]|[[:<:]](begin|then|else|loop))[[:space:]]*(re)?set[[:space:]])')";

/// Whether the text {0} takes an advisory lock for its transaction. One on a standby excludes
/// nobody on the primary.
constexpr std::string_view takes_lock = "({0} OPERATOR(pg_catalog.~*) 'advisory_xact_lock')";

/// Whether the text {0} names a builtin function that notifies or writes. PostgreSQL lets a STABLE
/// or IMMUTABLE function call those.
constexpr std::string_view notifies_or_writes =
    "({0} OPERATOR(pg_catalog.~*) '[[:<:]](pg_notify|pg_logical_emit_message[a-z_]*|txid_current"
    "|pg_current_xact_id|(be_)?(lowrite|lo_(creat|from_bytea|import|put|truncate|unlink)[a-z0-9_]*)"
    ")"
    "[[:>:]]')";

/// Whether the text {0} may run code without calling it by name: by a view that reads another view;
/// by a view or the condition of a domain that calls a function of users, or a builtin one of the
/// names {1}; by a policy that calls such a builtin one, or one of users that is volatile or names
/// one; by an operator that is not written in C. {2} are the parts of the type `y`.
constexpr std::string_view runs_code_unnamed =
    "EXISTS (SELECT 1 FROM (SELECT DISTINCT ARRAY[w.part[1], pg_catalog.lower(w.part[1])]"
    "::pg_catalog.name[] FROM pg_catalog.regexp_matches({0},"
    " '[[:alnum:]_$]+|[-+*/<>=~!@#%^&|`?]+', 'g')"
    " AS w(part)) AS word(names) CROSS JOIN LATERAL (SELECT 1 FROM ("
    "SELECT e.ev_action::pg_catalog.text, v.oid, false FROM pg_catalog.pg_class v"
    " CROSS JOIN LATERAL (SELECT e.ev_action FROM pg_catalog.pg_rewrite e"
    " WHERE e.ev_class OPERATOR(pg_catalog.=) v.oid OFFSET 0) AS e"
    " WHERE v.relname OPERATOR(pg_catalog.=) ANY (word.names) AND v.relkind OPERATOR(pg_catalog.=)"
    " 'v' AND v.relnamespace OPERATOR(pg_catalog.<>) 11::pg_catalog.oid"
    " UNION ALL SELECT e.polqual::pg_catalog.text, v.oid, true FROM pg_catalog.pg_class v"
    " CROSS JOIN LATERAL (SELECT e.polqual FROM pg_catalog.pg_policy e"
    " WHERE e.polrelid OPERATOR(pg_catalog.=) v.oid OFFSET 0) AS e"
    " WHERE v.relname OPERATOR(pg_catalog.=) ANY (word.names) AND v.relrowsecurity"
    " UNION ALL SELECT e.conbin::pg_catalog.text, y.oid, false FROM pg_catalog.pg_type y"
    " CROSS JOIN LATERAL (SELECT e.conbin FROM pg_catalog.pg_constraint e"
    " WHERE e.contypid OPERATOR(pg_catalog.=) {2} OFFSET 0) AS e"
    " WHERE y.typname OPERATOR(pg_catalog.=) ANY (word.names) AND y.oid OPERATOR(pg_catalog.>=)"
    " 16384::pg_catalog.oid) AS x(tree, owner, is_policy)"
    " WHERE x.tree OPERATOR(pg_catalog.~) pg_catalog.format("
    "':relid (?!%s )[0-9]+ (:inh [a-z]+ )?:relkind v', x.owner)"
    " OR EXISTS (SELECT 1 FROM pg_catalog.regexp_matches(x.tree, 'funcid ([0-9]+) ', 'g')"
    " AS m(part) WHERE (SELECT CASE WHEN f.oid OPERATOR(pg_catalog.<) 16384::pg_catalog.oid"
    " THEN f.proname OPERATOR(pg_catalog.~) '^{1}$' ELSE NOT x.is_policy"
    " OR f.provolatile OPERATOR(pg_catalog.=) 'v' OR f.prosrc OPERATOR(pg_catalog.~*) '{1}' END"
    " FROM pg_catalog.pg_proc f WHERE f.oid OPERATOR(pg_catalog.=) m.part[1]::pg_catalog.oid))"
    " UNION ALL SELECT 1 FROM pg_catalog.pg_operator o WHERE o.oprname OPERATOR(pg_catalog.=)"
    " word.names[1] AND o.oprnamespace OPERATOR(pg_catalog.<>) 11::pg_catalog.oid"
    " AND (SELECT f.probin IS NULL AND (f.provolatile OPERATOR(pg_catalog.<>) 'i'"
    " OR f.prosrc OPERATOR(pg_catalog.~*) '{1}')"
    " FROM pg_catalog.pg_proc f WHERE f.oid OPERATOR(pg_catalog.=) o.oprcode::pg_catalog.oid)"
    " OFFSET 0) AS u)";

/// The text {1} of the function in pg_proc's row {0} with the types that it takes and returns: a
/// call runs the conditions of their domains.
constexpr std::string_view with_signature =
    "pg_catalog.concat_ws(' ', {1}, pg_catalog.oidvectortypes({0}.proargtypes),"
    " pg_catalog.pg_get_function_result({0}.oid))";

/// What the function of users in pg_proc's row {0} runs, as text. BEGIN ATOMIC ... END is kept as a
/// tree, and the source is empty then.
constexpr std::string_view what_it_runs =
    "CASE WHEN {0}.prosrc OPERATOR(pg_catalog.=) '' THEN pg_catalog.pg_get_functiondef({0}.oid)"
    " ELSE {0}.prosrc END";

/// Whether the function of users in pg_proc's row {0}, with the text {1}, may itself leave
/// something with its session. What EXECUTE runs may be anything.
constexpr std::string_view keeps_something =
    "{0}.provolatile OPERATOR(pg_catalog.=) 'v'"
    " OR {0}.proargdefaults::pg_catalog.text OPERATOR(pg_catalog.~) ':funcid'"
    " OR {1} OPERATOR(pg_catalog.~*)"
    " '(set_config|setseed|nextval|setval|advisory_(un)?lock|dblink_connect|_to_xml|ts_stat"
    "|ts_rewrite|[[:<:]]execute[[:>:]])' OR {2}";

/// Whether the function in pg_proc's row `p` tells what each server has of its own: counters, its
/// role, where a sequence stands. Of the builtin ones those that are not volatile.
constexpr std::string_view function_asks_of_server =
    "(p.proname OPERATOR(pg_catalog.~) '^pg_(stat_get_|show_all_settings$|get_replication_slots$)'"
    " OR {1} AND {0} OPERATOR(pg_catalog.~*) '(pg_stat_|pg_settings|pg_show_all_settings|pg_locks"
    "|pg_replication_slots|pg_is_in_recovery|pg_last_|pg_current_wal|pg_sequence"
    "|in_hot_standby|transaction_read_only|last_value(?![[:space:]]*[(])|is_called)')";

/// Whether the function of users in pg_proc's row `p` may open a cursor that outlives its call, or
/// is given one. What stands in quotes is no code there.
constexpr std::string_view uses_cursor =
    "('pg_catalog.refcursor'::pg_catalog.regtype::pg_catalog.oid OPERATOR(pg_catalog.=) ANY"
    " (ARRAY[p.prorettype] OPERATOR(pg_catalog.||) p.proargtypes::pg_catalog.oid[]"
    " OPERATOR(pg_catalog.||) p.proallargtypes)"
    " OR pg_catalog.regexp_replace(p.prosrc, '''[^'']*''', '''''', 'g') OPERATOR(pg_catalog.~*)"
    " '[[:<:]]open[[:space:]]+[[:alnum:]_$\".]+[[:space:]]*(;|[(]|(for|no|scroll)[[:>:]])')";

/// Whether the trigger's function in pg_proc's row `p` only computes, with nothing but builtin
/// functions: "NEW.updated_at := now()". What stands in strings and comments is no code there;
/// names in quotes other than plain fields (NEW."updatedAt"), backslashes and dollar quotes could
/// hide where these end.
constexpr std::string_view only_computes =
    "(EXISTS (SELECT 1 FROM pg_catalog.pg_language l WHERE l.oid OPERATOR(pg_catalog.=) p.prolang"
    " AND l.lanname OPERATOR(pg_catalog.=) 'plpgsql')"
    " AND pg_catalog.strpos(p.prosrc, pg_catalog.chr(92)) OPERATOR(pg_catalog.=) 0"
    " AND pg_catalog.regexp_replace(p.prosrc, '--[^' OPERATOR(pg_catalog.||) pg_catalog.chr(10)"
    " OPERATOR(pg_catalog.||) pg_catalog.chr(13) OPERATOR(pg_catalog.||)"
    " ']*|/[*]([^*]|[*]+[^*/])*[*]+/|''[^'']*''|[.]\"[[:alnum:]_]+\"', '''''', 'g')"
    " OPERATOR(pg_catalog.!~*) "
    "'[\"]|[$][[:alnum:]_]*[$]|[[:<:]](select|from|into|insert|update|delete|merge|truncate|copy"
    "|call|perform|execute|set|reset|discard|listen|unlisten|notify|load|prepare|deallocate|lock"
    "|create|alter|drop|open|operator)[[:>:]]'"
    " AND NOT EXISTS (SELECT 1 FROM {}"
    " WHERE q.oid OPERATOR(pg_catalog.>=) 16384::pg_catalog.oid OR q.proname"
    " OPERATOR(pg_catalog.~) '^(set_config|setseed|nextval|setval|pg_.*advisory.*)$'))";

/// Foreign keys that pass a change of the table `b` on have triggers of PostgreSQL's own, which
/// know the other table.
constexpr std::string_view cascades =
    "pg_catalog.pg_trigger k WHERE k.tgrelid OPERATOR(pg_catalog.=) b.relation"
    " AND (SELECT q.proname FROM pg_catalog.pg_proc q"
    " WHERE q.oid OPERATOR(pg_catalog.=) k.tgfoid)"
    " OPERATOR(pg_catalog.~) '^RI_FKey_(cascade|set)'";

/// Whether a cascade leads on: to a third table, to partitions, to default values. What runs there
/// isn't followed.
constexpr std::string_view cascades_on =
    "EXISTS (SELECT 1 FROM pg_catalog.pg_trigger k WHERE k.tgrelid OPERATOR(pg_catalog.=) "
    "b.relation"
    " AND (SELECT q.proname FROM pg_catalog.pg_proc q"
    " WHERE q.oid OPERATOR(pg_catalog.=) k.tgfoid)"
    " OPERATOR(pg_catalog.~) '^RI_FKey_(cascade|set)'"
    " AND ((SELECT q.proname FROM pg_catalog.pg_proc q"
    " WHERE q.oid OPERATOR(pg_catalog.=) k.tgfoid) OPERATOR(pg_catalog.~) '^RI_FKey_setdefault'"
    " OR EXISTS (SELECT 1 FROM pg_catalog.pg_inherits i"
    " WHERE i.inhparent OPERATOR(pg_catalog.=) k.tgconstrrelid OFFSET 0)"
    " OR EXISTS (SELECT 1 FROM pg_catalog.pg_trigger m"
    " WHERE m.tgrelid OPERATOR(pg_catalog.=) k.tgconstrrelid AND (SELECT q.proname"
    " FROM pg_catalog.pg_proc q WHERE q.oid OPERATOR(pg_catalog.=) m.tgfoid)"
    " OPERATOR(pg_catalog.~) '^RI_FKey_(cascade|set)' OFFSET 0)) OFFSET 0)";

/// What is run with each read of the relation `b`, as parse trees: the query of a view, the
/// conditions of row security. A materialized view has a query too, but is read as a table. In the
/// trees the numbers of builtin functions stand as well, of which pg_depend has no row; a name in a
/// tree can't look like a field, since blanks in names are escaped.
constexpr std::string_view trees =
    "SELECT r.ev_action::pg_catalog.text FROM pg_catalog.pg_class v JOIN pg_catalog.pg_rewrite r"
    " ON r.ev_class OPERATOR(pg_catalog.=) v.oid WHERE v.oid OPERATOR(pg_catalog.=) b.relation"
    " AND v.relkind OPERATOR(pg_catalog.=) 'v' AND r.ev_type OPERATOR(pg_catalog.=) '1' "
    "UNION ALL SELECT y.polqual::pg_catalog.text FROM pg_catalog.pg_class v"
    " JOIN pg_catalog.pg_policy y ON y.polrelid OPERATOR(pg_catalog.=) v.oid"
    " WHERE v.oid OPERATOR(pg_catalog.=) b.relation AND v.relrowsecurity"
    " AND (y.polcmd OPERATOR(pg_catalog.=) 'r' OR y.polcmd OPERATOR(pg_catalog.=) '*')";

/// The rows {2} of the functions in the trees {1} of the relations that the text {0} names.
constexpr std::string_view functions_behind_names =
    "(SELECT DISTINCT ARRAY[n.part[1], pg_catalog.lower(n.part[1])]::pg_catalog.name[]"
    " FROM pg_catalog.regexp_matches({0}, '[[:alnum:]_$]+', 'g') AS n(part)) AS word(names)"
    " CROSS JOIN LATERAL (SELECT r.oid FROM pg_catalog.pg_class r"
    " WHERE r.relname OPERATOR(pg_catalog.=) ANY (word.names) OFFSET 0) AS b(relation)"
    " CROSS JOIN LATERAL ({1} OFFSET 0) AS u(tree)"
    " CROSS JOIN LATERAL pg_catalog.regexp_matches(u.tree, 'funcid ([0-9]+) ', 'g') AS m(part){2}";

/// What is computed when a row of the table `b` is written, as parse trees: default values and
/// conditions, those of domains too, of triggers and of row security, the keys of indexes,
/// statistics (PostgreSQL 14 and later) and partitions. {0} are the parts of the type of the column
/// `a`.
constexpr std::string_view trees_of_writes =
    "SELECT d.adbin::pg_catalog.text FROM pg_catalog.pg_attrdef d"
    " WHERE d.adrelid OPERATOR(pg_catalog.=) b.relation "
    "UNION ALL SELECT k.conbin::pg_catalog.text FROM pg_catalog.pg_constraint k"
    " WHERE k.conrelid OPERATOR(pg_catalog.=) b.relation "
    "UNION ALL SELECT k.conbin::pg_catalog.text FROM pg_catalog.pg_attribute a"
    " CROSS JOIN LATERAL (SELECT c.conbin FROM pg_catalog.pg_constraint c"
    " WHERE c.contypid OPERATOR(pg_catalog.=) {0}"
    " UNION ALL SELECT y.typdefaultbin FROM pg_catalog.pg_type y"
    " WHERE y.oid OPERATOR(pg_catalog.=) a.atttypid OFFSET 0) AS k"
    " WHERE a.attrelid OPERATOR(pg_catalog.=) b.relation "
    "UNION ALL SELECT g.tgqual::pg_catalog.text FROM pg_catalog.pg_trigger g"
    " WHERE g.tgrelid OPERATOR(pg_catalog.=) b.relation "
    "UNION ALL SELECT u.tree::pg_catalog.text FROM pg_catalog.pg_policy y"
    " CROSS JOIN LATERAL (VALUES (y.polqual), (y.polwithcheck)) AS u(tree)"
    " WHERE y.polrelid OPERATOR(pg_catalog.=) b.relation "
    "UNION ALL SELECT pg_catalog.concat(x.indexprs, x.indpred) FROM pg_catalog.pg_index x"
    " WHERE x.indrelid OPERATOR(pg_catalog.=) b.relation "
    "UNION ALL SELECT pg_catalog.to_jsonb(x) OPERATOR(pg_catalog.->>) 'stxexprs'"
    " FROM pg_catalog.pg_statistic_ext x WHERE x.stxrelid OPERATOR(pg_catalog.=) b.relation "
    "UNION ALL SELECT x.partexprs::pg_catalog.text FROM pg_catalog.pg_partitioned_table x"
    " WHERE x.partrelid OPERATOR(pg_catalog.=) b.relation";

/// From the relations asked to all that are read with them: `below` holds partitions, inheritance
/// children and what the trees {0} read, `seen` their rows in pg_class, `called` the functions that
/// run with a read or a write. {1} are the trees of writes, {2} the cascades, {3} the parts of the
/// type `y`.
constexpr std::string_view relation_tables =
    "), below(item, relation) AS ("
    "SELECT item, relation FROM asked WHERE relation IS NOT NULL UNION "
    "SELECT b.item, m.relation FROM below b CROSS JOIN LATERAL ("
    "SELECT i.inhrelid FROM pg_catalog.pg_inherits i"
    " WHERE i.inhparent OPERATOR(pg_catalog.=) b.relation "
    "UNION ALL SELECT f.part[1]::pg_catalog.oid FROM ({0}) AS u(tree) CROSS JOIN LATERAL "
    "pg_catalog.regexp_matches(u.tree, ':relid ([0-9]+)', 'g') AS f(part)) AS m(relation)), "
    "trees(item, tree) AS (SELECT b.item, u.tree FROM below b CROSS JOIN LATERAL ({0})"
    " AS u(tree)), "
    "seen(item, kind, persistence, has_security, schema, name) AS (SELECT b.item, s.*"
    " FROM below b CROSS JOIN LATERAL (SELECT c.relkind, c.relpersistence, c.relrowsecurity,"
    " (SELECT n.nspname FROM pg_catalog.pg_namespace n"
    " WHERE n.oid OPERATOR(pg_catalog.=) c.relnamespace), c.relname FROM pg_catalog.pg_class c"
    " WHERE c.oid OPERATOR(pg_catalog.=) b.relation OFFSET 0) AS s), "
    "called(item, how, function) AS ("
    "SELECT v.item, 'read'::pg_catalog.text, f.part[1]::pg_catalog.oid FROM trees v"
    " CROSS JOIN LATERAL pg_catalog.regexp_matches(v.tree,"
    " ':(?:funcid|opfuncid|aggfnoid|winfnoid) ([0-9]+)', 'g') AS f(part) "
    // The conditions of a domain that a view casts to.
    "UNION SELECT v.item, 'read', f.part[1]::pg_catalog.oid FROM trees v CROSS JOIN LATERAL"
    " pg_catalog.regexp_matches(v.tree, ':resulttype ([0-9]{{5,}})', 'g') AS y(part)"
    " CROSS JOIN LATERAL (SELECT k.conbin::pg_catalog.text FROM pg_catalog.pg_constraint k"
    " WHERE k.contypid OPERATOR(pg_catalog.=) {3} OFFSET 0) AS u(tree)"
    " CROSS JOIN LATERAL pg_catalog.regexp_matches(u.tree, 'funcid ([0-9]+)', 'g') AS f(part) "
    // Casts that users have made from the type of a row or column, which no text has to name.
    "UNION SELECT b.item, 'cast', k.castfunc FROM below b CROSS JOIN LATERAL ("
    "SELECT c.castfunc FROM pg_catalog.pg_cast c WHERE c.castsource OPERATOR(pg_catalog.=) ANY"
    " (ARRAY(SELECT a.atttypid FROM pg_catalog.pg_attribute a"
    " WHERE a.attrelid OPERATOR(pg_catalog.=) b.relation AND a.attnum OPERATOR(pg_catalog.>) 0"
    " AND a.atttypid OPERATOR(pg_catalog.>=) 16384::pg_catalog.oid"
    " UNION ALL SELECT r.reltype FROM pg_catalog.pg_class r"
    " WHERE r.oid OPERATOR(pg_catalog.=) b.relation))"
    " AND c.castfunc OPERATOR(pg_catalog.>=) 16384::pg_catalog.oid OFFSET 0) AS k "
    "UNION SELECT b.item, 'value', f.part[1]::pg_catalog.oid FROM below b"
    " CROSS JOIN LATERAL ({1}) AS u(tree) CROSS JOIN LATERAL "
    "pg_catalog.regexp_matches(u.tree, ':(?:funcid|opfuncid) ([0-9]+)', 'g') AS f(part) "
    "UNION SELECT b.item, 'trigger', t.tgfoid FROM below b CROSS JOIN LATERAL ("
    "SELECT g.tgfoid FROM pg_catalog.pg_trigger g WHERE g.tgrelid OPERATOR(pg_catalog.=) ANY"
    " (ARRAY(SELECT b.relation UNION ALL SELECT k.tgconstrrelid FROM {2}))"
    " AND g.tgenabled OPERATOR(pg_catalog.<>) 'D' OFFSET 0) AS t) ";

/// Completes a test of pg_proc.probin: these libraries write nothing and leave no session state.
constexpr std::string_view is_stateless_library =
    "OPERATOR(pg_catalog.=) ANY (ARRAY['$libdir/uuid-ossp', '$libdir/pgcrypto'])";

/// What is so of the functions called. {0} is their row in pg_proc, {1} whether it leaves something
/// with its session, {2} what asks of the server, {3} what only computes, {8} and {9} what keeps
/// state in a value and what is seen to change the session, {10} what takes a lock, {11} tests for
/// a stateless library.
constexpr std::string_view rows_of_called =
    "SELECT c.item, x.what, NULL::pg_catalog.text FROM called c {0}"
    " CROSS JOIN LATERAL (SELECT c.how OPERATOR(pg_catalog.<>) 'trigger' AND {4} AND {1} AS leaves,"
    " {5} AS is_volatile OFFSET 0) AS j CROSS JOIN LATERAL (VALUES"
    " ('code of reads'::pg_catalog.text, c.how OPERATOR(pg_catalog.=) 'read'"
    " AND (j.leaves OR j.is_volatile AND {6}) OR c.how OPERATOR(pg_catalog.=) 'cast' AND j.leaves),"
    " ('sets', c.how OPERATOR(pg_catalog.=) 'read' AND (j.leaves OR j.is_volatile) AND {9}),"
    " ('code of writes', CASE WHEN c.how OPERATOR(pg_catalog.=) 'trigger' THEN {4} AND NOT {3}"
    " ELSE c.how OPERATOR(pg_catalog.=) 'value' AND (j.leaves OR {8})"
    " AND (p.probin {11}) IS NOT TRUE END),"
    " ('volatile', c.how OPERATOR(pg_catalog.=) 'read' AND j.is_volatile),"
    " ('locks', c.how OPERATOR(pg_catalog.=) 'read' AND {10}),"
    " ('server', c.how OPERATOR(pg_catalog.=) 'read' AND {2}),"
    " ('changing', c.how OPERATOR(pg_catalog.=) ANY ('{{read,cast}}') AND {7})) AS x(what, holds)"
    " WHERE x.holds GROUP BY c.item, x.what ";

/// What is so of the relations themselves. {0} are the cascades, {1} is the most tables, {2}
/// whether a cascade leads on.
constexpr std::string_view rows_of_relations =
    "UNION ALL SELECT b.item, 'catalog', NULL FROM asked b"
    " WHERE (SELECT c.relnamespace FROM pg_catalog.pg_class c"
    " WHERE c.oid OPERATOR(pg_catalog.=) b.relation)"
    " OPERATOR(pg_catalog.=) 'pg_catalog'::pg_catalog.regnamespace::pg_catalog.oid "
    "UNION ALL SELECT b.item, 'found', NULL FROM asked b WHERE b.relation IS NOT NULL "
    "UNION ALL SELECT s.item, x.what, NULL FROM seen s CROSS JOIN LATERAL (VALUES"
    " ('changing', s.schema OPERATOR(pg_catalog.=) 'pg_catalog'),"
    " ('server', s.kind OPERATOR(pg_catalog.=) 'S'), ('foreign', s.kind OPERATOR(pg_catalog.=) "
    "'f'),"
    " ('unlogged', s.persistence OPERATOR(pg_catalog.=) 'u'),"
    " ('temporary', s.persistence OPERATOR(pg_catalog.=) 't'), ('hidden', s.has_security))"
    " AS x(what, holds) WHERE x.holds GROUP BY s.item, x.what "
    "UNION ALL SELECT v.item, x.what, NULL FROM trees v CROSS JOIN LATERAL (VALUES"
    " ('locks', pg_catalog.strpos(v.tree, ':rowMarks ({{') OPERATOR(pg_catalog.>) 0),"
    // A text that is cast to a date or time may be 'now'.
    " ('changing', v.tree OPERATOR(pg_catalog.~) '[{{](SQLVALUEFUNCTION|TABLESAMPLECLAUSE)"
    "|:resulttype (1082|1083|1114|1184|1266) :resultcollid 0 :coerceformat'))"
    " AS x(what, holds) WHERE x.holds GROUP BY v.item, x.what "
    // A table owns a sequence (serial, identity), or has nextval() for a default value.
    "UNION ALL SELECT b.item, x.what, NULL FROM below b CROSS JOIN LATERAL (VALUES"
    " ('numbers', EXISTS (SELECT 1 FROM pg_catalog.pg_depend d"
    " WHERE d.refclassid OPERATOR(pg_catalog.=) 'pg_catalog.pg_class'::pg_catalog.regclass"
    " AND d.refobjid OPERATOR(pg_catalog.=) b.relation"
    " AND d.classid OPERATOR(pg_catalog.=) d.refclassid AND (SELECT s.relkind"
    " FROM pg_catalog.pg_class s WHERE s.oid OPERATOR(pg_catalog.=) d.objid)"
    " OPERATOR(pg_catalog.=) 'S' OFFSET 0)"
    " OR EXISTS (SELECT 1 FROM pg_catalog.pg_attrdef d"
    " WHERE d.adrelid OPERATOR(pg_catalog.=) b.relation"
    " AND pg_catalog.strpos(d.adbin::pg_catalog.text, ':funcid 1574 ')"
    " OPERATOR(pg_catalog.>) 0 OFFSET 0)),"
    " ('cascade', EXISTS (SELECT 1 FROM {0} OFFSET 0)), ('deep cascade', {2}),"
    // Bit 16 of tgtype is UPDATE. Before PostgreSQL 15, a row that leaves a partition is deleted.
    " ('cascade of updates', EXISTS (SELECT 1 FROM {0} AND ((k.tgtype::pg_catalog.int4"
    " OPERATOR(pg_catalog.&) 16) OPERATOR(pg_catalog.<>) 0 OR (SELECT c.relispartition"
    " FROM pg_catalog.pg_class c WHERE c.oid OPERATOR(pg_catalog.=) b.relation)) OFFSET 0)),"
    " ('code of writes', EXISTS (SELECT 1 FROM pg_catalog.pg_rewrite r"
    " WHERE r.ev_class OPERATOR(pg_catalog.=) b.relation"
    " AND r.ev_type OPERATOR(pg_catalog.<>) '1' OFFSET 0)))"
    " AS x(what, holds) WHERE x.holds GROUP BY b.item, x.what "
    "UNION ALL (SELECT s.item, 'table', s.schema::pg_catalog.text OPERATOR(pg_catalog.||) '.'"
    " OPERATOR(pg_catalog.||) s.name::pg_catalog.text FROM seen s LIMIT {1})";

/// What is so of functions that the text names itself: {0} leads from the names to their rows `p`
/// in pg_proc and `n` in pg_namespace. A name may mean something in the schemas of search_path.
constexpr std::string_view rows_of_functions =
    ") AS w(item, schema, name) {0}"
    " CROSS JOIN LATERAL (VALUES ('leaves'::pg_catalog.text, {1} AND {2}), ('cursor', {1} AND {3}),"
    " ('server', {1} AND {4}), ('volatile', {5}), ('changing', {6}), ('sets', {1} AND {7}),"
    " ('locks', {1} AND {8}), ('found', true)) AS x(what, holds) WHERE x.holds"
    " AND CASE WHEN w.schema IS NULL THEN n.nspname OPERATOR(pg_catalog.=) ANY"
    " (pg_catalog.current_schemas(true)) ELSE n.nspname OPERATOR(pg_catalog.=) w.schema END"
    " GROUP BY w.item, x.what";

constexpr std::string_view namespace_row =
    " CROSS JOIN LATERAL (SELECT s.nspname FROM pg_catalog.pg_namespace s"
    " WHERE s.oid OPERATOR(pg_catalog.=) {} OFFSET 0) AS n";

std::string function_source()
{
    return fmt::format(fmt::runtime(function_row), "p", "f.proname OPERATOR(pg_catalog.=) w.name") +
           fmt::format(fmt::runtime(namespace_row), "p.pronamespace");
}

std::string operator_source()
{
    return "JOIN pg_catalog.pg_operator o ON o.oprname OPERATOR(pg_catalog.=) w.name" +
           fmt::format(fmt::runtime(namespace_row), "o.oprnamespace") +
           function_with("p", "o.oprcode::pg_catalog.oid");
}

/// A cast without a function of its own goes through the type's input function. One to a domain
/// runs the functions of its conditions, too.
std::string cast_source()
{
    return "JOIN pg_catalog.pg_type y ON y.typname OPERATOR(pg_catalog.=) w.name" +
           fmt::format(fmt::runtime(namespace_row), "y.typnamespace") +
           " LEFT JOIN pg_catalog.pg_cast c ON c.casttarget OPERATOR(pg_catalog.=) y.oid"
           " CROSS JOIN LATERAL pg_catalog.unnest("
           "ARRAY[c.castfunc, y.typinput::pg_catalog.oid] OPERATOR(pg_catalog.||) ARRAY("
           "SELECT f.part[1]::pg_catalog.oid FROM pg_catalog.pg_constraint k CROSS JOIN LATERAL "
           "pg_catalog.regexp_matches(k.conbin::pg_catalog.text, ':funcid ([0-9]+)', 'g')"
           " AS f(part) WHERE k.contypid OPERATOR(pg_catalog.=) " +
           fmt::format(fmt::runtime(parts_of_type), "y.oid") + ")) AS u(function)" +
           function_with("p", "u.function");
}

std::string text_of_function(std::string_view row)
{
    return fmt::format(fmt::runtime(what_it_runs), row);
}

/// Whether the function of users in pg_proc's row `p` may leave something with its session.
/// PostgreSQL lets one that isn't volatile call those that are: it does what it calls does. Of what
/// that one calls in turn the name is enough.
std::string leaves_state()
{
    const auto keeps = [](std::string_view row) {
        const auto text = text_of_function(row);
        return fmt::format(fmt::runtime(keeps_something), row, text,
                           fmt::format(fmt::runtime(runs_code_unnamed),
                                       fmt::format(fmt::runtime(with_signature), row, text),
                                       names_that_keep_state,
                                       fmt::format(fmt::runtime(parts_of_type), "y.oid")));
    };
    const auto calls = [](std::string_view row, std::string_view other, std::string_view what) {
        return fmt::format("EXISTS (SELECT 1 FROM {} WHERE {}.oid OPERATOR(pg_catalog.>=)"
                           " 16384::pg_catalog.oid AND {}.oid OPERATOR(pg_catalog.<>) {}.oid"
                           " AND ({}))",
                           functions_called_by(text_of_function(row), other), other, other, row,
                           what);
    };
    const auto deeper = fmt::format("{} OR {}", keeps("q"), calls("q", "r", "true"));
    return fmt::format("({} OR {} OR {})", keeps("p"), calls("p", "q", deeper),
                       fmt::format(fmt::runtime(aggregates_with), keeps("q")));
}

/// Of pg_proc's row `p`, whatever it is declared to be. Of what its calls call in turn the name is
/// enough.
std::string may_answer_otherwise()
{
    const auto looks = [](std::string_view row) {
        return fmt::format(fmt::runtime(reads_outside_arguments), text_of_function(row));
    };
    const auto changes = [](std::string_view row) {
        return fmt::format(fmt::runtime(is_changing), row);
    };
    const auto by_calls = fmt::format(
        "EXISTS (SELECT 1 FROM {} WHERE {} OR q.oid OPERATOR(pg_catalog.>=) 16384::pg_catalog.oid"
        " AND q.oid OPERATOR(pg_catalog.<>) p.oid AND ({} OR EXISTS (SELECT 1 FROM {} WHERE {}"
        " OR r.oid OPERATOR(pg_catalog.>=) 16384::pg_catalog.oid"
        " AND r.oid OPERATOR(pg_catalog.<>) q.oid)))",
        functions_called_by(text_of_function("p"), "q"), changes("q"), looks("q"),
        functions_called_by(text_of_function("q"), "r"), changes("r"));
    return fmt::format(
        "({} OR {} OR {} AND ({} OR {}))", changes("p"),
        fmt::format(fmt::runtime(aggregates_with), "q.provolatile OPERATOR(pg_catalog.<>) 'i'"),
        is_of_users, looks("p"), by_calls);
}

/// Whether `condition` holds for the text of the function in pg_proc's row `p`, of one that it
/// calls by name, or of one in a view or policy that it names. The source of a builtin function is
/// its name.
std::string is_seen_in_code(std::string_view condition)
{
    const auto holds = [condition](std::string_view row) {
        return fmt::format(fmt::runtime(condition), text_of_function(row));
    };
    const auto text = text_of_function("p");
    return fmt::format(
        "({0} OR {1} AND (EXISTS (SELECT 1 FROM {2} WHERE q.oid OPERATOR(pg_catalog.>=)"
        " 16384::pg_catalog.oid AND {4}) OR EXISTS (SELECT 1 FROM {3} WHERE {4})))",
        holds("p"), is_of_users, functions_called_by(text, "q"),
        fmt::format(fmt::runtime(functions_behind_names), text, trees,
                    function_with("q", "m.part[1]::pg_catalog.oid")),
        holds("q"));
}

/// Whether the function in pg_proc's row `p` is volatile, or is seen to act like one.
std::string acts_as_volatile()
{
    return fmt::format("({} OR {} AND {})", is_volatile, is_of_users,
                       is_seen_in_code(notifies_or_writes));
}

std::string asks_of_server()
{
    return fmt::format(fmt::runtime(function_asks_of_server), text_of_function("p"), is_of_users);
}

/// `text` as a string literal: E'' reads the same whatever standard_conforming_strings is.
std::string literal(std::string_view text)
{
    std::string quoted;
    if (text.find('\\') != std::string_view::npos) quoted += 'E';
    quoted += '\'';
    for (const char c : text) {
        if (c == '\'' || c == '\\') quoted += c;
        quoted += c;
    }
    return quoted + '\'';
}

std::string identifier(std::string_view name)
{
    std::string quoted{'"'};
    for (const char c : name) {
        if (c == '"') quoted += c;
        quoted += c;
    }
    return quoted + '"';
}

/// Calls `use(schema, name)` for each reading of a name: an empty schema is none.
template <class Use>
void for_each_reading(std::string_view name, Use use)
{
    use(std::string_view{}, name);
    for (auto dot = name.find('.'); dot != std::string_view::npos; dot = name.find('.', dot + 1)) {
        if (dot > 0 && dot + 1 < name.size()) use(name.substr(0, dot), name.substr(dot + 1));
    }
}

/// The oids of the relations asked. to_regclass alone knows the whole rule of search_path; with a
/// schema the catalog answers without the errors that to_regclass has for schemas out of bounds.
std::string relations_asked(std::span<const catalog_name> names)
{
    std::string sql;
    for (std::size_t i = 0; i < names.size(); ++i) {
        if (names[i].kind != name_kind::relation) continue;
        for_each_reading(names[i].name, [&](std::string_view schema, std::string_view name) {
            if (!sql.empty()) sql += " UNION ALL ";
            if (schema.empty()) {
                sql += fmt::format("SELECT {}, pg_catalog.to_regclass({})::pg_catalog.oid", i,
                                   literal(identifier(name)));
                return;
            }
            sql += fmt::format(
                "SELECT {}, c.oid FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n"
                " ON n.oid OPERATOR(pg_catalog.=) c.relnamespace"
                " WHERE n.nspname OPERATOR(pg_catalog.=) {}::pg_catalog.name"
                " AND c.relname OPERATOR(pg_catalog.=) {}::pg_catalog.name",
                i, literal(schema), literal(name));
        });
    }
    return sql;
}

/// The names of one kind as a VALUES list: item, schema, name.
std::string wanted(std::span<const catalog_name> names, name_kind kind)
{
    std::string rows;
    for (std::size_t i = 0; i < names.size(); ++i) {
        if (names[i].kind != kind) continue;
        for_each_reading(names[i].name, [&](std::string_view schema, std::string_view name) {
            rows += fmt::format(
                "{}({}, {}::pg_catalog.name, {}::pg_catalog.name)", rows.empty() ? "" : ", ", i,
                schema.empty() ? std::string{"NULL"} : literal(schema), literal(name));
        });
    }
    return rows;
}

/// What is asked about the relations, and about all behind them.
std::string make_relation_sql()
{
    const auto computes =
        fmt::format(fmt::runtime(only_computes), functions_called_by("p.prosrc", "q"));
    return fmt::format(
               fmt::runtime(rows_of_called), function_with("p", "c.function"), leaves_state(),
               asks_of_server(), computes, is_of_users, acts_as_volatile(), keeps_state(),
               may_answer_otherwise(), fmt::format(fmt::runtime(value_keeps_state), keeps_state()),
               is_seen_in_code(sets_state), is_seen_in_code(takes_lock), is_stateless_library) +
           fmt::format(fmt::runtime(rows_of_relations), cascades,
                       catalog_question::table_count_max + 1, cascades_on);
}

/// What follows the names of functions, which `source` leads to.
std::string make_function_sql(const std::string& source)
{
    return fmt::format(fmt::runtime(rows_of_functions), source, is_of_users, leaves_state(),
                       uses_cursor, asks_of_server(), acts_as_volatile(), may_answer_otherwise(),
                       is_seen_in_code(sets_state), is_seen_in_code(takes_lock));
}

/// Two fields: the language and the source of the function of users in pg_proc's row `f`. In a
/// stateless library, which {} tests for, the name of a function stands for its source.
constexpr std::string_view source_fields =
    "CASE WHEN f.probin {} THEN 'sql'"
    " WHEN f.oid OPERATOR(pg_catalog.<) 16384::pg_catalog.oid OR f.prosecdef"
    " OR f.proconfig IS NOT NULL OR f.prosrc OPERATOR(pg_catalog.=) ''"
    " OR pg_catalog.length(f.prosrc) OPERATOR(pg_catalog.>) 100000 THEN ''"
    " ELSE (SELECT l.lanname::pg_catalog.text FROM pg_catalog.pg_language l"
    " WHERE l.oid OPERATOR(pg_catalog.=) f.prolang) END,"
    " pg_catalog.concat_ws(E'\\n(', pg_catalog.left(f.prosrc, 100000),"
    " pg_catalog.pg_get_function_arguments(f.oid), pg_catalog.pg_get_function_result(f.oid))";

/// Behind relations: {0} are the fields, {1} whether the builtin function in pg_proc's row `p`
/// keeps something, {2} the same in a value. A rule is no function.
constexpr std::string_view sources_behind =
    "SELECT c.item, {0} FROM called c CROSS JOIN LATERAL (SELECT p.* FROM pg_catalog.pg_proc p"
    " WHERE p.oid OPERATOR(pg_catalog.=) c.function AND"
    " (p.oid OPERATOR(pg_catalog.>=) 16384::pg_catalog.oid"
    " OR c.how OPERATOR(pg_catalog.=) 'read' AND {1} OR {2}) OFFSET 0) AS f "
    "UNION ALL SELECT b.item, '', '' FROM below b WHERE EXISTS (SELECT 1 FROM "
    "pg_catalog.pg_rewrite r"
    " WHERE r.ev_class OPERATOR(pg_catalog.=) b.relation"
    " AND r.ev_type OPERATOR(pg_catalog.<>) '1' OFFSET 0)";

/// Of functions by their names: {0} are the fields, {1} the names.
constexpr std::string_view sources_of =
    "SELECT w.item, {0} FROM (VALUES {1}) AS w(item, schema, name)"
    " JOIN pg_catalog.pg_proc f ON f.proname OPERATOR(pg_catalog.=) w.name"
    " WHERE f.oid OPERATOR(pg_catalog.>=) 16384::pg_catalog.oid"
    " AND (SELECT CASE WHEN w.schema IS NULL THEN n.nspname OPERATOR(pg_catalog.=) ANY"
    " (pg_catalog.current_schemas(true)) ELSE n.nspname OPERATOR(pg_catalog.=) w.schema END"
    " FROM pg_catalog.pg_namespace n WHERE n.oid OPERATOR(pg_catalog.=) f.pronamespace)";

/// What a field may call: functions of users that take one argument, except IMMUTABLE ones in C.
/// {0} is the item, {1} tests the schema.
constexpr std::string_view field_candidates =
    "SELECT {0}, 'candidate', p.proname::pg_catalog.text FROM pg_catalog.pg_proc p"
    " WHERE p.oid OPERATOR(pg_catalog.>=) 16384::pg_catalog.oid"
    " AND p.pronargs OPERATOR(pg_catalog.>) 0"
    " AND (p.pronargs OPERATOR(pg_catalog.-) p.pronargdefaults) OPERATOR(pg_catalog.<=) 1"
    " AND (p.provolatile OPERATOR(pg_catalog.<>) 'i' OR p.probin IS NULL) AND p.pronamespace {1}";
/// What an operator may call besides builtin functions. One that is named like a builtin operator
/// concerns most statements, so its code is looked into: {2} is the row of its function, {3}
/// whether that can change anything about a statement.
constexpr std::string_view symbol_candidates =
    "SELECT {0}, 'candidate', o.oprname::pg_catalog.text FROM pg_catalog.pg_operator o{2}"
    " WHERE o.oid OPERATOR(pg_catalog.>=) 16384::pg_catalog.oid AND o.oprnamespace {1}"
    " AND (p.provolatile OPERATOR(pg_catalog.<>) 'i' OR p.probin IS NULL AND ({3}))";

std::string candidates_sql(std::size_t item, std::string_view implicit)
{
    constexpr std::string_view is_on_path =
        "OPERATOR(pg_catalog.=) ANY (ARRAY(SELECT n.oid FROM pg_catalog.pg_namespace n WHERE"
        " n.nspname OPERATOR(pg_catalog.=) ANY (pg_catalog.current_schemas(true))))";
    if (implicit == implicit_fields)
        return fmt::format(fmt::runtime(field_candidates), item, is_on_path);
    static const auto function = function_with("p", "o.oprcode::pg_catalog.oid");
    static const auto matters = may_answer_otherwise() + " OR " + leaves_state();
    return fmt::format(fmt::runtime(symbol_candidates), item, is_on_path, function, matters);
}

/// The relations asked, and all that is read and called with them: the start of a question.
std::string behind_relations(const std::string& asked)
{
    static const auto of_writes = fmt::format(
        fmt::runtime(trees_of_writes), fmt::format(fmt::runtime(parts_of_type), "a.atttypid"));
    static const auto tables =
        fmt::format(fmt::runtime(relation_tables), trees, of_writes, cascades,
                    fmt::format(fmt::runtime(parts_of_type), "y.part[1]::pg_catalog.oid"));
    return "WITH RECURSIVE asked(item, relation) AS (" + asked + tables;
}

}  // namespace

std::string sources_sql(std::span<const catalog_name> names)
{
    const auto fields = fmt::format(fmt::runtime(source_fields), is_stateless_library);
    std::string sql;
    if (const auto asked = relations_asked(names); !asked.empty()) {
        sql = behind_relations(asked) +
              fmt::format(fmt::runtime(sources_behind), fields, keeps_state(),
                          fmt::format(fmt::runtime(value_keeps_state), keeps_state()));
    }
    if (const auto asked = wanted(names, name_kind::function); !asked.empty()) {
        if (!sql.empty()) sql += " UNION ALL ";
        sql += fmt::format(fmt::runtime(sources_of), fields, asked);
    }
    return sql;
}

std::string catalog_sql(std::span<const catalog_name> names)
{
    // Made once: together they are ten thousand bytes, and the same for all names.
    static const auto of_relations = make_relation_sql();
    static const auto of_functions = make_function_sql(function_source());
    static const auto of_operators = make_function_sql(operator_source());
    static const auto of_casts = make_function_sql(cast_source());
    std::string sql;
    if (const auto asked = relations_asked(names); !asked.empty())
        sql.append(behind_relations(asked)).append(of_relations);
    const auto add = [&](name_kind kind, const std::string& rest) {
        const auto rows = wanted(names, kind);
        if (rows.empty()) return;
        if (!sql.empty()) sql += " UNION ALL ";
        sql.append("SELECT w.item, x.what, NULL::pg_catalog.text FROM (VALUES ")
            .append(rows)
            .append(rest);
    };
    add(name_kind::function, of_functions);
    add(name_kind::operator_, of_operators);
    add(name_kind::cast_type, of_casts);
    for (std::size_t i = 0; i < names.size(); ++i) {
        if (names[i].kind != name_kind::implicit) continue;
        if (!sql.empty()) sql += " UNION ALL ";
        sql += candidates_sql(i, names[i].name);
    }
    if (!sql.empty())
        sql.append(" UNION ALL SELECT 0, 'namespace', ").append(namespace_signature_sql);
    return sql;
}

}  // namespace pgtorii::routing
