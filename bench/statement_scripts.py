"""The pgbench scripts that are too long to write by hand. They use schemas/application.sql and schemas/statements.sql.

A workload draws from all scripts of a tuple. Variables vary the text of each script, so that no cache of whole texts
hides the cost of reading them.
"""

from random import Random

COLUMNS = 40  # of each table wide_table_N
NEXT_STATEMENT = " \\;\n"  # continues the same Query
OWN_ITEM = "\\set k :client_id * 1000 + random(1, 1000)\n"  # clients that update different rows cannot deadlock
MIXED_STATEMENTS = (
    "SELECT id, attribute_:{} FROM wide_table_1 WHERE id = :k",
    "SELECT a.name, b.attribute_:{} FROM items a JOIN wide_table_2 b USING (id) WHERE a.id = :k",
    "UPDATE items SET n = n + :{} WHERE id = :k",
    "INSERT INTO audit (tab, id) VALUES ('items', :{})",
    "DELETE FROM wide_table_3 WHERE id = -:k AND attribute_:{} = 0",
)


def _mixed_batch(count: int) -> str:
    statements = Random(count).choices(MIXED_STATEMENTS, k=count)
    return (OWN_ITEM + "".join(f"\\set c{at} random(0, 3)\n" for at in range(count)) +
            NEXT_STATEMENT.join(text.format(f"c{at}") for at, text in enumerate(statements)) + ";")


def _rows_with_nulls(count: int) -> str:
    values = "".join(f"\\set n{row} CASE WHEN random(0, 1) = 0 THEN NULL ELSE random(1, 1000) END\n"
                     f"\\set b{row} random(0, 1) = 0\n" for row in range(count))
    return (OWN_ITEM + values + "INSERT INTO notes (item, rank, is_public) VALUES " +
            ", ".join(f"(:k, :n{row}, :b{row})" for row in range(count)) + ";")


def _long_select() -> str:
    tables = [f"wide_table_{number}" for number in range(1, 5)]
    columns = ", ".join(f'"{table}"."attribute_{number}" AS "selected_{table}__attribute_{number}"'
                        for table in tables for number in range(COLUMNS))
    joins = "".join(f' JOIN "{table}" ON "{table}"."id" = "{tables[0]}"."id"' for table in tables[1:])
    return f'{OWN_ITEM}SELECT {columns} FROM "{tables[0]}"{joins} WHERE "{tables[0]}"."id" = :k;'


def _distinct_select() -> str:
    columns = ", ".join(f'"wide_table_1"."attribute_{name}"' for name in (":x", ":y", ":z", *range(COLUMNS)))
    return (OWN_ITEM + rf"""\set i :i + 1
\set n CASE WHEN :shift < 0 THEN random(0, :statements - 1) ELSE (:i * :clients + :client_id + :shift) % :statements END
\set x :n % {COLUMNS}
\set y :n / {COLUMNS} % {COLUMNS}
\set z :n / {COLUMNS**2}
SELECT {columns} FROM "wide_table_1" WHERE "wide_table_1"."id" = :k LIMIT 21;""")


MIXED_BATCHES = tuple(_mixed_batch(count) for count in range(5, 31))
INSERT_BATCH = ("\\set k random(1, 1000000000)\n" +
                NEXT_STATEMENT.join(["INSERT INTO audit (id) VALUES (:k)"] * 100) + ";")
ROWS_WITH_NULLS = tuple(_rows_with_nulls(count) for count in range(10, 51))
LONG_SELECT = _long_select()
# One of :statements SELECTs, which differ in three columns: a random one if :shift is negative, otherwise the next.
DISTINCT_SELECT = _distinct_select()
