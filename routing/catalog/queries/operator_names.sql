-- The functions of the user-defined operators with the names $1, in all schemas.
SELECT key, o.*, 'i', ''
FROM unnest($1::text[]) AS key, LATERAL (
    SELECT 'match', oprcode::oid, (SELECT nspname FROM pg_namespace WHERE oid = oprnamespace)
    FROM pg_operator WHERE oprname = key::name AND oid >= 16384 AND oprcode <> 0
    UNION ALL
    (SELECT 'built-in', 0::oid, '' FROM pg_operator WHERE oprname = key::name AND oid::int8 < 16384 LIMIT 1) OFFSET 0) AS o
