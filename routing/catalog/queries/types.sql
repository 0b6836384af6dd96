-- The types $1: what their values consist of, and what runs when a value is made.
SELECT key, r.*, ''
FROM unnest($1::oid[]) AS key, (SELECT 0::oid AS rngmultitypid) AS before_version_14, LATERAL (
    SELECT typname, typnotnull, typtype, typbasetype, typelem, typrelid, typinput, typdefaultbin
    FROM pg_type WHERE oid = key OFFSET 0) AS t, LATERAL (
    SELECT 'type', typinput::oid, typtype::text, concat(typbasetype, ' ', typelem)
    UNION ALL
    SELECT 'type name', 0::oid, typname::text, typnotnull::text WHERE typelem = 0
    UNION ALL
    SELECT 'default', 0::oid, '', typdefaultbin::text WHERE typtype = 'd'
    UNION ALL
    SELECT 'expression', 0::oid, '', conbin::text FROM pg_constraint WHERE typtype = 'd' AND contypid = key
    UNION ALL
    SELECT 'columns', 0::oid, sum(xmin::text::int8)::text, string_agg(atttypid::text, ' ')
    FROM pg_attribute WHERE typtype = 'c' AND attrelid = typrelid AND attnum > 0
    UNION ALL
    -- Such a row type changes with a parent table, or with the type of CREATE TABLE ... OF.
    SELECT 'in tree', 0::oid, '', '' FROM pg_class
    WHERE typtype = 'c' AND oid = typrelid
        AND (reloftype <> 0 OR (SELECT true FROM pg_inherits WHERE inhrelid = typrelid LIMIT 1))
    UNION ALL
    SELECT 'columns', 0::oid, '', rngsubtype::text
    FROM pg_range WHERE typtype IN ('r', 'm') AND key IN (rngtypid, rngmultitypid)
    UNION ALL
    SELECT 'version', 0::oid, '', sum(xmin::text::int8)::text
    FROM pg_enum WHERE typtype = 'e' AND enumtypid = key OFFSET 0) AS r
