-- The user-defined code that may name a custom setting: sources behind "s", trees behind "t". The functions 2077, 2078
-- and 3294 are current_setting() and set_config(). This runs on a session's connection, so everything is qualified, and
-- the text is sent in hexadecimal. The row "d" means that dblink is installed, and that a DO block can ask it.
SELECT pg_catalog.encode(pg_catalog.convert_to(code, 'SQL_ASCII'), 'hex')
FROM (
    SELECT pg_catalog.concat('s', pg_catalog.left(prosrc, 200000)) FROM pg_catalog.pg_proc
    WHERE oid OPERATOR(pg_catalog.>=) 16384::pg_catalog.oid AND probin IS NULL AND prosrc OPERATOR(pg_catalog.~~*) '%set%'
    UNION
    SELECT 'd' FROM pg_catalog.pg_extension, pg_catalog.pg_language AS language
    WHERE extname OPERATOR(pg_catalog.=) 'dblink' AND lanname OPERATOR(pg_catalog.=) 'plpgsql'
      AND pg_catalog.has_language_privilege('public', language.oid, 'USAGE')
    UNION
    SELECT pg_catalog.concat('t', tree)
    FROM (SELECT NULL::pg_catalog.pg_node_tree AS prosqlbody) AS before_version_14, LATERAL (
        SELECT oid, pg_catalog.concat(prosqlbody, proargdefaults) FROM pg_catalog.pg_proc
        UNION ALL SELECT oid, ev_action::pg_catalog.text FROM pg_catalog.pg_rewrite
        UNION ALL SELECT oid, pg_catalog.concat(polqual, polwithcheck) FROM pg_catalog.pg_policy
        UNION ALL SELECT oid, adbin::pg_catalog.text FROM pg_catalog.pg_attrdef
        UNION ALL SELECT oid, conbin::pg_catalog.text FROM pg_catalog.pg_constraint
        UNION ALL SELECT oid, tgqual::pg_catalog.text FROM pg_catalog.pg_trigger) AS t(oid, tree)
    WHERE oid OPERATOR(pg_catalog.>=) 16384::pg_catalog.oid
      AND tree OPERATOR(pg_catalog.~~) ANY ('{"%:funcid 2077 %", "%:funcid 2078 %", "%:funcid 3294 %"}')) AS c(code)
