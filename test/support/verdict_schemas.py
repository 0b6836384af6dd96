"""Generates a schema from a seed: chains of objects that run one another, each with a statement that starts it.

It has no model of what a statement does. verdict_observer.py finds that out on the server.
"""

import random
import re
from dataclasses import dataclass

import verdict_forms as forms

CHAINS_PER_SCHEMA = 4
NAMESPACES = (*forms.SCHEMAS, forms.DEFINER)
PLACEHOLDER = re.compile(r"\{(.*?)\}|@('?[A-Za-z])(\(?)")


@dataclass(frozen=True)
class Chain:
    """Database objects that run one another. `use` is the statement or expression that runs the outermost."""

    use: str = ""
    is_expression: bool = False
    links: tuple[str, ...] = ()  # the kinds of objects in the chain, outermost first
    definitions: tuple[str, ...] = ()


def literal(text: str) -> str:
    return "'" + text.replace("'", "''") + "'"


def script_of(chains: list[Chain]) -> str:
    """Returns SQL that replaces the previous schema. Names are reused, so that a stale catalog cache is noticed."""
    return "\n".join([f"DROP SCHEMA IF EXISTS {', '.join(NAMESPACES)} CASCADE;",
                      *(f"CREATE SCHEMA {name};" for name in NAMESPACES), "CREATE TYPE front.pair AS (i int, j int);",
                      *(definition for chain in chains for definition in chain.definitions)])


class Generator:
    def __init__(self, seed: int):
        self._random = random.Random(seed)
        self._odd_names = self._random.sample(forms.ODD_NAMES, len(forms.ODD_NAMES))
        self._name_count = 0

    def chains(self) -> list[Chain]:
        return [self._chain() for _ in range(CHAINS_PER_SCHEMA)]

    def _chance(self, probability: float) -> bool:
        return self._random.random() < probability

    def _chain(self) -> Chain:
        chain = Chain()
        for _ in range(self._random.choice((0, 1, 1, 1, 2, 2, 2, 2, 3, 3, 3, 4, 6))):
            chain = self._extend(chain, is_expression=self._chance(0.7 if chain.links else 0.45), is_last=False)
        return self._extend(chain, is_expression=False, is_last=True)

    def _extend(self, inner: Chain, is_expression: bool, is_last: bool) -> Chain:
        if not inner.links:
            templates = forms.INNERMOST_EXPRESSIONS if is_expression else forms.INNERMOST_STATEMENTS
        elif inner.is_expression:
            templates = forms.EXPRESSION_IN_EXPRESSION if is_expression else forms.EXPRESSION_IN_STATEMENT
        else:
            templates = forms.STATEMENT_IN_EXPRESSION if is_expression else forms.STATEMENT_IN_STATEMENT
        fitting = [kind for kind in templates if inner.is_expression
                   or re.match(forms.ALLOWED_STATEMENTS.get(kind, ""), inner.use)]
        kind, = self._random.choices(fitting, [forms.WEIGHTS.get(each, 1) for each in fitting])
        form = self._random.choice([each for each in templates[kind] if is_last or "COPY" not in each])
        names = {}
        *definitions, use = (self._fill(part, inner, names) for part in form.split(" => ", 1))
        return Chain(use, is_expression, (kind, *inner.links), (*inner.definitions, *definitions))

    def _fill(self, form: str, inner: Chain, names: dict) -> str:
        def replacement(found: re.Match) -> str:
            argument, key, parenthesis = found.groups()
            if argument:
                return inner.use.replace("@x", argument)
            gap = self._random.choice(forms.SPACING) if parenthesis and key.islower() and self._chance(0.25) else ""
            return self._expand_key(key, inner, names) + gap + parenthesis
        return PLACEHOLDER.sub(replacement, re.sub(r";(?=[A-Z])", ";\n", form))

    def _expand_key(self, key: str, inner: Chain, names: dict) -> str:
        match key:
            case "x":
                return "@x"
            case "s":
                return inner.use
            case "'p":
                return literal(f"DECLARE p int := 1; v int; BEGIN {self._expand_key('p', inner, names)} END")
            case "'s" if inner.is_expression:
                return literal("SELECT " + inner.use.replace("@x", "1"))
            case "'s" | "'a" | "'A" | "'B" | "'D":
                return literal(self._expand_key(key[1], inner, names))
            case "w" if not inner.is_expression and (not inner.use.startswith("SELECT") or "FOR UPDATE" in inner.use):
                return "VOLATILE"
            case "v" | "w":
                return self._random.choice(("VOLATILE", "STABLE", "STABLE", "IMMUTABLE"))
            case "k":
                return self._random.choice(forms.CLAUSES) if self._chance(0.25) else ""
            case "e":
                return self._fill(self._random.choice(forms.EXPRESSIONS) if self._chance(0.3) else "{p}", inner, names)
            case "p":
                return self._fill(self._plpgsql(inner), inner, names)
        return self._name(key, names)

    def _plpgsql(self, inner: Chain) -> str:
        if self._chance(0.15):
            code = self._random.choice(forms.DYNAMIC_PLPGSQL)
        elif inner.is_expression:
            code = self._random.choice(forms.PLPGSQL_OF_EXPRESSION)
        else:
            code = self._random.choice(forms.PLPGSQL_OF_QUERY) if inner.use.startswith(("SELECT", "WITH")) else "@s;"
        while self._chance(0.3):
            code = self._random.choice(forms.PLPGSQL_BLOCKS) % code
        return code

    def _name(self, key: str, names: dict) -> str:
        if key.lower() not in names:
            names[key.lower()] = self._random.choice(forms.SCHEMAS), self._new_name(is_operator=key in "Oo")
        schema, name = names[key.lower()]
        if key.islower() and '"' not in name and self._chance(0.1):
            name = name.upper()
        if key == "n" or (key.islower() and self._chance(0.6)):
            return name
        return f"OPERATOR({schema}.{name})" if key == "o" else f"{schema}.{name}"

    def _new_name(self, is_operator: bool) -> str:
        self._name_count += 1
        if is_operator:
            return "#" + f"{self._name_count:03b}".replace("0", "<").replace("1", "|")
        if self._odd_names and self._chance(0.35):
            return '"' + self._odd_names.pop().replace('"', '""') + '"'
        return f"{self._random.choice('oooÖ')}{self._name_count}"
