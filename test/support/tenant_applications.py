"""Scripts like those of tenant_scripts.py whose clients use the forms of application_forms.py."""

import random
import re
from dataclasses import replace

import application_forms as forms
import wire
from application_forms import Call, Statement
from tenant_roads import HOLE, Action, Form
from tenant_scripts import Habit, Purpose, Step, Subject, Writer, subjects

SET_CONFIG = re.compile(rf"set_config\('([\w.]+)', {HOLE}, (true|false)\)")
RANGE_CONDITION = f" >= {HOLE}::int"
APPLICATION_SHARE = 0.3


def script_of(seed: int, version: int, has_standbys: bool) -> list[Step]:
    """The seed also chooses the kind of script."""
    is_application = random.Random(f"kind {seed}").random() < APPLICATION_SHARE
    return (ApplicationWriter if is_application else Writer)(seed, version, has_standbys).script()


class ApplicationWriter(Writer):
    """Clients call set_config() directly. In half of the scripts they also set claims, and read them unset."""

    SET_CONFIG_SHARE = 0.9
    LOCAL_SHARE = 0.6

    def __init__(self, seed: int, version: int, has_standbys: bool):
        super().__init__(seed, version, has_standbys)
        self._indirect = {Purpose.DDL}
        self._has_claims = self._chance.random() < 0.5
        if self._has_claims:
            self._add(Purpose.READ, lambda *_: Action(Form.QUERY, f"{forms.READ_CLAIMS} FROM public.one"))

    def _possible_subjects(self) -> list[Subject]:
        return [each for each in subjects(self._version)
                if each.states and not each.hides_names and not {"lock", "temporary"} & set(each.states)]

    def _statement(self, client: str, habit: Habit) -> Statement:
        chance, style = self._chance, random.Random(habit.seed + 1)
        action = self._realize(habit, client)[0]
        if found := SET_CONFIG.fullmatch(action.text):
            is_local = (found[2] == "true") != (chance.random() < 0.1)
            calls = [Call(found[1], None if chance.random() < 0.05 else action.value, is_local)]
            for _ in range(style.choice((0, 1, 1, 2))):
                calls.append(forms.claim(is_local, chance) if self._has_claims else
                             replace(calls[0], value=self._realize(habit, chance.choice(self._clients))[0].value))
            if chance.random() < 0.07:
                calls[-1] = forms.failing_call(is_local, chance)
            chance.shuffle(calls)
            return forms.set_config(calls, style, chance)
        if action.text.endswith(RANGE_CONDITION):
            return forms.in_list(action.text.removesuffix(RANGE_CONDITION), ("1", "2", "3"), style, chance)
        return Statement(action.as_statement().filled("$1"), (action.value,) * action.has_hole)

    def _send(self, client: str, purpose: Purpose, request: bytes) -> None:
        self._steps.append(Step(client, purpose, forms.shown(request), request))

    def _do(self, client: str, habit: Habit) -> None:
        if habit.purpose is Purpose.DDL:
            super()._do(client, habit)
            return
        statement, style = self._statement(client, habit), random.Random(habit.seed + 2)
        way = style.random()
        if habit.purpose is Purpose.STATE and self._chance.random() < 0.08:
            self._send(client, habit.purpose, statement.parse() + statement.bind() + wire.SYNC)
        elif way < 0.35:
            name = self._statement_names.setdefault((statement.text, statement.types),
                                                    f"s{len(self._statement_names) + 1}")
            if name not in self._prepared[client]:
                self._prepared[client].add(name)
                self._send(client, Purpose.CONTROL, statement.parse(name) + wire.SYNC)
            self._send(client, habit.purpose, statement.bind(name) + wire.execute() + wire.SYNC)
        elif way < 0.5 and not statement.values:
            self._say(client, forms.traced(statement, style, self._chance).text, habit.purpose)
        else:
            self._send(client, habit.purpose, forms.traced(statement, style, self._chance).unnamed(style) + wire.SYNC)

    def _do_together(self, client: str, habits: list[Habit]) -> None:
        purpose = max((habit.purpose for habit in habits), key=lambda each: each.value)
        if purpose is Purpose.DDL:
            super()._do_together(client, habits)
            return
        statements = [self._statement(client, habit) for habit in (*habits, self._habit(Purpose.READ))]
        if self._chance.random() < 0.5:
            self._send(client, purpose, forms.pipeline(statements, self._chance))
        else:  # a COMMIT before the Sync would be skipped after an error
            self._send(client, purpose,
                       forms.pipeline([Statement("BEGIN"), *statements], self._chance) + wire.query("COMMIT"))
