-- While this value stays the same, no transaction has committed. A standby does not list its running transactions.
SELECT pg_catalog.concat(pg_catalog.txid_current_snapshot(),
                         pg_catalog.encode(pg_catalog.timestamptz_send(pg_catalog.pg_postmaster_start_time()), 'hex'))
WHERE NOT pg_catalog.pg_is_in_recovery()
