"""The forms in which frameworks and drivers send set_config() and reads, for random sessions.

A `style` generator chooses the text of a statement. Equally seeded ones give the same text for other parameter values,
so a prepared statement is executed again with other setting names.
"""

import contextlib
import random
import struct
import time
from dataclasses import dataclass, replace

import replies
import wire

DELAY = wire.message(b"~")  # stands for a pause between two messages of a request, and is not sent
DELAY_SECONDS = 0.02        # pgtorii waits 5 ms for the rest of a request
BOOL, TEXT, VARCHAR = 16, 25, 1043
CLAIMS = ("jwt.claims.sub", "jwt.claims.team", "request.path")
READ_CLAIMS = "SELECT " + ", ".join(f"current_setting('{name}', true)" for name in CLAIMS)
BOOLEAN_TEXTS = {True: ("true", "true", "t", "on", "1", "yes", " TRUE ", "tr"),
                 False: ("false", "false", "f", "off", "0", "no", " FALSE ", "of")}


@dataclass(frozen=True)
class Call:
    """The arguments of set_config(). A NULL value resets the setting, and a NULL is_local means false."""
    name: str | None
    value: str | None
    is_local: bool | str | None  # a string is sent as it is


@dataclass(frozen=True)
class Statement:
    text: str
    values: tuple[str | bytes | None, ...] = ()  # bytes are sent in binary format
    types: tuple[int, ...] = ()

    def parse(self, name: str = "") -> bytes:
        return wire.parse(self.text, name, self.types)

    def bind(self, name: str = "", portal: str = "") -> bytes:
        return wire.bind(*self.values, statement=name, portal=portal)

    def unnamed_messages(self, style: random.Random, *, may_flush: bool = True) -> bytes:
        """Returns Parse, Bind and Execute for the unnamed statement. Some styles add a Describe, and a Flush as
        postgres.js does when it needs the parameter types."""
        describe = wire.describe_statement()
        before, after = style.choice([(b"", b""), (b"", wire.describe_portal()), (describe, b""),
                                      (describe + wire.FLUSH * may_flush, b"")])
        return self.parse() + before + self.bind() + after + wire.execute()


def jwt_claim_call(is_local: bool, rng: random.Random) -> Call:
    """Returns a call that sets a JWT claim, which is a custom setting. A few calls deviate from `is_local`."""
    name = rng.choice(CLAIMS)
    return Call(name.upper() if rng.random() < 0.1 else name,
                rng.choice(("1", "2", "3", "", None, "it's", "a\\b", '{"a": "é, $1"}', "DEFAULT")),
                rng.choice([is_local] * 18 + [not is_local, None]))


def failing_call(is_local: bool, rng: random.Random) -> Call:
    return rng.choice([Call(None, "1", is_local), Call("unknown", "1", is_local), Call("role", "missing", is_local),
                       Call("work_mem", "nonsense", is_local), Call("port", "1", is_local),
                       Call(CLAIMS[0], "1", "o")])


def literal(value: str | None) -> str:
    return "NULL" if value is None else "'" + value.replace("'", "''") + "'"


def set_config(calls: list[Call], style: random.Random, rng: random.Random) -> Statement:
    """One SELECT with all the calls. Each argument is a constant or a parameter."""
    are_parameters = style.choice([(True, True, True)] * 3 + [(True, True, False)] * 3 + [
        (False, True, False), (False, True, True), (True, False, False), (False, False, False)])
    function = style.choice(("set_config", "set_config", "pg_catalog.set_config", "SET_CONFIG"))
    cast = style.choice(("{}", "{}", "{}", "{}::{}", "CAST({} AS {})"))
    text_type = style.choice((0, 0, TEXT, VARCHAR))
    binary_share = style.choice((0, 0, 0.5, 1))
    is_quoted = style.random() < 0.4
    # Rarely, a clause keeps the calls from running, or a cast truncates the value.
    ending, value_cast = style.choice([("", "")] * 25 + [(" WHERE false", ""), (" LIMIT 0", ""), ("", "::varchar(3)")])
    values, types = [], []

    def argument(value: str | bool | None, position: int) -> str:
        is_flag = position == 2
        text = value
        if isinstance(value, bool):
            text = (rng if are_parameters[position] else style).choice(BOOLEAN_TEXTS[value])
        if are_parameters[position]:
            is_binary = value is not None and rng.random() < binary_share
            values.append(text if not is_binary else bytes([value]) if isinstance(value, bool) else value.encode())
            types.append(BOOL if is_flag and text_type else text_type)
            written = f"${len(values)}"
        else:
            written = str(value).lower() if isinstance(value, bool) and not is_quoted else literal(text)
        return cast.format(written, "boolean" if is_flag else "text")

    targets = [f"{function}({argument(call.name, 0)}, {argument(call.value, 1)}{value_cast}, "
               f"{argument(call.is_local, 2)})" for call in calls]
    return Statement(f"SELECT {', '.join(targets)}{ending}", tuple(values), tuple(types) if text_type else ())


def in_list(start: str, candidates: tuple[str, ...], style: random.Random, rng: random.Random) -> Statement:
    """`start` followed by an IN list of a random length."""
    values = rng.choices(candidates, k=rng.choice((1, 1, 2, 2, 3, 9)))
    if style.random() < 0.5:
        return Statement(f"{start} IN ({', '.join(f'${at + 1}' for at in range(len(values)))})", tuple(values))
    return Statement(f"{start} IN ({', '.join(each if each.isdecimal() else literal(each) for each in values)})")


def with_trace_comment(statement: Statement, style: random.Random, rng: random.Random) -> Statement:
    """Often adds a tracing comment, which differs from one request to the next."""
    form = style.choice(["{0}"] * 6 + ["{0} /*traceparent='00-{1}-01'*/", "/* request {1} */ {0}", "{0} -- it's {1}",
                                       "-- {1} /*\n{0}", "/* {1} /* '; */ RESET ALL; -- */ {0}"])
    return replace(statement, text=form.format(statement.text, f"{rng.getrandbits(32):x}"))


def round_trip(client: wire.Wire, request: bytes) -> wire.Answer:
    """Sends a request and returns the replies up to its last ReadyForQuery, or to the end of the connection.

    After a Flush, the client waits for the replies to what it has sent.
    """
    messages, answer = replies.cut(request), wire.Answer()
    sent = answered = 0
    is_skipping = False  # after an error, the server ignores all messages up to a Sync
    for count, message in enumerate(messages, 1):
        if count < len(messages) and message not in (wire.FLUSH, DELAY):
            continue
        with contextlib.suppress(ConnectionError):  # the reason for a disconnect can still be read
            client.send(*(each for each in messages[sent:count] if each != DELAY))
        sent = count
        if message == DELAY:
            time.sleep(DELAY_SECONDS)
            continue
        for kind in (chr(each[0]) for each in messages[answered:count]):
            if kind == "S" or (kind in replies.LAST_REPLIES and not is_skipping):
                reply = client.answer(until=replies.LAST_REPLIES[kind])
                answer.messages += reply.messages
                is_skipping = reply.kinds.endswith("E")
        answered = count
    return answer


def pipeline(statements: list[Statement], rng: random.Random) -> bytes:
    """Statements that are sent without waiting, with a Sync after each or only after the last."""
    separator = rng.choice((b"", wire.SYNC))
    return separator.join(each.unnamed_messages(rng, may_flush=False) for each in statements) + wire.SYNC


def shown(request: bytes) -> str:
    """A request in one line, for the report of a failure."""
    names = {**replies.NAMES, "~": "(delay)"}
    return "; ".join(f"{names[each.kind]} {_arguments(each)}".rstrip() for each in replies.split(request)[0])


def _arguments(message: wire.Message) -> str:
    if message.kind not in "PB":
        return message.body.partition(b"\0")[0].decode().replace("\n", "\\n")
    first, second, rest = message.body.split(b"\0", 2)
    count, = struct.unpack_from("!H", rest)
    if message.kind == "P":
        types = f" types {struct.unpack_from(f'!{count}I', rest, 2)}" if count else ""
        return f"{first.decode()}: {second.decode()!r}{types}"
    formats = f" formats {struct.unpack_from(f'!{count}H', rest, 2)}" if count else ""
    values = wire.Message("D", rest[2 + 2 * count:]).values()  # they are laid out as in a DataRow
    return f"{second.decode()}{list(values)}{formats}" + f" as {first.decode()}" * bool(first)
