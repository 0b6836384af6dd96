"""Shows every difference that was found, allowed or not, and decides the exit status."""

import collections

from allowed import Difference, Key, judge
from releases import NOT_APPLICABLE

SKIPPED = 77  # the exit status; SKIP_RETURN_CODE in CMakeLists.txt
TITLES = {
    "allowed": "Allowed differences:",
    "gone": "Listed differences that no longer occur; remove them from allowed.txt:",
    "skipped": "Skipped, wholly or in part:",
    "flaky": "Flaky; these failed, and then passed alone:",
    "missing": "Modules without a result:",
    "broken": "BROKEN PROMISES; allowed.txt does not list these differences:",
}


def failure_lines(failures: list[dict]) -> list[str]:
    return list(dict.fromkeys(f"line {each['line']}: {each['text']}" for each in failures))


class Report:
    def __init__(self, listed: dict[Key, list[Difference]]):
        self._listed = listed
        self._sections: dict[str, list[str]] = collections.defaultdict(list)
        self._count = self._unchanged_count = 0

    def add(self, release: str, module: str, results: dict[str, dict]) -> None:
        if not results:
            self._sections["missing"].append(f"  {release} {module}")
            return
        for key in self._listed:
            if key[:2] == (release, module) and key[2] not in results:
                self._note("gone", key, ["the module has no such test"])
        for test, result in results.items():
            if test not in NOT_APPLICABLE or not result["is_skipped"]:
                self._add_test((release, module, test), result)

    def _add_test(self, key: Key, result: dict) -> None:
        listed = self._listed.get(key, [])
        verdict = judge(result, listed)
        self._count += 1
        self._unchanged_count += not result["failures"] and not result["is_skipped"]
        self._note("allowed", key, list(dict.fromkeys(f"{each.category}: {each.reason}" for each in verdict.allowed)))
        self._note("gone", key, [f"{each.place!r}, {each.category}: {each.reason}" for each in verdict.gone])
        self._note("broken", key, failure_lines(verdict.unlisted))
        if "first_failures" in result and not verdict.unlisted:
            first = judge(result | {"failures": result["first_failures"]}, listed)
            self._note("flaky", key, failure_lines(first.unlisted))
        if result["is_skipped"]:
            self._note("skipped", key, ["its log gives the reason"])

    def _note(self, section: str, key: Key, details: list[str]) -> None:
        if details:
            self._sections[section].append("\n      ".join(["  {} {}.{}".format(*key), *details]))

    def text(self) -> str:
        sections = ["\n".join([title, *self._sections[name], ""]) for name, title in TITLES.items()
                    if self._sections[name]]
        counts = ", ".join(f"{len(self._sections[name])} {name}" for name in TITLES)
        return "\n".join([*sections, f"{self._count} tests: {self._unchanged_count} passed, {counts}"])

    def exit_status(self) -> int:
        if self._sections["broken"] or self._sections["missing"] or not self._count:
            return 1
        return SKIPPED if self._sections["skipped"] else 0
