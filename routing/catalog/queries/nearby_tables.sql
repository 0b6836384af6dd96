-- Tables of the same schema that were created shortly before or after the relation $1. Each is cheap to look up: it has
-- no children, and no other schema has its name. Only ASCII names are the same in all encodings.
SELECT near.oid, near.relname
FROM (
    (SELECT oid FROM pg_class WHERE oid >= $1::oid ORDER BY oid LIMIT 200)
    UNION ALL
    (SELECT oid FROM pg_class WHERE oid < $1::oid AND oid >= 16384 ORDER BY oid DESC LIMIT 200)) AS c, LATERAL (
    SELECT oid, relname FROM pg_class
    WHERE oid = c.oid AND relkind = 'r' AND relpersistence <> 't' AND NOT relhassubclass AND NOT relispartition
        AND relnamespace::int8 = (SELECT relnamespace::int8 FROM pg_class WHERE oid = $1::oid) OFFSET 0) AS near
WHERE encode(convert_to(near.relname, 'SQL_ASCII'), 'escape') = near.relname::text
    AND (SELECT true FROM pg_class WHERE relname = near.relname OFFSET 1 LIMIT 1) IS NULL
