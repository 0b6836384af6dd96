-- Returns "on" if the server process has a dblink connection. dblink does not list the unnamed one, so that gets an
-- empty command, which raises an error if there is none. Only a cancellation can fail a client's transaction.
DO $$
DECLARE
    dblink pg_catalog.regnamespace :=
        extnamespace FROM pg_catalog.pg_extension WHERE extname OPERATOR(pg_catalog.=) 'dblink';
    names pg_catalog.text[];
BEGIN
    EXECUTE pg_catalog.format('SELECT %s.dblink_get_connections()', dblink) INTO names;
    IF names IS NULL THEN
        EXECUTE pg_catalog.format('SELECT %s.dblink_exec(''''::pg_catalog.text, false)', dblink);
    END IF;
    SET LOCAL pgtorii.has_dblink_connection = on;
EXCEPTION WHEN OTHERS THEN
    SET LOCAL pgtorii.has_dblink_connection = off;
END$$;
SHOW pgtorii.has_dblink_connection
