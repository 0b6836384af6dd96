-- Names one object whose code may leave session state although no statement calls it by name: a trigger, view, default,
-- policy, constraint, operator or cast, a function in column notation, or an overload of a built-in function. The
-- sources are only searched, so a match proves nothing. The OIDs are those of setseed(), set_config() and the functions
-- that take a session-level advisory lock.
SET LOCAL search_path = pg_catalog, pg_temp;
SET LOCAL jit = off;
WITH RECURSIVE trees AS (
    SELECT t.*
    FROM (SELECT NULL::pg_node_tree AS prosqlbody) AS before_version_14, LATERAL (
        SELECT tableoid, oid, concat(prosqlbody, proargdefaults) FROM pg_proc
        UNION ALL SELECT tableoid, oid, ev_action::text FROM pg_rewrite
        UNION ALL SELECT tableoid, oid, concat(polqual, polwithcheck) FROM pg_policy
        UNION ALL SELECT tableoid, oid, adbin::text FROM pg_attrdef
        UNION ALL SELECT tableoid, oid, conbin::text FROM pg_constraint
        UNION ALL SELECT tableoid, oid, tgqual::text FROM pg_trigger) AS t(class, oid, tree)
    WHERE oid >= 16384::oid AND tree ~ ':funcid (1599|2078|288[0-36-9]) '
), sources AS (
    SELECT oid, lower(proname) AS name, lower(prosrc) AS source FROM pg_proc WHERE oid >= 16384::oid AND probin IS NULL
), functions AS (
    SELECT oid, name FROM sources
    WHERE oid IN (SELECT oid FROM trees WHERE class = 'pg_proc'::regclass)
       OR source ~ $$advisory_lock|setseed|dblink_connect|pg_temp\.|\mwith\s+hold\M$$
       OR source ~ $$\mset_config\s*\((?![^;()]*,\s*true\s*\))$$
       OR source ~ $$\mtemp(orary)?\s+(table|view|sequence)\M(?![^;]*on\s+commit\s+drop)$$
       OR source ~ ($$(^|;|--[^\n]*\n|\*/|\m(begin|then|else|loop)\M|\mexecute\s+(format\s*\(\s*)?e?('|[$]\w*[$]))\s*$$
                    || $$(set\s+(?!local\M|constraints\M|transaction\M|\s)|(reset|listen|prepare|load)\s)$$)
    UNION
    SELECT caller.oid, caller.name FROM functions JOIN sources AS caller ON strpos(caller.source, functions.name) > 0
)
SELECT pg_describe_object(class, oid, 0)
FROM (
    SELECT class, oid FROM trees WHERE class <> 'pg_proc'::regclass
    UNION ALL
    SELECT classid, objid FROM pg_depend
    WHERE refclassid = 'pg_proc'::regclass AND refobjid IN (SELECT oid FROM functions)
    UNION ALL
    SELECT tableoid, oid FROM pg_proc AS own
    WHERE oid IN (SELECT oid FROM functions)
      AND (EXISTS (SELECT FROM pg_type WHERE oid = own.proargtypes[0] AND typtype = 'c')
           OR EXISTS (SELECT FROM pg_proc WHERE proname = own.proname AND oid < 16384::oid AND prokind = 'f'))) AS found
LIMIT 1
