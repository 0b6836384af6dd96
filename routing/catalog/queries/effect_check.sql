-- Runs on a session's connection after a transaction with unknown effects, and sometimes before it. Its cost does not
-- depend on the size of the catalog. Rows that the connection has written are either still pending there, or part of the
-- shared counters.
SELECT pg_catalog.concat_ws(E'\x01',
    pg_catalog.current_setting('track_counts'),
    -- Zero if the pending counters have been reported since the last run, which has scanned the indexes of pg_depend
    -- below. A report skips an entry that is locked at that moment, so one index would not be enough.
    pg_catalog.pg_stat_get_xact_numscans(2673), pg_catalog.pg_stat_get_xact_numscans(2674),
    (SELECT 0 FROM pg_catalog.pg_depend
     WHERE classid OPERATOR(pg_catalog.=) 1::pg_catalog.oid AND objid OPERATOR(pg_catalog.=) 1::pg_catalog.oid),
    pg_catalog.encode(pg_catalog.timestamptz_send(pg_catalog.pg_postmaster_start_time()), 'hex'),
    (SELECT pg_catalog.string_agg(pg_catalog.concat_ws(' ',
        pg_catalog.pg_stat_get_xact_tuples_inserted(c), pg_catalog.pg_stat_get_xact_tuples_updated(c),
        pg_catalog.pg_stat_get_xact_tuples_deleted(c),
        -- Before version 15, the shared counters come from a file, late, and may lack some rows.
        CASE WHEN pg_catalog.int4ge(pg_catalog.current_setting('server_version_num')::pg_catalog.int4, 150000)
        THEN pg_catalog.concat_ws(' ', pg_catalog.pg_stat_get_tuples_inserted(c),
            pg_catalog.pg_stat_get_tuples_updated(c), pg_catalog.pg_stat_get_tuples_deleted(c)) END), ',')
     FROM pg_catalog.unnest(
        -- effect_check.cpp knows the lengths of these four groups.
        -- pg_class, pg_attribute, pg_attrdef, pg_inherits, pg_index, pg_policy, pg_rewrite, pg_trigger, pg_constraint, pg_type
        '{1259,1249,2604,2611,2610,3256,2618,2620,2606,1247,'
        -- pg_proc
        '1255,'
        -- pg_operator, pg_cast, pg_enum, pg_namespace, pg_event_trigger
        '2617,2605,3501,2615,3466,'
        -- pg_authid, pg_auth_members, pg_db_role_setting
        '1260,1261,2964}'::pg_catalog.oid[]) AS c),
    -- The names of the temporary objects, in hexadecimal.
    ARRAY(SELECT pg_catalog.encode(pg_catalog.convert_to((pg_catalog.pg_identify_object(classid, objid, 0)).name, 'SQL_ASCII'), 'hex')
          FROM pg_catalog.pg_depend
          WHERE refclassid OPERATOR(pg_catalog.=) 'pg_catalog.pg_namespace'::pg_catalog.regclass
            AND refobjid OPERATOR(pg_catalog.=) pg_catalog.pg_my_temp_schema()),
    -- The signature is escaped, because the client's encoding may be unable to represent the names.
    pg_catalog.encode(pg_catalog.convert_to(pg_catalog.concat_ws(E'\x01',
        pg_catalog.current_setting('client_encoding'), session_user, pg_catalog.current_setting('role'),
        pg_catalog.current_setting('search_path')), 'SQL_ASCII'), 'escape'))
