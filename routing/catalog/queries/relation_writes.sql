-- What a write to the relations $1 runs, in them or in their partitions and inheritance children.
WITH RECURSIVE family(key, member) AS (
    SELECT key, key FROM unnest($1::oid[]) AS key
    UNION
    SELECT key, inhrelid FROM family, LATERAL (SELECT inhrelid FROM pg_inherits WHERE inhparent = member OFFSET 0) AS i)
SELECT key, CASE WHEN count(*) > 1 OR (SELECT true FROM pg_inherits WHERE inhrelid = key LIMIT 1) THEN 'in tree' ELSE 'relation' END,
       0::oid, (SELECT relname::text FROM pg_class WHERE oid = key) COLLATE "default", sum(member::int8)::text, ''
FROM family GROUP BY key
UNION
SELECT key, r.*, ''
FROM family, (SELECT NULL::pg_node_tree AS stxexprs) AS before_version_14, LATERAL (
    SELECT 'default', 0::oid, '', adbin::text FROM pg_attrdef WHERE adrelid = member
    UNION ALL
    SELECT 'column', atttypid, '', attidentity::text
    FROM pg_attribute WHERE attrelid = member AND attnum > 0 AND (atttypid >= 16384 OR attidentity <> '')
    UNION ALL
    SELECT 'expression', 0, '', conbin::text FROM pg_constraint WHERE conrelid = member AND conbin IS NOT NULL
    UNION ALL
    SELECT 'expression', 0, '', concat(indexprs, indpred)
    FROM pg_index WHERE indrelid = member AND coalesce(indexprs, indpred) IS NOT NULL
    UNION ALL
    SELECT 'expression', 0, '', stxexprs::text FROM pg_statistic_ext WHERE stxrelid = member
    UNION ALL
    SELECT 'expression', 0, '', concat(polqual, polwithcheck) FROM pg_policy WHERE member = key AND polrelid = key
    UNION ALL
    -- A partition checks the keys of its ancestors. The server's caches may not know yet that it is one.
    SELECT 'expression', 0, '', partexprs::text FROM pg_partitioned_table
    WHERE partrelid = ANY (member || ARRAY(SELECT pg_partition_ancestors(inhparent)::oid FROM pg_inherits
                                           WHERE member = key AND inhrelid = key))
    UNION ALL
    -- TRUNCATE follows a foreign key even if its triggers are disabled.
    SELECT CASE WHEN tgfoid >= 16384 THEN 'trigger' ELSE 'built-in trigger' END,
           CASE WHEN tgfoid >= 16384 THEN tgfoid ELSE tgconstrrelid END,
           CASE WHEN tgfoid >= 16384 THEN concat(tgdeferrable, tgtype) ELSE tgfoid::regproc::text END, tgqual::text
    FROM pg_trigger WHERE tgrelid = member AND (tgenabled <> 'D' OR tgfoid < 16384)
    UNION ALL
    SELECT 'rule', 0, ev_type::text, concat(ev_qual, ' ', ev_action)
    FROM pg_rewrite WHERE member = key AND ev_class = key AND ev_type <> '1'
    UNION ALL
    SELECT 'refresh', 0, pg_get_userbyid(relowner), (SELECT min(ev_action::text) FROM pg_rewrite WHERE ev_class = key)
    FROM pg_class WHERE member = key AND oid = key AND relkind = 'm' OFFSET 0) AS r
