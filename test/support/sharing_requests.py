"""Requests in the forms of application_forms.py for the random sessions of test_sharing.py."""

import random

import application_forms as forms
import wire
from application_forms import Call, Statement

SETTINGS = {"role": ("weak", "weak", "none", None), "search_path": ("two", "one, two", '"two",one', "two", "", None),
            "work_mem": ("7MB", "9MB", None), "TimeZone": ("Asia/Tokyo", "UTC"), "own.setting": ("mine", "", None),
            "DateStyle": ("DMY", "SQL", "ISO, MDY", "German", None)}
READS = (*[f"{forms.READ_CLAIMS} FROM place"] * 2, f"{forms.READ_CLAIMS} FROM two.place FOR SHARE",
         f"SELECT current_setting('{forms.CLAIMS[0]}') FROM place",
         "SELECT name, current_user, current_setting('search_path'), current_setting('work_mem') FROM place")


class Requests:
    """Generates the requests of one session."""

    def __init__(self, chance: random.Random):
        self._chance = chance
        self._styles = [chance.getrandbits(32) for _ in range(2)]
        self._names: dict[bytes, str] = {}  # of prepared statements

    def _set_config(self, local_share: float) -> Statement:
        chance = self._chance
        style = random.Random(chance.choice(self._styles))
        is_local = chance.random() < local_share
        calls = []
        for _ in range(style.choice((1, 1, 2, 4))):
            kind, name = chance.random(), chance.choice(list(SETTINGS))
            calls.append(forms.failing_call(is_local, chance) if kind < 0.05 else
                         forms.claim(is_local, chance) if kind < 0.55 else
                         Call(name, chance.choice(SETTINGS[name]), is_local))
        return forms.set_config(calls, style, chance)

    def _read(self) -> Statement:
        chance = self._chance
        if chance.random() < 0.25:
            return forms.in_list("SELECT name FROM place WHERE name", ("one", "two", "/*", "a', 'b"), chance, chance)
        return Statement(chance.choice(READS))

    def _send(self, statement: Statement) -> list[bytes]:
        chance = self._chance
        way = chance.random()
        if way < 0.4:
            is_new = statement.parse() not in self._names
            name = self._names.setdefault(statement.parse(), f"a{len(self._names)}")
            return [statement.parse(name) * is_new + statement.bind(name) + wire.execute() + wire.SYNC]
        if way < 0.46:
            return [statement.parse() + statement.bind() + wire.SYNC]
        if way < 0.52:  # the portal keeps its parameters while other statements run
            return [statement.parse() + statement.bind(portal="later") + wire.SYNC, *self._send(self._read()),
                    wire.execute("later") + wire.close_portal("later") + wire.SYNC]
        statement = forms.traced(statement, chance, chance)
        if way < 0.7 and not statement.values:
            return [wire.query(statement.text)]
        return [statement.unnamed(chance) + wire.SYNC]

    def next(self) -> list[bytes]:
        """Returns a few requests, followed by a read of the session state that they leave."""
        chance = self._chance
        is_transaction = chance.random() < 0.6
        statements = [self._set_config(0.8 if is_transaction else 0.4), self._read()]
        if is_transaction:
            if chance.random() < 0.3:
                statements += [Statement("SAVEPOINT b"), self._set_config(0.6),
                               Statement(chance.choice(("ROLLBACK TO b", "RELEASE b"))), self._read()]
            statements = [Statement("BEGIN"), *statements, Statement(chance.choice(("COMMIT", "COMMIT", "ROLLBACK")))]
        if chance.random() < 0.25:
            parts = [forms.pipeline(statements, chance)]
        else:
            parts = [part for each in statements
                     for part in (self._send(each) if each.text.startswith("SELECT") else [wire.query(each.text)])]
        return parts + self._send(self._read())
