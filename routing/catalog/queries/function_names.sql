-- The functions with the names $1, in all schemas. The text is the volatility of a built-in function. For the others
-- it is "true" if they can be called as a field: t.f.
SELECT key, p.*, ''
FROM unnest($1::text[]) AS key, LATERAL (
    SELECT CASE WHEN is_builtin THEN 'built-in' ELSE 'match' END, oid,
           CASE WHEN NOT is_builtin THEN (SELECT nspname FROM pg_namespace WHERE oid = pronamespace) END,
           CASE WHEN is_builtin THEN provolatile::text ELSE (pronargs > 0 AND pronargs - pronargdefaults <= 1)::text END
    FROM pg_proc, LATERAL (SELECT oid < 16384 AND pronamespace = 11 AS is_builtin) AS b WHERE proname = key::name
    UNION ALL
    -- If no function fits its argument, f(x) is a cast.
    SELECT 'domain', 0::oid, '', '' FROM pg_type WHERE typname = key::name AND typtype = 'd' OFFSET 0) AS p
