-- The types with the names $1, in all schemas.
SELECT key, 'match', t.oid, t.nspname, '', ''
FROM unnest($1::text[]) AS key, LATERAL (
    SELECT oid, (SELECT nspname FROM pg_namespace WHERE oid = typnamespace)
    FROM pg_type WHERE typname = key::name OFFSET 0) AS t
