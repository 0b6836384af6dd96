#!/usr/bin/python3
"""Checks that each relative link in a Markdown file leads to a file, and to a heading if it names one."""

import re
import sys
from pathlib import Path

import checks


def anchors_of(page: Path) -> set[str]:
    headings = re.findall(r"^#+ (.*)", page.read_text(), re.MULTILINE)
    return {re.sub(r"[^\w -]", "", each).lower().replace(" ", "-") for each in headings}


def broken_links():
    for name in checks.nonempty(checks.files("*.md")):
        page = checks.ROOT / name
        for link in re.findall(r"\]\(([^\s():]+)\)", page.read_text()):
            path, _, anchor = link.partition("#")
            target = page.parent / path if path else page
            if not target.exists() or (anchor and anchor not in anchors_of(target)):
                yield f"{name}: broken link {link}"


if __name__ == "__main__":
    sys.exit("\n".join(broken_links()) or 0)
