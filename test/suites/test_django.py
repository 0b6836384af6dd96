"""The database tests of Django through pgtorii, compared with a direct connection."""

from pathlib import Path

import sources
from compared_suite import Suite

TEST_LIMIT = 900
APPLICATIONS = """
    aggregation backends basic bulk_create constraints db_functions db_utils delete delete_regress expressions
    expressions_window get_or_create indexes inspectdb introspection lookup migrations multiple_database postgres_tests
    queries raw_query schema select_for_update timezones transaction_hooks transactions update""".split()


def command(target: Path, _port: int) -> list:
    tree = sources.tree_of("python-django")
    return [f"PYTHONPATH={tree}:{target}", "/usr/bin/python3", "-B", tree / "tests" / "runtests.py",
            "--settings=django_settings", "--noinput", "--parallel=1"]


SUITE = Suite("python-django", APPLICATIONS, command)


def test_session_pooling():
    SUITE.check("session")


def test_transaction_pooling():
    SUITE.check("transaction")
