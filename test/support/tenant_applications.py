"""Random multi-client scripts (tenant_scripts.py) whose clients send statements as web frameworks do."""

import random
import re
from dataclasses import replace

import application_forms as forms
import wire
from application_forms import Call, Statement
from tenant_roads import PARAM, Action, Form
from tenant_scripts import Event, Generator, Pattern, Purpose, Step, Subject, subjects

SET_CONFIG = re.compile(rf"set_config\('([\w.]+)', {PARAM}, (true|false)\)")
RANGE_CONDITION = f" >= {PARAM}::int"
APPLICATION_SHARE = 0.3


def script_of(seed: int, version: int, has_standbys: bool, events: frozenset[Event] = frozenset()) -> list[Step]:
    """Returns the script for a seed, which also determines whether the clients behave like web frameworks."""
    is_application = random.Random(f"kind {seed}").random() < APPLICATION_SHARE
    return (ApplicationGenerator if is_application else Generator)(seed, version, has_standbys, events).script()


class ApplicationGenerator(Generator):
    """Generates scripts whose clients call set_config() directly. Half of the scripts also set JWT claims, and read
    them even where they are not set."""

    SET_CONFIG_SHARE = 0.9
    LOCAL_SHARE = 0.6

    def __init__(self, seed: int, version: int, has_standbys: bool, events: frozenset[Event]):
        super().__init__(seed, version, has_standbys, events)
        self._wrapped_purposes = {Purpose.DDL}
        self._has_claims = self._rng.random() < 0.5
        if self._has_claims:
            self._add_pattern(Purpose.READ, lambda *_: Action(Form.QUERY, f"{forms.READ_CLAIMS} FROM public.one"))

    def _possible_subjects(self) -> list[Subject]:
        return [each for each in subjects(self._version)
                if each.states and not each.hides_names and not {"lock", "temporary"} & set(each.states)]

    def _statement(self, client: str, pattern: Pattern) -> Statement:
        rng, style = self._rng, random.Random(pattern.seed + 1)
        action = self._expand(pattern, client)[0]
        if found := SET_CONFIG.fullmatch(action.text):
            is_local = (found[2] == "true") != (rng.random() < 0.1)
            calls = [Call(found[1], None if rng.random() < 0.05 else action.value, is_local)]
            for _ in range(style.choice((0, 1, 1, 2))):
                calls.append(forms.jwt_claim_call(is_local, rng) if self._has_claims else
                             replace(calls[0], value=self._expand(pattern, rng.choice(self._clients))[0].value))
            if rng.random() < 0.07:
                calls[-1] = forms.failing_call(is_local, rng)
            rng.shuffle(calls)
            return forms.set_config(calls, style, rng)
        if action.text.endswith(RANGE_CONDITION):
            return forms.in_list(action.text.removesuffix(RANGE_CONDITION), ("1", "2", "3"), style, rng)
        return Statement(action.as_statement().to_sql("$1"), (action.value,) * action.has_param)

    def _send(self, client: str, purpose: Purpose, request: bytes) -> None:
        self._steps.append(Step(client, purpose, forms.shown(request), request))

    def _emit(self, client: str, pattern: Pattern) -> None:
        if pattern.purpose is Purpose.DDL:
            super()._emit(client, pattern)
            return
        statement, style = self._statement(client, pattern), random.Random(pattern.seed + 2)
        variant = style.random()
        if pattern.purpose is Purpose.STATE and self._rng.random() < 0.08:
            self._send(client, pattern.purpose, statement.parse() + statement.bind() + wire.SYNC)
        elif variant < 0.35:
            name = self._statement_names.setdefault((statement.text, statement.types),
                                                    f"s{len(self._statement_names) + 1}")
            if name not in self._prepared[client]:
                self._prepared[client].add(name)
                self._send(client, Purpose.CONTROL, statement.parse(name) + wire.SYNC)
            self._send(client, pattern.purpose, statement.bind(name) + wire.execute() + wire.SYNC)
        elif variant < 0.5 and not statement.values:
            self._query(client, forms.with_trace_comment(statement, style, self._rng).text, pattern.purpose)
        else:
            self._send(client, pattern.purpose,
                       forms.with_trace_comment(statement, style, self._rng).unnamed_messages(style) + wire.SYNC)

    def _emit_together(self, client: str, patterns: list[Pattern]) -> None:
        purpose = max((pattern.purpose for pattern in patterns), key=lambda each: each.value)
        if purpose is Purpose.DDL:
            super()._emit_together(client, patterns)
            return
        statements = [self._statement(client, pattern) for pattern in (*patterns, self._pick_pattern(Purpose.READ))]
        if self._rng.random() < 0.5:
            self._send(client, purpose, forms.pipeline(statements, self._rng))
        else:  # a COMMIT before the Sync would be skipped after an error
            self._send(client, purpose,
                       forms.pipeline([Statement("BEGIN"), *statements], self._rng) + wire.query("COMMIT"))
