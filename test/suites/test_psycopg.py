"""The tests of psycopg 3 through pgtorii, compared with a direct connection."""

from driver_suite import check

TEST_LIMIT = 2400
# The tests of name resolution, typing, CockroachDB and psycopg's pool do not depend on the server's responses. Timing
# tests fail on a busy machine.
EXCLUDED_PATHS = ("test_conninfo.py", "test_dns.py", "test_dns_srv.py", "test_typing.py", "crdb", "pool", "scripts")
OPTIONS = [*(f"--ignore=tests/{name}" for name in EXCLUDED_PATHS), "--asyncio-mode=auto", "--test-dsn", "user=postgres",
           "-m", "not slow and not timing and not flakey and not dns and not subprocess"]


def test_session_pooling():
    check("psycopg3", *OPTIONS)


def test_transaction_pooling():
    check("psycopg3", *OPTIONS, pool_mode="transaction")
