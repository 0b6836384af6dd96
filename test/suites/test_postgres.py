"""PostgreSQL's regression suite. A test that passes directly must pass through pgtorii, unless known.py lists it."""

import functools

import harness
import known
from core_suite import CoreSuite, Outcome
from gate import Gate

TEST_LIMIT = 2400  # seconds for one run; a minute or two on two free cores


@functools.cache
def run_directly() -> Outcome:
    with harness.Cluster(0) as cluster:
        return CoreSuite().run(cluster.primary.port)


def check_regression_suite(standbys: int = 0, expected: dict = known.CORE, **settings) -> None:
    """Runs the suite, and fails on any differing line that `expected` does not list."""
    suite = CoreSuite()
    with harness.Cluster(standbys) as cluster:
        for standby in cluster.standbys:
            # With feedback, VACUUM keeps dead rows, which changes plans even on a direct connection.
            standby.set("hot_standby_feedback", "off")
        with Gate(cluster, num_init_children=40, max_pool=2, **settings) as gate:
            outcome = suite.run(gate.port)
    print(f"{len(outcome.passed)} tests passed, these failed: {', '.join(outcome.differences) or 'none'}")
    unknown = 0
    for name, lines in outcome.differences.items():
        changed = [line for line in lines if line[:1] in "+-"]
        if not changed or any(line not in expected.get(name, ()) for line in changed):
            # Servers and sources may be of different minor versions.
            if lines == run_directly().differences.get(name):
                print(f"{name} fails in the same way on a direct connection")
                continue
            unknown += 1
            print(f"---- {name}", *lines[:100], sep="\n")
    assert not unknown, f"{unknown} tests differ in ways that are not known"


def test_known_differences_are_documented():
    known.check_page()


def test_raw():
    check_regression_suite(expected={}, waits=False, backend_clustering_mode="raw", connection_cache="off")


def test_session_pooling():
    check_regression_suite()


def test_transaction_pooling():
    check_regression_suite(pool_mode="transaction")


def test_session_pooling_with_standby():
    check_regression_suite(1, causal_reads="session")


def test_transaction_pooling_with_standby():
    check_regression_suite(1, causal_reads="session", pool_mode="transaction")


def test_transaction_pooling_with_standby_and_cache():
    check_regression_suite(1, causal_reads="session", pool_mode="transaction", memory_cache_enabled="on")
