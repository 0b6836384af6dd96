-- The relations with the names $1, in all schemas. Temporary ones belong to other sessions.
SELECT key, 'match', c.oid, c.nspname, (NOT relhassubclass)::text,
       CASE WHEN relkind IN ('S', 'i', 'I') THEN 'dependent'
            WHEN relhassubclass OR (SELECT true FROM pg_inherits WHERE inhrelid = c.oid LIMIT 1) THEN 'in tree' END
FROM unnest($1::text[]) AS key, LATERAL (
    SELECT oid, relhassubclass, relkind, (SELECT nspname FROM pg_namespace WHERE oid = relnamespace)
    FROM pg_class WHERE relname = key::name AND relpersistence <> 't' OFFSET 0) AS c
