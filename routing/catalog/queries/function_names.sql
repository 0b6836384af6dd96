-- The functions with the names $1, in all schemas. Built-in ones differ only in their volatility.
-- The text is "true" if a function can be called as a field: t.f.
SELECT key, p.*
FROM unnest($1::text[]) AS key, LATERAL (
    SELECT 'match', oid, (SELECT nspname FROM pg_namespace WHERE oid = pronamespace),
           (pronargs > 0 AND pronargs - pronargdefaults <= 1)::text, ''
    FROM pg_proc WHERE proname = key::name AND (oid >= 16384 OR pronamespace <> 11)
    UNION ALL
    SELECT 'built-in', 0, '', max(provolatile::text), ''
    FROM pg_proc WHERE proname = key::name AND oid < 16384 AND pronamespace = 11
    HAVING count(*) > 0 OFFSET 0) AS p
