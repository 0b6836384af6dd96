"""Runs a statement directly on a server, and finds its effects by comparing the server's state before and after."""

import io
from dataclasses import dataclass

import psycopg2

import harness

# Lists the permanent user relations. The last column is a definition that TRUNCATE and REFRESH do not change.
RELATIONS = """
    SELECT c.oid, nspname || '.' || relname, c.oid::regclass::text, relkind IN ('r', 'm') AND relispopulated,
           relfilenode, CASE relkind WHEN 'S' THEN pg_sequence_last_value(c.oid) END,
           (SELECT min(inhparent) FROM pg_inherits WHERE inhrelid = c.oid),
           (relname, relnamespace, relowner, relacl, relnatts, relchecks, relrowsecurity)::text
    FROM pg_class AS c JOIN pg_namespace AS n ON n.oid = relnamespace
    WHERE c.oid >= 16384 AND n.oid >= 16384 AND relpersistence <> 't'"""
FUNCTIONS = "SELECT oid, xmin FROM pg_proc WHERE oid >= 16384 ORDER BY oid"
# The keys are the terms of EXPLAIN (ROUTE). pg_settings lists neither the role nor custom settings.
SESSION_STATE = {
    "settings": "current_user <> session_user OR current_setting('{custom_setting}', true) <> ''"
                " OR EXISTS (SELECT FROM pg_settings WHERE source = 'session')",
    "temporary tables": "EXISTS (SELECT FROM pg_depend WHERE refclassid = 'pg_namespace'::regclass"
                        " AND refobjid = pg_my_temp_schema())",
    "LISTEN": "EXISTS (SELECT FROM pg_listening_channels())",
    "advisory locks": "EXISTS (SELECT FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid())",
}


@dataclass
class Relation:
    name: str
    quoted_name: str
    is_readable_table: bool
    file: int
    last_value: int | None
    parent: int | None
    definition: str
    row_versions: str | None = None


@dataclass
class Write:
    table: str
    family: list[str]  # all tables of its partition or inheritance tree, which pgtorii treats as one table
    is_altered: bool


@dataclass
class Observation:
    writes: list[Write]
    state: list[str]
    changes_catalog: bool
    error: str  # a statement that fails can have effects too


class Observer:
    """`client` runs the statements. `superuser` reads the tables, so that no policy hides a row or runs code."""

    def __init__(self, client: harness.Session, superuser: harness.Session, custom_setting: str):
        self._client = client
        self._superuser = superuser
        self._state_query = "SELECT " + ", ".join(SESSION_STATE.values()).format(custom_setting=custom_setting)
        superuser.run("SET enable_seqscan = off; SET enable_bitmapscan = off;"
                      f"PREPARE relations AS {RELATIONS}; PREPARE functions AS {FUNCTIONS}")

    def observe(self, statements: list[str]) -> list[Observation]:
        """Runs and commits each statement in a clean session, and returns its effects."""
        found = []
        before, catalog_before = self._snapshot()
        for statement in statements:
            error = self._run(statement)
            flags, = self._client.rows(self._state_query)
            state = [part for part, is_left in zip(SESSION_STATE, flags, strict=True) if is_left]
            self._client.run("DISCARD ALL")
            after, catalog_after = self._snapshot()
            kept = [oid for oid in before if oid in after]
            reads_sequence = "is not yet defined in this session" in error  # by currval() or lastval()
            if reads_sequence or any(before[oid].last_value != after[oid].last_value for oid in kept):
                state.append("sequence values")
            writes = [Write(after[oid].name, _family_of(oid, after), before[oid].definition != after[oid].definition)
                      for oid in kept if _is_written(before[oid], after[oid])]
            found.append(Observation(writes, state, catalog_before != catalog_after, "" if reads_sequence else error))
            before, catalog_before = after, catalog_after
        return found

    def _run(self, statement: str) -> str:
        try:
            with self._client.connection.cursor() as cursor:
                if statement.startswith("COPY"):
                    cursor.copy_expert(statement, io.StringIO("2\n"))
                else:
                    cursor.execute(statement)
        except psycopg2.Error as error:
            return str(error).splitlines()[0]
        return ""

    def _snapshot(self) -> tuple[dict[int, Relation], tuple]:
        relations = {oid: Relation(*rest) for oid, *rest in self._superuser.rows("EXECUTE relations")}
        tables = [each for each in relations.values() if each.is_readable_table]
        if tables:
            versions, = self._superuser.rows("SELECT " + ", ".join(
                f"ARRAY(SELECT (ctid, xmin) FROM ONLY {each.quoted_name})::text" for each in tables))
            for table, row_versions in zip(tables, versions, strict=True):
                table.row_versions = row_versions
        definitions = {oid: each.definition for oid, each in relations.items()}
        return relations, (definitions, self._superuser.rows("EXECUTE functions"))


def _is_written(before: Relation, after: Relation) -> bool:
    return after.is_readable_table and (before.file, before.row_versions) != (after.file, after.row_versions)


def _family_of(table: int, relations: dict[int, Relation]) -> list[str]:
    root = relations[table].parent or table
    return [each.name for oid, each in relations.items() if root in (oid, each.parent)]
