-- What concerns every statement in a database. The sum of xmin changes with any row of a catalog.
SELECT '', 'cast', castfunc, castcontext::text, concat(castsource, ' ', casttarget), ''
FROM pg_cast WHERE oid >= 16384
UNION ALL
SELECT '', 'encoding', 0::oid, getdatabaseencoding()::text, '', ''
UNION ALL
SELECT '', 'event trigger', evtfoid, '', '', '' FROM pg_event_trigger WHERE evtenabled <> 'D' AND evtevent <> 'login'
UNION ALL
SELECT '', 'version', 0::oid, '', '', concat(count(*), ' ', sum(xmin::text::int8)) FROM (
    SELECT xmin FROM pg_namespace WHERE NOT nspname ^@ 'pg_temp_' AND NOT nspname ^@ 'pg_toast_temp_'
    UNION ALL SELECT xmin FROM pg_auth_members
    UNION ALL SELECT xmin FROM pg_db_role_setting
    UNION ALL SELECT xmin FROM pg_database WHERE datname = current_database()
    UNION ALL SELECT xmin FROM pg_collation WHERE oid >= 16384
    UNION ALL SELECT xmin FROM pg_ts_dict WHERE oid >= 16384
    UNION ALL SELECT xmin FROM pg_ts_config_map WHERE mapcfg >= 16384
    -- The privileges that search_path.sql tests.
    UNION ALL SELECT xmin FROM pg_class
    WHERE oid = ANY ('{pg_class,pg_namespace,pg_proc,pg_rewrite,pg_trigger,pg_inherits,pg_policy}'::regclass[])) AS x
UNION ALL
-- Only superusers may read pg_authid, and its view has no xmin.
SELECT '', 'version', 0::oid, '', '', sum(hashtext(concat(oid, rolsuper, rolinherit, rolbypassrls, rolname)))::text
FROM pg_roles
