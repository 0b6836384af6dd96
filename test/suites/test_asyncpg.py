"""The tests of asyncpg through pgtorii, compared with a direct connection."""

from driver_suite import check

TEST_LIMIT = 2400
EXCLUDED_PATHS = ("test__sourcecode.py", "test__environment.py")  # these check asyncpg's source tree
OPTIONS = [f"--ignore=tests/{name}" for name in EXCLUDED_PATHS]


def test_session_pooling():
    check("asyncpg", *OPTIONS)


def test_transaction_pooling():
    check("asyncpg", *OPTIONS, pool_mode="transaction")
