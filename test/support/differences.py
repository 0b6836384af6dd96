"""The known differences from Pgpool-II: their names, their documentation, and the routing cases that they affect.

routing-differences.tsv has one row for each case of routing-cases.tsv whose outcome differs from Pgpool-II's: the
case's id, the name of the difference, and pgtorii's destination and result.
"""

import csv
from dataclasses import dataclass
from pathlib import Path

PAGE = Path(__file__).parents[2] / "docs" / "differences.md"
TABLE = Path(__file__).parent / "routing-differences.tsv"

# Each difference that the tests accept, with the phrase of the page that documents it.
_ROUTING = {
    "D-ROLLBACK-TO": "followed by ROLLBACK TO",
    "D-SECOND-BEGIN": "by a second BEGIN",
    "D-MULTI-WRITE": "a write in a multi-statement query",
    "D-NESTED-LOCK": "FOR UPDATE in a subquery",
    "D-MULTI-BEGIN": "transactions that begin in a multi-statement query",
    "D-REPEATABLE-READ": "REPEATABLE READ transactions",
    "D-NODE-ORDER": "SERIALIZABLE transactions while node 0 is a standby",
    "D-SERIALIZABLE": "single reads under a serializable default",
    "D-TRANSACTION-TIME": "`now()` in a transaction",
    "D-SEQUENCE": "reads of a sequence",
    "D-WHICH-SERVER": "queries for `transaction_read_only` or `in_hot_standby`",
    "D-OWN-TEMPORARY": "reads of a session that has temporary tables",
    "D-PREPARED-BEFORE-WRITE": "statements that were prepared before a write",
    "D-COPY-CHECKS": "COPY TO that writes, locks rows, or reads an unlogged or temporary table",
    "D-STANDBY-REFUSES": "`txid_current()` and similar functions",
    "D-BELOW-NAMES": "views and operators that hide a volatile function or an unlogged table",
    "D-CURSOR": "functions that open a cursor",
    "D-REPAIR": "any other read that a standby refuses",
    "D-WITH-NAME": "a WITH query named like an unlogged table",
    "D-OWN-PG-NAME": "a table named like a system catalog",
    "D-OTHER-TEMPORARY": "like another session's temporary table",
    "D-FUNCTION-PATH": "a function named like a volatile one outside the `search_path`",
    "D-PREPARE-READ": "PREPARE and EXECUTE of a read",
    "D-RETURN-TO-STANDBY": "a prepared read that once ran after a write",
    "D-COMMENT-ALONE": "a query that contains only a comment",
    "D-ADAPTIVE-SOURCE": "the source tables of INSERT ... SELECT",
    "D-LATE-STATE": "SET and BEGIN reach a standby only when a read needs them",
    "D-SET-CONFIG": "Settings from functions and multi-statement queries apply to all later reads",
    "D-SEARCH-PATH": "Names are resolved with the session's `search_path`",
    "D-ERROR-OF-READER": "An error on a standby also aborts the transaction on the primary",
    "D-PIPELINE": "the statements before one Sync roll back together",
    "D-FAILED-COMMIT": "A failed COMMIT ends the transaction",
    "D-FAILED-TRANSACTION": "Errors in an aborted transaction come from the server",
    "D-LOST-SESSION": 'No session ends with "kind mismatch among backends"',
    "D-HIDDEN-QUERY": "Catalog lookups use separate connections",
    "D-PREPARED-NAMES": "Duplicate and unknown statement names give PostgreSQL's errors",
    "D-EXPLAIN-EXECUTE": "EXPLAIN EXECUTE and CREATE TABLE AS EXECUTE find their statement",
}
_PROGRAMS = {
    "PROG-EXIT": "exit with status 1 after every failure",
    "PROG-NUMBER": "A non-numeric node ID is an error",
    "PROG-OPTION": "options of other programs",
    "PROG-SOCKET": "try the socket in `/var/run/postgresql`",
    "PROG-MD5": "`pg_md5` and `pg_enc` reject invalid options, extra arguments and empty passwords",
}


@dataclass(frozen=True)
class ListedRow:
    """pgtorii's outcome for a case of routing-cases.tsv, where it differs from Pgpool-II's."""
    difference: str
    destination: str
    result: str


def documented(phrases: dict[str, str]) -> list[str]:
    """Returns the names, after asserting that the page contains the phrase of each exactly once."""
    text = " ".join(PAGE.read_text().split())
    missing = {name: phrase for name, phrase in phrases.items() if text.count(phrase) != 1}
    assert not missing, f"{PAGE.name} must contain each of these phrases once: {missing}"
    return list(phrases)


def names() -> list[str]:
    """The names of the differences in routing and results. Fails if one is not documented."""
    return documented(_ROUTING)


def listed_rows() -> dict[str, ListedRow]:
    """The rows of routing-differences.tsv, by case id."""
    found = {}
    with TABLE.open(newline="") as file:
        for row in csv.DictReader(file, delimiter="\t"):
            case = row.pop("id")
            assert case not in found, f"{case} is listed twice"
            found[case] = ListedRow(**row)
    return found


def program_rows() -> set[str]:
    """The names of the differences in the client programs. Fails if one is not documented."""
    return set(documented(_PROGRAMS))
