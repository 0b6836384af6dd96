-- The code behind all permanent relations and types of users, each function once. "read" and "write" rows have the
-- OID of a function that an expression calls. "opaque" stands for code that this summary cannot describe: a rule, or a
-- view that could update pg_settings. A "sequence" row stands for all sequences that views and policies use. Beyond the
-- limit here, "too many" tells that the other rows are incomplete.
WITH code AS (
    SELECT * FROM (
        SELECT CASE WHEN ev_type = '1' THEN 'read' ELSE 'opaque' END, ev_class, ev_action::text, 0::oid, ''
        FROM pg_rewrite WHERE oid >= 16384
        UNION ALL SELECT 'read', polrelid, concat(polqual, polwithcheck), 0, '' FROM pg_policy WHERE oid >= 16384
        UNION ALL SELECT 'write', adrelid, adbin::text, 0, '' FROM pg_attrdef WHERE oid >= 16384
        UNION ALL
        SELECT CASE WHEN contype = 'f' THEN 'cascade' WHEN contypid = 0 THEN 'write' ELSE 'read' END, conrelid,
               conbin::text, 0, ''
        FROM pg_constraint
        WHERE oid >= 16384 AND (conbin IS NOT NULL OR confdeltype IN ('c', 'n', 'd') OR confupdtype IN ('c', 'n', 'd'))
        UNION ALL
        SELECT 'write', indrelid, concat(indexprs, indpred), 0, ''
        FROM pg_index WHERE indexrelid >= 16384 AND coalesce(indexprs, indpred) IS NOT NULL
        UNION ALL
        SELECT 'write', partrelid, partexprs::text, 0, '' FROM pg_partitioned_table WHERE partrelid >= 16384
        UNION ALL
        SELECT 'write', s.* FROM (SELECT NULL::pg_node_tree AS stxexprs) AS before_version_14, LATERAL (
            SELECT stxrelid, stxexprs::text, 0, text '' FROM pg_statistic_ext WHERE oid >= 16384) AS s
        UNION ALL
        SELECT 'trigger', tgrelid, tgqual::text, tgfoid, concat(tgdeferrable, tgtype)
        FROM pg_trigger WHERE oid >= 16384 AND tgenabled <> 'D' AND (tgfoid >= 16384 OR tgqual IS NOT NULL)
        UNION ALL
        SELECT 'read', 0, concat(typdefaultbin, ' :funcid ', typinput::oid), 0, ''
        FROM pg_type WHERE oid >= 16384 AND (typinput::oid >= 16384 OR typdefaultbin IS NOT NULL)
    ) AS c (what, relation, tree, function, events) LIMIT 20001
), size AS (
    SELECT count(*) FROM code
), calls (what, label, call, name, relation) AS (
    SELECT what, CASE WHEN what = 'read' THEN 'read' ELSE 'write' END,
           split_part(unnest((string_to_array(replace(tree, 'fnoid ', 'funcid '), 'funcid '))[2:]), ' ', 1), '', relation
    FROM code
    UNION ALL SELECT what, what, function::text, events, relation FROM code WHERE function >= 16384
    UNION ALL
    SELECT what, what, '0', pg_get_userbyid((SELECT relowner FROM pg_class WHERE oid = relation))::text, relation
    FROM code WHERE what = 'cascade'
    UNION ALL
    SELECT what, 'opaque', '0', '', relation FROM code
    WHERE what = 'opaque' OR strpos(tree, (SELECT concat(':relid ', 'pg_settings'::regclass::oid, ' '))) > 0)
-- Thousands of relations have the same few calls, so they are grouped first. One permanent relation suffices.
SELECT DISTINCT '', label, substring(left(call, 10) FROM '^[0-9]+')::oid, name, '', ''
FROM (
    SELECT call COLLATE "C", name COLLATE "C", what COLLATE "C", label COLLATE "C", array_agg(relation) AS relations
    FROM calls WHERE (SELECT count <= 20000 FROM size) GROUP BY 1, 2, 3, 4 OFFSET 0) AS grouped
WHERE (SELECT true FROM unnest(relations) AS relation
       WHERE relation = 0 OR (SELECT relpersistence <> 't' AND (relkind <> 'm' OR what <> 'read')
                              FROM pg_class WHERE oid = relation) LIMIT 1)
UNION ALL (
    SELECT '', 'sequence', oid, '', '', '' FROM pg_class
    WHERE relkind = 'S' AND relpersistence <> 't' AND oid IN (
        SELECT refobjid FROM pg_depend
        WHERE refclassid = 'pg_class'::regclass AND classid IN ('pg_rewrite'::regclass, 'pg_policy'::regclass))
    ORDER BY oid LIMIT 1)
UNION ALL
-- The last column tells how expensive this query is. It is rounded, because it is part of the entry's version.
SELECT '', CASE WHEN count > 20000 THEN 'too many' ELSE 'complete' END, 0, '', '', (count / 1000 * 1000)::text FROM size
