"""Tests of foreign suites that end otherwise through pgtorii than on a direct connection, and are meant to.

docs/differences.md names each of them with the reason.
"""

from pathlib import Path

PAGE = Path(__file__).parents[2] / "docs" / "differences.md"

# Of PostgreSQL's core suite: the lines in which the result may differ, as diff shows them. Which of them do depends on
# the connection that a session gets.
CORE = {
    "stats": ("- t", "+ f", "- t        | t", "+ f        | f", "- t        | t        | t        | t",
              "+ t        | t        | f        | f", "+ f        | f        | f        | f"),
    "create_index": (  # index-only scans of tenk1, for which VACUUM must have marked its pages
        "-                      QUERY PLAN                       ",
        "--------------------------------------------------------",
        "- Index Only Scan using tenk1_unique1 on tenk1",
        "-   Index Cond: (unique1 = ANY ('{1,42,7}'::integer[]))",
        "-(2 rows)",
        "+                            QUERY PLAN                             ",
        "+-------------------------------------------------------------------",
        "+ Sort",
        "+   Sort Key: unique1",
        "+   ->  Bitmap Heap Scan on tenk1",
        "+         Recheck Cond: (unique1 = ANY ('{1,42,7}'::integer[]))",
        "+         ->  Bitmap Index Scan on tenk1_unique1",
        "+               Index Cond: (unique1 = ANY ('{1,42,7}'::integer[]))",
        "+(6 rows)",
        "- Index Only Scan using tenk1_thous_tenthous on tenk1",
        "-   Index Cond: (thousand < 2)",
        "-   Filter: (tenthous = ANY ('{1001,3000}'::integer[]))",
        "-(3 rows)",
        "+                                      QUERY PLAN                                      ",
        "+--------------------------------------------------------------------------------------",
        "+   Sort Key: thousand",
        "+   ->  Index Only Scan using tenk1_thous_tenthous on tenk1",
        "+         Index Cond: ((thousand < 2) AND (tenthous = ANY ('{1001,3000}'::integer[])))",
        "+(4 rows)",
    ),
    "guc": ("+ERROR:  invalid configuration parameter name \"plpgsql.extra_foo_warnings\"",
            "+DETAIL:  \"plpgsql\" is a reserved prefix.",
            "-WARNING:  invalid configuration parameter name \"plpgsql.extra_foo_warnings\", removing it",
            "-DETAIL:  \"plpgsql\" is now a reserved prefix.",
            "+WARNING:  invalid configuration parameter name \"plpgsql.extra_foo_warnings\", removing it",
            "+DETAIL:  \"plpgsql\" is now a reserved prefix."),
    "temp": ("-ERROR:  cannot PREPARE a transaction that has operated on temporary objects",),
}

# Of the drivers' suites: names of test functions.
DRIVERS = {
    "psycopg3": (),
    "asyncpg": ("test_listen_02", "test_listen_notletters", "test_executemany_server_failure_during_writes"),
    "python-django": (),
    "libpgjava": (),
}


def check_page() -> None:
    """Asserts that the page names all of them."""
    text = PAGE.read_text()
    missing = [name for names in (CORE, *DRIVERS.values()) for name in names if f"`{name}`" not in text]
    assert not missing, f"{PAGE.name} doesn't say why {missing} differ"
