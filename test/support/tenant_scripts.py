"""Generates multi-client scripts from a seed. Their steps run one at a time in the database of tenant_schema.py.

A script covers one or two `Subject`s. Like an application, it repeats a few patterns that change the session, read,
write or run DDL. A pattern is an action, the objects that wrap it (tenant_roads.py) and a send mode. All clients use
the same patterns with their own values, so that their statements collide in the query cache.

Scripts avoid behavior that is nondeterministic on a direct connection, or that the manual does not promise:
- lock waits: one transaction writes at a time, and DDL runs while no other client is in a transaction, except in
  `Event.EARLY_DDL`;
- cached plans for a name that a new table shadows: PostgreSQL uses the old table until it happens to plan again;
- with standbys, writes and locks in functions that are declared safe for a standby.
"""

import contextlib
import enum
import random
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace

import wire
from tenant_roads import PARAM, Action, Definition, Form, Wrappers
from tenant_schema import DATABASE, MADE_BY_SCRIPTS, TENANTS

CLIENTS = ("A", "B", "C")
ADMINISTRATOR = "administrator"
OTHER_DB_ADMIN = "outsider"  # an administrator in another database
LOGINS = {**{client: {"user": "app", "database": DATABASE} for client in CLIENTS},
          ADMINISTRATOR: {"user": "postgres", "database": DATABASE},
          OTHER_DB_ADMIN: {"user": "postgres", "database": "postgres"}}

# Stubs that stand for SQL too deep or long for pgtorii's parser. Scripts are printed with the stubs.
DEEP, LONG = "<1+1+... of 600 terms>", "<a comment of 70 kB>"
EXPANSIONS = {DEEP: "+".join("1" * 600), LONG: f"/*{'.' * 70_000}*/"}
NEWER_EXPRESSIONS = {16: ["'1' IS JSON", "1_000", "json_object('t': 7 RETURNING jsonb)"],
                     17: ["json_value(jsonb '1', '$' RETURNING int)"]}

SESSION_STATE = ("SELECT concat_ws('|', current_user, current_setting('search_path'), "
                 "coalesce(current_setting('app.tenant', true), ''), current_setting('DateStyle'))")
TRANSACTION_STATE = ("SELECT concat_ws('|', current_setting('transaction_isolation'), current_setting('work_mem'), "
                     "current_setting('statement_timeout')) FROM public.one")

READ_ONLY, REPEATABLE_READ = "READ ONLY", "ISOLATION LEVEL REPEATABLE READ"
TRANSACTION_MODES = [()] * 5 + [(READ_ONLY,)] * 4 + [(REPEATABLE_READ, READ_ONLY)] * 4 + [
    (REPEATABLE_READ,), ("ISOLATION LEVEL READ COMMITTED",), ("READ WRITE",)]
DEFAULT_MODES = {READ_ONLY: "default_transaction_read_only = on",
                 REPEATABLE_READ: "default_transaction_isolation = 'repeatable read'"}
TUNING = ("SET LOCAL statement_timeout = '1h'", "SET LOCAL work_mem = '6MB'", "SET work_mem = '7MB'",
          "SELECT set_config('statement_timeout', '2h', true)", "SELECT set_config('work_mem', '8MB', false)")
FAILING = ("SELECT 1 / 0", "SELECT 1 / (id - 1) FROM public.one", "SELECT v FROM public.missing",
           "SET LOCAL work_mem = 'nonsense'", "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
SET_UP = ("SET search_path = north, public", "SET search_path = south, public", "SET TIME ZONE 'Asia/Tokyo'",
          "SET timezone = 'GMT'", "SET DateStyle = 'SQL, DMY'", "SET client_encoding = 'LATIN1'", "SET NAMES 'UTF8'",
          "SET work_mem = '9MB'", "SET extra_float_digits = 3", "SET client_min_messages = error",
          "SET statement_timeout = '3h'", "SET timezone = 'nowhere'", "RESET search_path")
SET_UP_STATE = "SELECT concat_ws('|', {}) FROM public.one".format(", ".join(f"current_setting('{name}')" for name in (
    "search_path", "TimeZone", "DateStyle", "client_encoding", "work_mem", "extra_float_digits", "client_min_messages",
    "statement_timeout")))
DESTRUCTIVE_DDL = re.compile(r"TRUNCATE|DROP TABLE|CREATE OR REPLACE VIEW|ALTER TABLE \S+ ENABLE")


class Purpose(enum.Enum):
    STATE = enum.auto()
    READ = enum.auto()
    WRITE = enum.auto()
    DDL = enum.auto()
    CONTROL = enum.auto()


class Event(enum.Enum):
    """What happens to the clients. tenant_events.py causes it, and tenant_deviations.py says what it may change."""
    PAUSE = "pause"
    TERMINATION = "the connections to the primary are terminated"
    FULL_QUEUE = "the pool and its queue are full"
    FULL_POOL = "the pool is full, and requests that wait are canceled"
    FREE_POOL = "the pool is free again"
    EARLY_DDL = "DDL that gives up if it must wait for an open transaction"


@dataclass(frozen=True)
class Step:
    """The messages that a client sends before it waits for ReadyForQuery. With neither a request nor an event, the
    client disconnects."""
    client: str
    purpose: Purpose
    shown: str
    request: bytes = field(repr=False)
    needs: tuple[Definition, ...] = ()
    transaction: int = 0  # a number that pairs a transaction's first step with its last
    event: Event | None = None

    @staticmethod
    def of(event: Event, transaction: int = 0) -> "Step":
        return Step("all", Purpose.CONTROL, event.value, b"", transaction=transaction, event=event)


# pgtorii looks up the effects of a write in the background, and assumes the worst until the lookup ends. Without
# pauses, scripts would rarely test how it uses the result.
PAUSE = Step.of(Event.PAUSE)


def definitions_of(script: list[Step]) -> list[Definition]:
    return list(dict.fromkeys(each for step in script for each in step.needs))


def expand_stubs(text: str) -> str:
    for short, full in EXPANSIONS.items():
        text = text.replace(short, full)
    return text


def with_stubs(text: str) -> str:
    for short, full in EXPANSIONS.items():
        text = text.replace(full, short)
    return text


# Actions --------------------------------------------------------------------------------------------------------------

@dataclass(frozen=True)
class Subject:
    """Session state, reads, writes and DDL that affect each other. Table names are spelled as in statements."""
    states: tuple[str, ...]  # settings, "lock" or "temporary"
    read: tuple[str, ...]    # tables, or whole queries
    written: tuple[str, ...] = ()
    ddl: tuple[str, ...] = ()
    hides_names: bool = False  # a new table may shadow another of the same name


def subjects(version: int) -> list[Subject]:
    by_schema = ("search_path", "search_path", "search_path", "role")
    return [
        Subject(by_schema, ("item", "note")),
        Subject(by_schema, ("item", "note", "south.item", "north.note"), ("item", "note")),
        Subject(by_schema, ("north.item", "south.item"), ("item",)),
        Subject(by_schema, ("north.note", "south.note"), ("note",)),
        Subject(by_schema, ("north.item", "south.item", "public.shown"), ("item", "public.shown")),
        Subject(("search_path", "role"), ("item", "SELECT label()", SESSION_STATE)),
        Subject(("app.tenant",), ("public.document", SESSION_STATE), ("public.document",)),
        Subject(("app.tenant", "role"), ("public.document", "public.secret", "north.item", SESSION_STATE)),
        Subject(("DateStyle", *["transaction_timeout"] * (version >= 17)),
                ("SELECT (date '2020-02-03' + id)::text FROM public.one",
                 *["SELECT current_setting('transaction_timeout')"] * (version >= 17))),
        Subject(("lock",), ("SELECT pg_try_advisory_xact_lock(1)::text",)),
        Subject(("temporary",), ("scratch",), ("scratch",)),
        Subject(("temporary", "search_path"), ("price", "public.price"), ("price",), hides_names=True),
        Subject(("search_path",), ("price", "north.price", "south.price"), ("price",), (
            "CREATE TABLE north.price AS SELECT 1 AS id, text 'price of north' AS v",
            "CREATE TABLE south.price AS SELECT 1 AS id, text 'price of south' AS v",
            "DROP TABLE IF EXISTS north.price"), hides_names=True),
        Subject((), ("public.ledger", "public.ledger_1", "public.ledger_2", "public.ledger_3"),
                ("public.ledger", "public.ledger", "public.ledger_2", "public.ledger_3"), (
            "CREATE TABLE IF NOT EXISTS public.ledger_2 PARTITION OF public.ledger FOR VALUES IN (2)",
            "ALTER TABLE public.ledger ATTACH PARTITION public.ledger_3 FOR VALUES IN (3)",
            "TRUNCATE public.ledger_1")),
        Subject((), ("public.journal",), ("public.item", "public.item", "public.watched"), (
            "CREATE TRIGGER record AFTER INSERT OR UPDATE ON public.item FOR EACH ROW EXECUTE FUNCTION public.record()",
        )),
        Subject((), ("public.shown", "SELECT public.label()"), ("south.item", "north.item", "public.shown"), (
            "CREATE OR REPLACE VIEW public.shown AS SELECT id, v FROM south.item",
            "CREATE OR REPLACE VIEW public.shown AS SELECT id, v || public.label() AS v FROM north.item",
            "CREATE OR REPLACE FUNCTION public.label() RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT text ''new'''",
            "CREATE OR REPLACE FUNCTION public.label() RETURNS text STABLE LANGUAGE sql AS "
            "'SELECT max(v) FROM south.item'")),
        Subject(("role",), ("public.secret", "public.secret", "public.price"), (), (
            "REVOKE SELECT ON public.secret FROM readers", "GRANT SELECT ON public.secret TO south",
            "ALTER TABLE public.price ENABLE ROW LEVEL SECURITY", "REVOKE readers FROM north", "GRANT readers TO south",
            *["REVOKE INHERIT OPTION FOR readers FROM north"] * (version >= 16))),
    ]


SETTING_VALUES = {  # for each setting, pairs with one value per tenant
    "search_path": [("north, public", "south, public")] * 3 + [TENANTS],
    "role": [TENANTS],
    "app.tenant": [TENANTS],
    "DateStyle": [("German", "SQL")],
    "transaction_timeout": [("1h", "2h")],
}


def setting_action(name: str, tenant: int, is_local: bool, set_config_share: float, rng: random.Random) -> Action:
    value = rng.choice(SETTING_VALUES[name])[tenant]
    if rng.random() < set_config_share:
        return Action(Form.EXPRESSION, f"set_config('{name}', {PARAM}, {str(is_local).lower()})", value)
    target = "ROLE" if name == "role" else f"{name} ="
    constant = value if name in ("search_path", "role") else f"'{value}'"
    return Action(Form.UTILITY, f"SET {'LOCAL ' * is_local}{target} {constant}")


def undo_action(state: str, rng: random.Random) -> Action:
    if state == "lock":
        return Action(Form.EXPRESSION, "pg_advisory_unlock(1)::text", needs_primary=True)
    if state == "temporary":
        return Action(Form.UTILITY, rng.choice(["DISCARD TEMP", "DROP TABLE IF EXISTS pg_temp.scratch"]),
                      needs_primary=True)
    return Action(Form.UTILITY, rng.choice([f"RESET {state}", f"SET {state} TO DEFAULT", "RESET ALL"]))


def resolves_late(table: str) -> bool:
    """Whether the table that this name refers to depends on search_path, or on the script's DDL."""
    return "." not in table or table in MADE_BY_SCRIPTS


def read_action(what: str, rng: random.Random) -> Action:
    if what.startswith("SELECT"):
        return Action(Form.QUERY, what, needs_primary="advisory" in what, resolves_late=" label" in what)
    text = rng.choice([f"SELECT string_agg(v, ',' ORDER BY v) FROM {what}"] * 2
                      + [f"SELECT max(v) FROM {what} WHERE id >= {PARAM}::int"])
    return Action(Form.QUERY, text, "1", resolves_late=resolves_late(what))


def write_action(table: str, value: str, rng: random.Random) -> Action:
    row = 3 if table.endswith("3") else 2 if table.endswith("2") else rng.choice((1, 2, 3))
    text = rng.choice([f"UPDATE {table} SET v = v || '+'", f"UPDATE {table} SET v = {PARAM}",
                       f"INSERT INTO {table} VALUES ({row}, {PARAM})"] * 3 + [f"DELETE FROM {table}"])
    return Action(Form.CHANGE, text, value, needs_primary=True, resolves_late=resolves_late(table))


# Sending --------------------------------------------------------------------------------------------------------------

class SendMode(enum.Enum):
    SIMPLE = enum.auto()
    EXTENDED = enum.auto()  # the unnamed statement, with the value as a parameter
    NAMED = enum.auto()     # a protocol-level prepared statement
    PREPARE = enum.auto()   # SQL's PREPARE and EXECUTE


@dataclass(frozen=True)
class Pattern:
    """A statement that a script repeats. Its random choices are seeded with `seed`, so it always has the same form."""
    purpose: Purpose
    act: Callable[[str, random.Random], Action]  # takes the client's name
    seed: int
    is_local: bool = False


def make_unparsable(action: Action, version: int, rng: random.Random, may_be_several: bool) -> Action:
    """Returns an equivalent statement that is too deeply nested, too long or too new for pgtorii's parser."""
    newer = [each for since, texts in NEWER_EXPRESSIONS.items() if version >= since for each in texts]
    extra = rng.choice(newer) if newer and rng.random() < 0.5 else DEEP
    text = action.text
    forms = [f"{text} {LONG}"]
    if may_be_several:
        forms += [f"{text}; SELECT {extra}", f"SELECT {extra}; {text}"]
    if action.form is Form.QUERY:
        forms += [text.replace("SELECT ", f"SELECT {extra}, ", 1)] * 6
    if action.form is Form.CHANGE:
        forms += [f"{text} RETURNING {extra}"] * 4 + [f"{text} RETURNING WITH (OLD AS was) 1"] * 2 * (version >= 18)
    return replace(action, text=rng.choice(forms))


class Generator:
    """Generates one script."""

    SET_CONFIG_SHARE = 0.65  # the probability that a setting is changed by set_config() rather than by SET
    LOCAL_SHARE = 0.3

    def __init__(self, seed: int, version: int, has_standbys: bool, events: frozenset[Event]):
        self._rng = rng = random.Random(seed)
        self._version = version
        self._events = events  # those that the script may have
        self._usual_modes = rng.choice(TRANSACTION_MODES)
        self._wrappers = Wrappers(has_standbys)
        self._steps: list[Step] = []
        self._statement_names: dict[tuple, str] = {}
        self._prepared: dict[str, set[str]] = {client: set() for client in LOGINS}
        self._clients = CLIENTS[:rng.choice((2, 2, 2, 3))]  # any other client only reads, and so gets cached rows
        self._subjects = rng.sample(self._possible_subjects(), rng.choice((1, 1, 1, 2)))
        self._hides_names = any(subject.hides_names for subject in self._subjects)
        self._patterns: dict[Purpose, list[Pattern]] = {purpose: [] for purpose in Purpose}
        self._states: list[str] = []
        self._pause_probability = rng.choice((0, 0.5, 1, 1, 1))  # the probability of each possible pause
        # Code with unknown effects invalidates the whole cache, which hides other bugs, so most scripts avoid it.
        purposes = [Purpose.STATE, Purpose.READ, Purpose.WRITE]
        self._wrapped_purposes = {Purpose.DDL, *rng.choice([purposes, [Purpose.STATE], [Purpose.STATE],
                                                            purposes[1:], []])}
        for subject in self._subjects:
            self._add_patterns(subject)

    def _possible_subjects(self) -> list[Subject]:
        return subjects(self._version)

    def _add_patterns(self, subject: Subject) -> None:
        rng = self._rng

        def one_or_two(choices: tuple) -> list:
            return rng.sample(choices, min(len(choices), rng.choice((1, 2))))

        for state in one_or_two(subject.states * 2):
            self._states.append(state)
            is_local = state in SETTING_VALUES and rng.random() < self.LOCAL_SHARE
            self._add_pattern(Purpose.STATE, lambda client, fixed_rng, state=state, is_local=is_local:
                              self._state_action(state, client, is_local, subject.hides_names, fixed_rng), is_local)
        for what in rng.sample(subject.read, min(len(subject.read), 2)):
            self._add_pattern(Purpose.READ, lambda _, fixed_rng, what=what: read_action(what, fixed_rng))
        for table in one_or_two(subject.written):
            self._add_pattern(Purpose.WRITE,
                              lambda _, fixed_rng, table=table: write_action(table, f"w{len(self._steps):03}",
                                                                             fixed_rng))
        for text in one_or_two(subject.ddl):
            self._add_pattern(Purpose.DDL, lambda *_, text=text: Action(Form.UTILITY, text, needs_primary=True))

    def _add_pattern(self, purpose: Purpose, act, is_local: bool = False) -> None:
        self._patterns[purpose].append(Pattern(purpose, act, self._rng.getrandbits(32), is_local))

    def _state_action(self, state: str, client: str, is_local: bool, hides_names: bool,
                      fixed_rng: random.Random) -> Action:
        if state == "lock":
            return Action(Form.EXPRESSION, f"pg_try_advisory_lock({PARAM}::int)::text", "1", needs_primary=True)
        if state == "temporary":
            ending = fixed_rng.choice(["", "", "", " ON COMMIT DROP"])
            return Action(Form.UTILITY, f"CREATE TEMP TABLE IF NOT EXISTS {'price' if hides_names else 'scratch'}"
                          f"{ending} AS SELECT 1 AS id, text 'of {client}' AS v", needs_primary=True)
        tenant = (CLIENTS.index(client) + (self._rng.random() < 0.2)) % 2  # usually the client's own tenant
        return setting_action(state, tenant, is_local, self.SET_CONFIG_SHARE, fixed_rng)

    def _expand(self, pattern: Pattern, client: str) -> tuple[Action, SendMode, bool]:
        """Returns the pattern's wrapped action, its send mode, and whether to make its text unparsable."""
        fixed_rng = random.Random(pattern.seed)
        action = pattern.act(client, fixed_rng)
        only_reads = pattern.purpose is Purpose.READ
        mode = fixed_rng.choice([SendMode.SIMPLE] * 5 + [SendMode.EXTENDED] * 3 + [SendMode.NAMED, SendMode.PREPARE])
        is_unparsed = fixed_rng.random() < (0.08 if only_reads else 0.2)
        depth = fixed_rng.choice([0] * 6 + [1, 1, 2] if only_reads else [0, 0, 0, 0, 1, 1, 1, 1, 2, 3])
        if pattern.purpose not in self._wrapped_purposes:
            depth, is_unparsed = 0, False
        if self._hides_names and action.resolves_late:
            return action, fixed_rng.choice((SendMode.SIMPLE, SendMode.EXTENDED)), is_unparsed
        if depth and "public.label()" in action.text:
            # PostgreSQL keeps the value of a replaced IMMUTABLE function in a plan that calls it by an inlined one,
            # so the answer would depend on the age of the plan.
            depth = 1
            mode = SendMode.EXTENDED if mode in (SendMode.NAMED, SendMode.PREPARE) else mode
        if client == OTHER_DB_ADMIN:
            return Wrappers.in_do_block(action, fixed_rng) if depth else action, mode, is_unparsed
        for _ in range(depth):
            action = self._wrappers.wrap(action, fixed_rng, only_reads=only_reads)
        if fixed_rng.random() < 0.05 and action.form is Form.EXPRESSION and not (only_reads or action.needs_primary):
            return self._wrappers.immutable_function(action), SendMode.SIMPLE, is_unparsed
        return action, mode, is_unparsed

    def _query(self, client: str, text: str, purpose: Purpose = Purpose.CONTROL, **more) -> None:
        self._steps.append(Step(client, purpose, text, wire.query(expand_stubs(text)), **more))

    def _send_extended(self, client: str, purpose: Purpose, actions: list[Action]) -> None:
        shown, request = [], b""
        for action in actions:
            values = (action.value,) * action.has_param
            shown.append(f"Parse, Bind{list(values) or ''}, Execute {action.to_sql('$1')}")
            request += wire.parse(expand_stubs(action.to_sql("$1"))) + wire.bind(*values) + wire.execute()
        self._steps.append(Step(client, purpose, "; ".join(shown), request + wire.SYNC,
                                tuple(each for action in actions for each in action.needs)))

    def _send_prepared(self, client: str, purpose: Purpose, action: Action, mode: SendMode) -> None:
        text = action.to_sql("$1")
        name = self._statement_names.setdefault((text, mode), f"s{len(self._statement_names) + 1}")
        values = (action.value,) * action.has_param
        is_new = name not in self._prepared[client]
        self._prepared[client].add(name)
        if mode is SendMode.PREPARE:
            if is_new:
                self._query(client, f"PREPARE {name}{' (text)' * action.has_param} AS {text}", needs=action.needs)
            self._query(client, f"EXECUTE {name}" + f" ('{action.value}')" * action.has_param, purpose)
            return
        if is_new:
            self._steps.append(Step(client, Purpose.CONTROL, f"Parse {name}: {text}",
                                    wire.parse(expand_stubs(text), name) + wire.SYNC, action.needs))
        self._steps.append(Step(client, purpose, f"Bind{list(values) or ''}, Execute {name}",
                                wire.bind(*values, statement=name) + wire.describe_portal() + wire.execute()
                                + wire.SYNC))

    def _emit(self, client: str, pattern: Pattern) -> None:
        action, mode, is_unparsed = self._expand(pattern, client)
        action = action.as_statement()
        if is_unparsed:
            action = make_unparsable(action, self._version, random.Random(pattern.seed), mode is SendMode.SIMPLE)
        if mode is SendMode.SIMPLE or (mode is SendMode.PREPARE and action.form is Form.UTILITY):
            self._query(client, action.to_sql(), pattern.purpose, needs=action.needs)
        elif mode is SendMode.EXTENDED:
            self._send_extended(client, pattern.purpose, [action])
        else:
            self._send_prepared(client, pattern.purpose, action, mode)

    def _emit_together(self, client: str, patterns: list[Pattern]) -> None:
        """Sends the actions in one SELECT, in one Query message, or in one extended-protocol request."""
        actions = [self._expand(pattern, client)[0] for pattern in patterns]
        needs = tuple(each for action in actions for each in action.needs)
        purpose = max((pattern.purpose for pattern in patterns), key=lambda each: each.value)
        if all(action.form is Form.EXPRESSION for action in actions) and self._rng.random() < 0.7:
            self._query(client, "SELECT " + ", ".join(action.to_sql() for action in actions), purpose, needs=needs)
        elif self._rng.random() < 0.7:
            self._query(client, "; ".join(action.as_statement().to_sql() for action in actions), purpose, needs=needs)
        else:
            self._send_extended(client, purpose, [action.as_statement() for action in actions])

    # Scheduling -------------------------------------------------------------------------------------------------------

    def _pick_pattern(self, *purposes: Purpose) -> Pattern:
        """Picks a pattern with one of these purposes, or a read if the script has none."""
        patterns = [pattern for purpose in purposes for pattern in self._patterns[purpose]]
        return self._rng.choice(patterns or self._patterns[Purpose.READ])

    def _read(self, client: str) -> None:
        pattern = self._pick_pattern(Purpose.READ)
        for _ in range(self._rng.choice((1, 1, 3, 4))):  # only repeated reads are cached
            self._emit(client, pattern)

    def _undo_state(self, client: str) -> None:
        if self._states:
            state = self._rng.choice(self._states)
            self._emit(client, Pattern(Purpose.STATE, lambda _, rng: undo_action(state, rng),
                                       self._rng.getrandbits(32)))

    def _disconnect(self, client: str) -> None:
        self._prepared[client].clear()
        self._steps.append(Step(client, Purpose.CONTROL, "disconnects", b""))

    def _reset_session(self, client: str) -> None:
        if self._rng.random() < 0.4:
            self._prepared[client].clear()
            self._query(client, "DISCARD ALL", Purpose.STATE)
        else:
            self._disconnect(client)

    def _change_catalog(self) -> None:
        pattern = self._pick_pattern(Purpose.DDL)
        text = pattern.act("", random.Random(pattern.seed)).text
        is_role_change = text.startswith(("GRANT", "REVOKE")) and " ON " not in text
        client = self._rng.choice((ADMINISTRATOR, OTHER_DB_ADMIN)
                                  if is_role_change else (ADMINISTRATOR, *self._clients))
        own_work = [] if client in (ADMINISTRATOR, OTHER_DB_ADMIN) else [self._pick_pattern(Purpose.READ,
                                                                                            Purpose.WRITE)]
        variant = self._rng.random()
        if variant < 0.55:
            self._emit(client, pattern)
        elif variant < 0.7:
            self._emit_together(client, [pattern, *own_work])
        else:
            number = self._begin(client)
            for each in (pattern, *own_work * 2):
                self._emit(client, each)
            self._end(client, number)

    def _begin(self, client: str) -> int:
        number = len(self._steps) + 1
        self._query(client, self._rng.choice(["BEGIN"] * 9 + ["BEGIN ISOLATION LEVEL REPEATABLE READ"]),
                    transaction=number)
        return number

    def _end(self, client: str, number: int) -> None:
        self._query(client, self._rng.choice(("COMMIT", "COMMIT", "COMMIT", "ROLLBACK")), transaction=number)

    @contextlib.contextmanager
    def _block(self, client: str, may_set_defaults: bool = True) -> Iterator[bool]:
        """Encloses steps in a transaction block, and yields whether it is READ ONLY. The modes are given by BEGIN, by
        SET TRANSACTION or by the session's defaults."""
        rng = self._rng
        modes = self._usual_modes if rng.random() < 0.7 else rng.choice(TRANSACTION_MODES)
        way = rng.choice(["BEGIN"] * 3 + ["SET TRANSACTION"] + ["defaults"] * may_set_defaults) if modes else "BEGIN"
        number, listed = len(self._steps) + 1, ", ".join(modes)
        if way == "defaults":
            by_name = [f"SET {DEFAULT_MODES[each]}" for each in modes if each in DEFAULT_MODES]
            for text in rng.choice((by_name, [f"SET SESSION CHARACTERISTICS AS TRANSACTION {listed}"])):
                self._query(client, text)
        begin = rng.choice(["BEGIN"] * 4 + ["START TRANSACTION"])
        self._query(client, f"{begin} {listed}".strip() if way == "BEGIN" else begin, transaction=number)
        if way == "SET TRANSACTION":
            self._query(client, f"SET TRANSACTION {listed}")
        yield READ_ONLY in modes
        self._end(client, number)
        if way == "defaults":
            if rng.random() < 0.3:
                self._emit(client, self._pick_pattern(Purpose.READ))
            self._query(client, "SET SESSION CHARACTERISTICS AS TRANSACTION ISOLATION LEVEL READ COMMITTED, READ WRITE")

    def _transaction(self, client: str, first: Pattern | None = None) -> None:
        """Adds a transaction. Other clients run meanwhile, but write only before the transaction's first write."""
        rng = self._rng
        has_written = has_savepoint = False
        with self._block(client) as is_read_only:
            if first:
                self._emit(client, first)
            elif rng.random() < 0.5:
                self._emit(client, self._pick_pattern(Purpose.READ))
            for _ in range(rng.randint(1, 4)):
                other = rng.choice([each for each in self._clients if each != client])
                operation = rng.choice(["read"] * 5 + ["write"] * (1 if is_read_only else 5)
                                       + ["state", "tuning", "savepoint", "other acts"] * 2
                                       + ["other reads", "chain", "error"])
                if operation == "read":
                    self._read(client)
                elif operation == "write":
                    has_written = True
                    self._emit(client, self._pick_pattern(Purpose.WRITE))
                elif operation == "state":
                    self._emit(client, self._pick_pattern(Purpose.STATE))
                elif operation == "tuning":
                    self._query(client, rng.choice(TUNING))
                    self._query(client, TRANSACTION_STATE, Purpose.READ)
                elif operation == "savepoint" and not has_savepoint:
                    has_savepoint = True
                    self._query(client, "SAVEPOINT here")
                    self._emit(client, self._pick_pattern(rng.choice((Purpose.STATE, Purpose.STATE, Purpose.READ))))
                elif operation == "other reads":
                    self._read(other)
                elif operation == "chain":
                    has_savepoint = False
                    self._query(client, rng.choice(("COMMIT AND CHAIN", "COMMIT AND CHAIN", "ROLLBACK AND CHAIN")))
                    self._query(client, TRANSACTION_STATE, Purpose.READ)
                elif operation == "error":
                    self._query(client, rng.choice(FAILING))
                else:
                    self._emit(other, self._pick_pattern(Purpose.STATE if has_written else Purpose.WRITE))
                    self._emit(client, self._pick_pattern(Purpose.READ))
                if has_savepoint and rng.random() < 0.5:
                    has_savepoint = False
                    if rng.random() < 0.3:
                        self._query(client, rng.choice(FAILING))
                    self._query(client, rng.choice(("ROLLBACK TO here", "ROLLBACK TO here", "RELEASE here")))
                    self._read(client)

    def _short_transactions(self, client: str) -> None:
        """pgtorii defers BEGIN from a session's fourth transaction on."""
        for _ in range(3):
            with self._block(client, may_set_defaults=False):
                self._emit(client, self._pick_pattern(Purpose.READ))
        self._transaction(client)

    def _short_session(self, client: str) -> None:
        """Connects for one web request, as PHP applications do. FOR SHARE shows the settings on the primary."""
        rng = self._rng
        self._disconnect(client)
        for text in rng.sample(SET_UP, rng.randint(1, 4)):
            self._query(client, text, Purpose.STATE)
        for _ in range(rng.choice((1, 2))):
            with self._block(client, may_set_defaults=False) if rng.random() < 0.7 else contextlib.nullcontext():
                self._query(client, SET_UP_STATE, Purpose.READ)
                self._emit(client, self._pick_pattern(rng.choice((Purpose.READ, Purpose.READ, Purpose.WRITE))))
                if rng.random() < 0.4:
                    self._query(client, f"{SET_UP_STATE} FOR SHARE", Purpose.READ)
        self._query(client, SET_UP_STATE + rng.choice(("", " FOR SHARE")), Purpose.READ)

    # Events -----------------------------------------------------------------------------------------------------------

    def _terminate(self, client: str) -> None:
        if self._states and self._rng.random() < 0.8:
            self._change_state(client)
            self._pause()
        self._steps.append(Step.of(Event.TERMINATION))
        self._query(client, SESSION_STATE, Purpose.READ)
        self._emit(self._rng.choice(self._clients), self._pick_pattern(Purpose.STATE, Purpose.WRITE))

    def _refuse(self, client: str) -> None:
        """The pool is full when a request arrives. The client goes on, whatever the answer is."""
        rng = self._rng
        number = -len(self._steps) - 1  # differs from that of the transaction
        self._steps.append(Step.of(rng.choice((Event.FULL_QUEUE, Event.FULL_POOL)), number))
        free_pool = Step.of(Event.FREE_POOL, number)
        if rng.random() < 0.5:
            self._emit(client, self._pick_pattern(rng.choice((Purpose.STATE, Purpose.READ, Purpose.WRITE))))
            self._steps.append(free_pool)
            self._query(client, SESSION_STATE, Purpose.READ)
        else:
            patterns = [self._pick_pattern(each) for each in rng.choice([
                (), (Purpose.WRITE,), (Purpose.READ, Purpose.WRITE), (Purpose.STATE, Purpose.WRITE)])]
            free_at = rng.randint(0, len(patterns) + 1)
            with self._block(client, may_set_defaults=False):
                for pattern in patterns[:free_at]:
                    self._emit(client, pattern)
                if free_at <= len(patterns):
                    self._steps.append(free_pool)
                for pattern in patterns[free_at:]:
                    self._emit(client, pattern)
            if free_at > len(patterns):
                self._steps.append(free_pool)
        self._read_all(client, 1)

    def _destructive_ddl(self) -> list[str]:
        return [text for subject in self._subjects for text in subject.ddl if DESTRUCTIVE_DDL.match(text)]

    def _change_catalog_early(self, client: str) -> None:
        """Tries DDL after a transaction has read, and again when it has ended. On one server, only the second attempt
        gets past the transaction's locks."""
        text = self._rng.choice(self._destructive_ddl())
        number = -len(self._steps) - 1
        with self._block(client, may_set_defaults=False) as is_read_only:
            self._read_all(client, 1)
            self._query(ADMINISTRATOR, f"SET LOCAL lock_timeout = '20ms'; {text}", Purpose.DDL, transaction=number,
                        event=Event.EARLY_DDL)
            for _ in range(2):
                self._emit(client, self._pick_pattern(Purpose.READ, *[Purpose.WRITE] * (not is_read_only)))
        self._query(ADMINISTRATOR, text, Purpose.DDL, transaction=number)

    # Scripts ----------------------------------------------------------------------------------------------------------

    def _change_state(self, client: str) -> None:
        pattern = self._pick_pattern(Purpose.STATE)
        if self._rng.random() < 0.2:
            self._emit_together(client, [pattern, self._pick_pattern(Purpose.STATE, Purpose.WRITE, Purpose.READ)])
        elif pattern.is_local:
            self._transaction(client, pattern)
        else:
            self._emit(client, pattern)

    def _pause(self) -> None:
        if self._rng.random() < self._pause_probability:
            self._steps.append(PAUSE)

    def _write(self, client: str) -> None:
        """Repeats one write while another client reads, since pgtorii treats the first executions differently. The
        session state stays unchanged, or changes once, or changes with each write."""
        rng = self._rng
        pattern, state = self._pick_pattern(Purpose.WRITE), self._pick_pattern(Purpose.STATE)
        reader = rng.choice([each for each in CLIENTS + CLIENTS[-1:] * 2 if each != client])
        variant = rng.choice(("as it is", "once", "together", "in a transaction")) if self._states else "as it is"
        if variant == "once":
            self._emit(client, state)
        for _ in range(rng.choice((1, 2, 3, 3))):
            if variant == "together":
                self._emit_together(client, [state, pattern])
            elif variant == "in a transaction" or (variant == "once" and state.is_local):
                number = self._begin(client)
                self._emit(client, state)
                self._emit(client, pattern)
                self._end(client, number)
            else:
                self._emit(client, pattern)
            self._pause()
            self._read_all(reader, 2)

    def _read_all(self, client: str, times: int) -> None:
        for pattern in self._patterns[Purpose.READ]:
            for _ in range(times):
                self._emit(client, pattern)

    def _probe_leaked_state(self) -> None:
        """Makes all clients hold a server connection at once, so that leaked state shows in this script and not in the
        next. FOR SHARE checks the connections to the primary."""
        for client in CLIENTS:
            self._read_all(client, 1)
        numbers = {}
        for client in CLIENTS:
            numbers[client] = len(self._steps) + 1
            self._query(client, "BEGIN", transaction=numbers[client])
            self._query(client, SESSION_STATE, Purpose.READ)
        for client, number in numbers.items():
            self._query(client, f"{SESSION_STATE} FROM public.one FOR SHARE; ROLLBACK", Purpose.READ,
                        transaction=number)

    def script(self) -> list[Step]:
        rng = self._rng
        operations = [(self._read, 2), (self._transaction, 3), (self._short_transactions, 0.7),
                      (self._reset_session, 0.7), (self._short_session, 2)]
        if self._states:
            operations += [(self._change_state, 3), (self._undo_state, 0.7)]
            for client in self._clients:
                if rng.random() < 0.6:
                    self._change_state(client)
        if self._patterns[Purpose.WRITE]:
            operations.append((self._write, 6))
        if self._patterns[Purpose.DDL]:
            operations.append((lambda _: self._change_catalog(), 3))
        if Event.TERMINATION in self._events and rng.random() < 0.4:
            operations.append((self._terminate, 4))
        if Event.FULL_POOL in self._events and rng.random() < 0.5:
            operations.append((self._refuse, 5))
        if Event.EARLY_DDL in self._events and self._destructive_ddl():
            operations.append((self._change_catalog_early, 5))
        length = rng.randint(30, 55)
        while len(self._steps) < length:
            (operation,) = rng.choices(*zip(*operations, strict=True))
            operation(rng.choice(self._clients))
            if operation not in (self._read, self._write):
                self._pause()
                if rng.random() < 0.6:  # checks the effects of the last steps, and fills the cache
                    self._read_all(rng.choice(CLIENTS), rng.choice((1, 2, 2, 3)))
        self._probe_leaked_state()
        return self._steps
