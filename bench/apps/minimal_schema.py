"""The part of a database's schema without which some statements would fail."""

import re
from collections.abc import Iterator

import harness

RELATIONS = """
SELECT c.oid, relkind, nspname, relname, quote_ident(relname)
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
WHERE relkind IN ('r', 'S') AND nspname !~ '^(pg_|information_schema)' ORDER BY nspname, relkind, relname"""
COLUMNS = """
SELECT attname, quote_ident(attname), CASE typtype WHEN 'b' THEN atttypid::regtype::text ELSE 'text' END
FROM pg_attribute JOIN pg_type t ON t.oid = atttypid WHERE attrelid = {} AND attnum > 0 ORDER BY attnum"""
KEYS = """
SELECT ARRAY(SELECT attname::text FROM pg_attribute WHERE attrelid = indrelid AND attnum = ANY (indkey))
FROM pg_index WHERE indrelid = {} AND indisunique ORDER BY 1"""


def commands(session: harness.Session, statements: list[str]) -> Iterator[str]:
    """Yields CREATE commands for the tables, columns and sequences that are named, and the keys of ON CONFLICT."""
    words = [set(re.findall(r'(?<=")[\w-]+(?=")|\w+', re.sub(r"/\*.*?\*/", "", text))) for text in statements]
    schemas = {"public"}
    for oid, kind, schema, name, quoted_name in session.rows(RELATIONS):
        named = {word for each in words if name in each for word in each}
        if not named:
            continue
        if schema not in schemas:
            schemas.add(schema)
            yield f"CREATE SCHEMA {schema}"
        if kind == "S":
            yield f"CREATE SEQUENCE {schema}.{quoted_name}"
            continue
        parts = [f"{quoted} {type_name}" for column, quoted, type_name in session.rows(COLUMNS.format(oid))
                 if column in named]
        if "CONFLICT" in named:
            parts += [f"UNIQUE ({', '.join(key)})" for key, in session.rows(KEYS.format(oid)) if named >= set(key)]
        yield f"CREATE TABLE {schema}.{quoted_name} ({', '.join(parts)})"
