"""An ordinary migration, which only adds to the schema."""

from collections.abc import Iterator

import harness
from apps.application import Application


def steps(application: Application) -> Iterator[tuple[str, ...]]:
    """Yields the statements of each step."""
    for number, (table, key) in enumerate(application.migrated_tables.items()):
        added = f"{table}_notes"
        for change in (f"ALTER TABLE {table} ADD COLUMN bench_note text",
                       f"ALTER TABLE {table} ADD COLUMN bench_rank int NOT NULL DEFAULT 0",
                       f"CREATE INDEX ON {table} (bench_note)",
                       f"CREATE TABLE {added} (id serial PRIMARY KEY, owner int, note text)",
                       f"ALTER TABLE {added} ADD CONSTRAINT bench_owner FOREIGN KEY (owner) REFERENCES {table} ({key})",
                       f"ALTER TABLE {table} ADD CONSTRAINT bench_rank CHECK (bench_rank >= 0)"):
            # Some tools use transaction blocks, and some do not.
            yield ("BEGIN", change, "COMMIT") if number % 2 == 0 else (change,)
        yield (f"CREATE INDEX CONCURRENTLY ON {table} (bench_rank)",)


def run_step(session: harness.Session, statements: tuple[str, ...]) -> None:
    """Sends each statement by itself. The last one is sent even after an error, because it ends the transaction."""
    try:
        for statement in statements[:-1]:
            session.run(statement)
    finally:
        session.run(statements[-1])
