-- What a read of the relations $1 involves. Expressions stay trees, because deparsing would lock their table.
SELECT key, r.*
FROM unnest($1::oid[]) AS key, LATERAL (
    SELECT xmin, relname, relnamespace, reltype, relkind, relpersistence, relrowsecurity, relhassubclass,
           relowner, relacl, reloptions
    FROM pg_class WHERE oid = key OFFSET 0) AS c, LATERAL (
    SELECT 'relation', reltype, concat((SELECT nspname FROM pg_namespace WHERE oid = relnamespace), '.', relname),
           concat(relkind, relpersistence, relrowsecurity, hashtext(concat(relacl, reloptions)), ' ',
                  pg_get_userbyid(relowner)),
           -- GROUP BY may rely on the primary key.
           concat(c.xmin, (SELECT true FROM pg_index WHERE indrelid = key AND indisprimary LIMIT 1))
    UNION ALL
    -- The server's caches may not know yet that it is a partition.
    SELECT CASE WHEN relkind IN ('r', 'p', 'f') THEN 'in tree' ELSE 'dependent' END,
           pg_partition_root(coalesce(parent, key))::oid, '', '', ''
    FROM (SELECT (SELECT inhparent FROM pg_inherits WHERE inhrelid = key LIMIT 1) OFFSET 0) AS i(parent)
    WHERE relhassubclass OR relkind NOT IN ('r', 'v', 'm') OR parent IS NOT NULL
    UNION ALL
    -- The types after 16384 are user-defined. The others are regclass and its like.
    SELECT 'columns', 0, sum(xmin::text::int8)::text,
           string_agg(atttypid::text, ' ') FILTER (WHERE atttypid >= 16384
               OR atttypid = ANY ('{24,2202,2203,2204,2205,2206,2210,2211}')), ''
    FROM pg_attribute WHERE attrelid = key AND attnum > 0
    UNION ALL
    SELECT 'expression', 0, '', ev_action::text, ''
    FROM pg_rewrite WHERE relkind = 'v' AND ev_class = key AND ev_type = '1'
    UNION ALL
    SELECT 'expression', 0, '', polqual::text, ''
    FROM pg_policy WHERE relrowsecurity AND polrelid = key AND polcmd IN ('r', '*')
    UNION ALL (
    WITH RECURSIVE descendant AS (
        SELECT key AS oid, true AS has_children, NULL AS name, NULL AS kind, NULL AS version WHERE relhassubclass
        UNION
        SELECT child.* FROM descendant, LATERAL (
            SELECT inhrelid, xmin AS attached FROM pg_inherits
            WHERE has_children AND inhparent = descendant.oid OFFSET 0) AS i, LATERAL (
            SELECT oid, relhassubclass,
                   concat((SELECT nspname FROM pg_namespace WHERE oid = relnamespace), '.', relname) COLLATE "default",
                   concat(relkind, relpersistence), concat(xmin, ' ', attached)
            FROM pg_class WHERE oid = inhrelid AND relpersistence <> 't' OFFSET 0) AS child)
    SELECT 'descendant', oid, name, kind, version FROM descendant WHERE oid <> key) OFFSET 0) AS r
