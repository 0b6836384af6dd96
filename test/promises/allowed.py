"""Reads allowed.txt, and judges the result of a test by it."""

import dataclasses
import itertools
import re

CATEGORIES = ("corrected result", "wording", "internal count", "0.3.0 stands", "U2", "U4", "U6", "U8", "U9")
PLACES = re.compile(r'(\S+) (test_\w+)\.(test_\w+) (?:(\d+(?:,\d+)*)|"(.+)")')

Key = tuple[str, str, str]  # release, module, test


@dataclasses.dataclass(frozen=True)
class Difference:
    place: int | str  # a line of the module, or a part of the failure's text
    category: str
    reason: str

    def explains(self, failure: dict) -> bool:
        return self.place == failure["line"] if isinstance(self.place, int) else self.place in failure["text"]


@dataclasses.dataclass
class Verdict:
    allowed: list[Difference]  # listed, and found
    unlisted: list[dict]       # failures that no entry explains
    gone: list[Difference]     # listed, but not found


def parse(text: str) -> dict[Key, list[Difference]]:
    """Raises ValueError for an entry that is incomplete or repeated."""
    listed: dict[Key, list[Difference]] = {}
    for entry in re.split(r"\n\s*\n", re.sub(r"(?m)^#.*\n?", "", text)):
        lines = entry.strip("\n").splitlines()
        if not lines:
            continue
        tests = list(itertools.takewhile(lambda line: not line.startswith(" "), lines))
        if not all(line.startswith(" ") for line in lines[len(tests):]):
            raise ValueError(f"{lines[0].strip()}: an empty line must follow the reason")
        category, _, reason = " ".join(line.strip() for line in lines[len(tests):]).partition(": ")
        if not tests or category not in CATEGORIES or not reason:
            raise ValueError(f"{lines[0].strip()}: tests must be followed by an indented \"category: reason\"; "
                             f"the categories are {', '.join(CATEGORIES)}")
        for line in tests:
            if not (match := PLACES.fullmatch(line)):
                raise ValueError(f"{line}: expected a release, module.test, and line numbers or a quoted text")
            differences = listed.setdefault(match.group(1, 2, 3), [])
            for place in map(int, match[4].split(",")) if match[4] else [match[5]]:
                if any(each.place == place for each in differences):
                    raise ValueError(f"{line}: {place} is listed twice")
                differences.append(Difference(place, category, reason))
    return listed


def judge(result: dict, listed: list[Difference]) -> Verdict:
    """`result`: what play.py has written about a test. `listed`: the differences allowed for that test."""
    failures = result["failures"]
    found = [each for each in listed if any(map(each.explains, failures))]
    unlisted = [failure for failure in failures if not any(each.explains(failure) for each in listed)]
    may_not_have_got_there = result["is_skipped"] or unlisted
    return Verdict(found, unlisted, [] if may_not_have_got_there else [each for each in listed if each not in found])
