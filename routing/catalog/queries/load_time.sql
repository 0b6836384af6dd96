-- When this server process last read the configuration files. Later times sort later.
SELECT pg_catalog.encode(pg_catalog.timestamptz_send(pg_catalog.pg_conf_load_time()), 'hex')
