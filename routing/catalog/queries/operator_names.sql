-- The functions of the user-defined operators with the names $1, in all schemas.
SELECT key, o.*
FROM unnest($1::text[]) AS key, LATERAL (
    SELECT DISTINCT CASE WHEN oid < 16384 THEN 'built-in' ELSE 'match' END,
           CASE WHEN oid >= 16384 THEN oprcode::oid END,
           CASE WHEN oid >= 16384 THEN (SELECT nspname FROM pg_namespace WHERE oid = oprnamespace) END,
           'i', ''
    FROM pg_operator WHERE oprname = key::name AND oprcode <> 0) AS o
