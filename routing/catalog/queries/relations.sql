-- What a read of the relations $1 involves, and what a write runs for those that are also in $2. That includes their
-- partitions and inheritance children. Rows that concern only writes have "write" in the last column.
-- Expressions stay trees, because deparsing would lock their table. The flags of pg_class spare most index scans.
WITH RECURSIVE family AS (
    SELECT key, key = ANY ($2::oid[]) AS is_written, key AS member, text '' AS attached FROM unnest($1::oid[]) AS key
    -- UNION would allocate a hash table for the estimated rows, which are millions if any table has many partitions.
    UNION ALL
    SELECT DISTINCT key, is_written, i.* FROM family, LATERAL (
        SELECT inhrelid, xmin::text FROM pg_inherits WHERE inhparent = member OFFSET 0) AS i)
SELECT DISTINCT key, r.*
FROM family, (SELECT NULL::pg_node_tree AS stxexprs) AS before_version_14, LATERAL (
    SELECT xmin AS version, member = key AS is_root, reltype, relkind, relpersistence, relrowsecurity, relhassubclass,
           relhasindex, relhasrules, relhastriggers, relchecks, reloftype, relowner, relacl, reloptions,
           concat((SELECT nspname FROM pg_namespace WHERE oid = relnamespace), '.', relname) AS name,
           -- The server's caches may not know yet that it is a partition.
           CASE WHEN member = key THEN (SELECT inhparent FROM pg_inherits WHERE inhrelid = key LIMIT 1) END AS parent
    FROM pg_class WHERE oid = member OFFSET 0) AS c, LATERAL (
    SELECT 'descendant', member, name, concat(relkind, relpersistence), concat(version, ' ', attached)
    WHERE NOT is_root AND relpersistence <> 't'
    UNION ALL SELECT * FROM (
    SELECT 'relation', reltype, name,
           concat(relkind, relpersistence, relrowsecurity, hashtext(concat(relacl, reloptions)), ' ',
                  pg_get_userbyid(relowner)), version::text
    WHERE is_root
    UNION ALL
    -- A table of CREATE TABLE ... OF changes with its type, as a child does with its parent.
    SELECT CASE WHEN relkind IN ('r', 'p', 'f') THEN 'in tree' ELSE 'dependent' END,
           pg_partition_root(coalesce(parent, key))::oid, '', '', ''
    WHERE is_root AND (relhassubclass OR relkind NOT IN ('r', 'v', 'm') OR parent IS NOT NULL OR reloftype <> 0)
    UNION ALL
    -- The number is 1 with an identity column. The types after 16384 are user-defined; the others are regclass and its like.
    SELECT 'columns', bool_or(attidentity <> '')::int, CASE WHEN is_root THEN sum(xmin::text::int8)::text END,
           string_agg(atttypid::text, ' ') FILTER (WHERE atttypid >= 16384
               OR atttypid = ANY ('{24,2202,2203,2204,2205,2206,2210,2211}')), CASE WHEN NOT is_root THEN 'write' END
    FROM pg_attribute WHERE attrelid = member AND attnum > 0
    UNION ALL
    SELECT CASE WHEN ev_type <> '1' THEN 'rule' WHEN relkind = 'm' THEN 'refresh' ELSE 'expression' END, 0,
           CASE WHEN relkind = 'm' THEN pg_get_userbyid(relowner)::text ELSE ev_type::text END,
           concat(ev_qual, ' ', ev_action), CASE WHEN ev_type <> '1' OR relkind = 'm' THEN 'write' END
    FROM pg_rewrite WHERE is_root AND relhasrules AND ev_class = key AND (is_written OR relkind = 'v')
    UNION ALL
    SELECT 'expression', 0, '', polqual::text, ''
    FROM pg_policy WHERE is_root AND relrowsecurity AND polrelid = key AND polcmd IN ('r', '*')
    UNION ALL
    SELECT 'expression', 0, '', concat(polqual, polwithcheck), 'write'
    FROM pg_policy WHERE is_written AND is_root AND relrowsecurity AND polrelid = key
    UNION ALL
    -- GROUP BY may rely on the primary key.
    SELECT 'expression', 0, '', concat(indexprs, indpred), CASE WHEN indisprimary THEN 'primary key' ELSE 'write' END
    FROM pg_index
    WHERE relhasindex AND indrelid = member AND (indisprimary AND is_root OR coalesce(indexprs, indpred) IS NOT NULL)
    UNION ALL
    SELECT 'default', 0, '', adbin::text, 'write' FROM pg_attrdef WHERE is_written AND adrelid = member
    UNION ALL
    SELECT 'expression', 0, '', conbin::text, 'write'
    FROM pg_constraint WHERE is_written AND relchecks > 0 AND conrelid = member AND conbin IS NOT NULL
    UNION ALL
    SELECT 'expression', 0, '', stxexprs::text, 'write' FROM pg_statistic_ext WHERE is_written AND stxrelid = member
    UNION ALL
    -- A partition checks the keys of its ancestors.
    SELECT 'expression', 0, '', partexprs::text, 'write' FROM pg_partitioned_table
    WHERE is_written AND (relkind = 'p' OR parent IS NOT NULL)
        AND partrelid = ANY (member || ARRAY(SELECT pg_partition_ancestors(parent)::oid))
    UNION ALL
    SELECT CASE WHEN tgfoid >= 16384 THEN 'trigger' ELSE 'expression' END, tgfoid, concat(tgdeferrable, tgtype),
           tgqual::text, 'write'
    FROM pg_trigger
    WHERE is_written AND relhastriggers AND tgrelid = member AND tgenabled <> 'D' AND (tgfoid >= 16384 OR tgqual IS NOT NULL)
    UNION ALL
    -- The foreign keys that refer to it, with or without triggers. pg_constraint (2606) has no index on confrelid, and a
    -- condition on classid inside OFFSET 0 could select the wrong index of pg_depend.
    SELECT 'foreign key', k.*, '', 'write'
    FROM (SELECT classid, objid FROM pg_depend
          WHERE is_written AND refclassid = 1259 AND refobjid = member AND deptype = 'n' OFFSET 0) AS d,
        (SELECT true AS conenforced) AS before_version_18, LATERAL (
        SELECT conrelid, CASE WHEN conenforced THEN concat(confdeltype, confupdtype) END
        FROM pg_constraint AS own WHERE classid = 2606 AND oid = objid AND confrelid = member
            -- The partitions of a referencing table have copies of its key, which add nothing.
            AND confrelid IS DISTINCT FROM (SELECT confrelid FROM pg_constraint WHERE oid = own.conparentid) OFFSET 0) AS k
    OFFSET 0) AS details WHERE is_root OR is_written OFFSET 0) AS r
