#!/usr/bin/python3
"""Finds each co_await after &&, || or ? that GCC 16 would evaluate even if the condition rules it out.

That compiler respects the condition only if the co_await is in the last operand, and the expression is the whole
condition of an if statement, or the whole initializer of a variable.
"""

import re
import sys
from collections.abc import Iterator

import checks

COMMENT_OR_LITERAL = re.compile(r"""//[^\n]*|/\*.*?\*/|R"(\w*)\(.*?\)\1"|"(?:\\.|[^"\\\n])*"|\B'(?:\\.|[^'\\\n])+'""",
                                re.DOTALL)
INNERMOST_GROUP = re.compile(r"\([^()]*\)|\{[^{};]*\}")
CONDITIONAL_OPERATOR = re.compile(r"&&|\|\||\?")
SAFE_START = re.compile(r"[^(]*\b(if \(|(bool|auto) \w+ =)[^(]*")


def without_groups(text: str) -> str:
    """Removes the parentheses and braced initializers that are closed within the text, with their contents."""
    shorter = INNERMOST_GROUP.sub("", text)
    return text if shorter == text else without_groups(shorter)


def unsafe_lines(source: str) -> Iterator[int]:
    code = COMMENT_OR_LITERAL.sub(lambda match: "\n" * match[0].count("\n"), source)
    for keyword in re.finditer(r"\bco_await\b", code):
        before = re.split("[;{]", without_groups(code[:keyword.start()]))[-1]
        if not (operators := list(CONDITIONAL_OPERATOR.finditer(before))):
            continue
        after = without_groups(code[keyword.end():]).partition(";")[0]
        rest_of_expression = "".join(after.split(")")[:before[operators[-1].end():].count("(") + 1])
        if not SAFE_START.fullmatch(before[:operators[-1].start()]) or CONDITIONAL_OPERATOR.search(rest_of_expression):
            yield code.count("\n", 0, keyword.start()) + 1


if __name__ == "__main__":
    sys.exit("\n".join(f"{name}:{line}: GCC 16 evaluates this co_await unconditionally; use an if statement"
                       for name in checks.nonempty(checks.files("*.cpp", "*.hpp"))
                       for line in unsafe_lines((checks.ROOT / name).read_text())) or 0)
