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

    def __init__(self, rng: random.Random):
        self._rng = rng
        self._style_seeds = [rng.getrandbits(32) for _ in range(2)]
        self._names: dict[bytes, str] = {}  # the names of prepared statements, by Parse message

    def _set_config(self, local_share: float) -> Statement:
        rng = self._rng
        style = random.Random(rng.choice(self._style_seeds))
        is_local = rng.random() < local_share
        calls = []
        for _ in range(style.choice((1, 1, 2, 4))):
            kind, name = rng.random(), rng.choice(list(SETTINGS))
            calls.append(forms.failing_call(is_local, rng) if kind < 0.05 else
                         forms.jwt_claim_call(is_local, rng) if kind < 0.55 else
                         Call(name, rng.choice(SETTINGS[name]), is_local))
        return forms.set_config(calls, style, rng)

    def _read(self) -> Statement:
        rng = self._rng
        if rng.random() < 0.25:
            return forms.in_list("SELECT name FROM place WHERE name", ("one", "two", "/*", "a', 'b"), rng, rng)
        return Statement(rng.choice(READS))

    def _requests_for(self, statement: Statement) -> list[bytes]:
        rng = self._rng
        variant = rng.random()
        if variant < 0.4:
            is_new = statement.parse() not in self._names
            name = self._names.setdefault(statement.parse(), f"a{len(self._names)}")
            return [statement.parse(name) * is_new + statement.bind(name) + wire.execute() + wire.SYNC]
        if variant < 0.46:
            return [statement.parse() + statement.bind() + wire.SYNC]
        if variant < 0.52:  # the portal keeps its parameters while other statements run
            return [statement.parse() + statement.bind(portal="later") + wire.SYNC, *self._requests_for(self._read()),
                    wire.execute("later") + wire.close_portal("later") + wire.SYNC]
        statement = forms.with_trace_comment(statement, rng, rng)
        if variant < 0.7 and not statement.values:
            return [wire.query(statement.text)]
        return [statement.unnamed_messages(rng) + wire.SYNC]

    def next(self) -> list[bytes]:
        """Returns a few requests, followed by a read of the session state that they leave."""
        rng = self._rng
        is_transaction = rng.random() < 0.6
        statements = [self._set_config(0.8 if is_transaction else 0.4), self._read()]
        if is_transaction:
            if rng.random() < 0.3:
                statements += [Statement("SAVEPOINT b"), self._set_config(0.6),
                               Statement(rng.choice(("ROLLBACK TO b", "RELEASE b"))), self._read()]
            statements = [Statement("BEGIN"), *statements, Statement(rng.choice(("COMMIT", "COMMIT", "ROLLBACK")))]
        if rng.random() < 0.25:
            parts = [forms.pipeline(statements, rng)]
        else:
            parts = [part for each in statements
                     for part in (self._requests_for(each) if each.text.startswith("SELECT")
                                  else [wire.query(each.text)])]
        return parts + self._requests_for(self._read())
