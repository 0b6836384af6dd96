-- The relations with the names $1, in all schemas. Temporary ones belong to other sessions.
SELECT key, 'match', c.oid, c.nspname, (NOT relhassubclass)::text,
       CASE WHEN relispartition OR relkind IN ('S', 'i', 'I') THEN 'dependent' END
FROM unnest($1::text[]) AS key, LATERAL (
    SELECT oid, relhassubclass, relispartition, relkind, (SELECT nspname FROM pg_namespace WHERE oid = relnamespace)
    FROM pg_class WHERE relname = key::name AND relpersistence <> 't' OFFSET 0) AS c
