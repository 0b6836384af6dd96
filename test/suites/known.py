"""Third-party tests whose results are expected to differ between pgtorii and a direct connection.

docs/differences.md gives the reason for each.
"""

import differences

# For PostgreSQL's regression suite: the diff lines that are allowed. Which of them appear depends on the server
# connection that a session gets.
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

# For the drivers' suites: the names of test functions.
DRIVERS = {
    "psycopg3": (),
    "asyncpg": ("test_listen_02", "test_listen_notletters", "test_executemany_server_failure_during_writes"),
    "python-django": (),
    "libpgjava": (),
}

# The phrase in docs/differences.md that explains each test.
REASONS = {
    "stats": "does not increase the server's session count",
    "create_index": "keep a concurrent VACUUM from marking pages all-visible",
    "guc": "A library that an earlier session loaded stays loaded",
    "temp": "may already have a temporary schema",
    "test_listen_02": "notification carries the ID of the server process",
    "test_listen_notletters": "notification carries the ID of the server process",
    "test_executemany_server_failure_during_writes": "A server error can arrive later",
}


def check_page() -> None:
    """Asserts that docs/differences.md explains every listed test."""
    explained = differences.documented(REASONS)
    missing = [name for names in (CORE, *DRIVERS.values()) for name in names if name not in explained]
    assert not missing, f"REASONS doesn't say why {missing} differ"
