"""The known differences from Pgpool-II: their names in docs/differences.md, and the routing cases that they affect.

routing-differences.tsv has one row for each case of routing-cases.tsv whose outcome differs from Pgpool-II's: the
case's id, the name of the difference, and pgtorii's destination and result.
"""

import csv
import re
from dataclasses import dataclass
from pathlib import Path

PAGE = Path(__file__).parents[2] / "docs" / "differences.md"
TABLE = Path(__file__).parent / "routing-differences.tsv"

_HEADING = re.compile(r"### (D-[A-Z0-9-]+): .+")
_PROGRAM_ROW = re.compile(r"\| (PROG-[A-Z0-9-]+) \| .* \| .* \|")


@dataclass(frozen=True)
class ListedRow:
    """pgtorii's outcome for a case of routing-cases.tsv, where it differs from Pgpool-II's."""
    difference: str
    destination: str
    result: str


def names() -> list[str]:
    """The names of all differences, in the order of the page."""
    return [found[1] for line in PAGE.read_text().splitlines() if (found := _HEADING.fullmatch(line))]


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
    """The names in the table of differences in the client programs."""
    return {found[1] for line in PAGE.read_text().splitlines() if (found := _PROGRAM_ROW.fullmatch(line))}
