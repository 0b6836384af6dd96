-- How names resolve for a session. This runs under that session's settings, so everything is qualified, and names are
-- sent in hexadecimal, in the encoding $1. The row "signature" is compared with that of effect_check.sql.
SELECT '', what, place, pg_catalog.encode(pg_catalog.convert_to(name, $1), 'hex'), value, ''
FROM (
    SELECT 'schema', place, name::pg_catalog.text, ''
    FROM pg_catalog.unnest(pg_catalog.current_schemas(true)) WITH ORDINALITY AS s(name, place)
    UNION ALL VALUES
    ('user', 0, current_user::pg_catalog.text, ''),
    ('path', 0, pg_catalog.current_setting('search_path'), ''),
    ('encoding', 0, $1, pg_catalog.current_setting('client_encoding')),
    ('signature', 0, '', pg_catalog.encode(pg_catalog.convert_to(pg_catalog.concat_ws(E'\x01',
        pg_catalog.current_setting('client_encoding'), session_user, pg_catalog.current_setting('role'),
        pg_catalog.current_setting('search_path')), 'SQL_ASCII'), 'escape'))
    UNION ALL
    SELECT CASE WHEN pg_catalog.has_table_privilege(c, 'SELECT') THEN 'restricted' ELSE 'hidden' END, 0, '', ''
    FROM pg_catalog.unnest('{pg_catalog.pg_class, pg_catalog.pg_namespace, pg_catalog.pg_proc,
        pg_catalog.pg_rewrite, pg_catalog.pg_trigger, pg_catalog.pg_inherits, pg_catalog.pg_policy}'::pg_catalog.regclass[]) AS c
    WHERE NOT pg_catalog.has_table_privilege('public', c, 'SELECT')) AS r(what, place, name, value)
