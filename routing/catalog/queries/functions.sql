-- The functions $1. A source that is longer than the limit here is not analyzed.
SELECT key, r.*, ''
FROM unnest($1::oid[]) AS key, (SELECT NULL::pg_node_tree AS prosqlbody) AS before_version_14, LATERAL (
    SELECT proname, provolatile, prokind, prosecdef, proowner, prolang, prosrc, probin, proconfig, proargdefaults,
           prosqlbody AS body, prorettype || coalesce(proallargtypes, proargtypes::oid[]) AS types, xmin
    FROM pg_proc WHERE oid = key OFFSET 0) AS p, LATERAL (
    SELECT 'function', 0::oid, proname::text, concat(provolatile, xmin)
    UNION ALL
    SELECT 'source', 0::oid, CASE WHEN octet_length(prosrc) <= 200000 THEN lanname::text END,
           coalesce(probin, left(prosrc, 200000))
    FROM pg_language WHERE oid = prolang AND key >= 16384 AND prokind <> 'a' AND body IS NULL
    UNION ALL
    SELECT 'expression', 0::oid, '', concat(body, proargdefaults) WHERE key >= 16384
    UNION ALL
    SELECT 'signature', 0::oid, '', array_to_string(types, ' ') WHERE key >= 16384
    UNION ALL
    SELECT 'definer', 0::oid, pg_get_userbyid(proowner)::text, '' WHERE prosecdef
    UNION ALL
    SELECT 'setting', 0::oid, '', unnest(proconfig)
    UNION ALL
    SELECT 'support', unnest(ARRAY[aggtransfn, aggfinalfn, aggcombinefn, aggserialfn, aggdeserialfn, aggmtransfn,
                                   aggminvtransfn, aggmfinalfn]::oid[]), '', ''
    FROM pg_aggregate WHERE prokind = 'a' AND key >= 16384 AND aggfnoid::oid = key OFFSET 0) AS r
