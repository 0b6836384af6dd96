"""Plays a script of change_scripts.py step by step through pgtorii and directly on another server, the oracle."""

import collections
import contextlib
import struct
import time
from dataclasses import dataclass, field

import harness
import wire
from change_scripts import (CLIENTS, DATABASE, FIRST_PASSWORD, RESTORE_ROWS, SUFFIX, TABLES, USERS, Change, Execute,
                            Login, Query, Step)
from tenant_play import Outcome

BINARY_FORMATS = {20: "!q", 21: "!h", 23: "!i", 700: "!f", 701: "!d"}  # by type OID; the only other type is text
REPORTED_SETTINGS = ("DateStyle", "TimeZone", "default_transaction_read_only")
REVOCATION_TIMEOUT = 10  # seconds for which a revoked login may still work on an overloaded machine
SCRIPTS_PER_VACUUM = 25
ADMINISTRATOR = {"user": "postgres", "database": DATABASE, "default_transaction_read_only": "off",
                 "default_transaction_isolation": "read committed"}
SET_UP = f"""
    ALTER DATABASE {DATABASE} RESET ALL; REVOKE auditors FROM staff; {RESTORE_ROWS}
    {"".join(f"ALTER TABLE {table} ALTER v TYPE int USING v::int;" for table in TABLES)}
    {"".join(f"CREATE ROLE {user} LOGIN PASSWORD '{FIRST_PASSWORD}' IN ROLE staff;" for user in USERS)}"""


class Mismatch(Exception):
    pass


class NoSession(Exception):
    """The client's login was refused or its session was terminated, as expected."""


@dataclass(frozen=True)
class Difference:
    """A script whose last step was answered wrongly."""
    script: list[Step]
    transcript: list[str]

    def __str__(self):
        return "\n".join(self.transcript)


@dataclass
class Session:
    oracle: wire.Wire
    tested: wire.Wire
    may_end: bool = False
    has_set_role: bool = False
    may_lack_role: bool = False
    had_tenant_at_login: bool = False
    is_in_transaction: bool = False
    statements: dict[str, tuple[str, int]] = field(default_factory=dict)  # by text: the name and the parameter's type

    def close(self) -> None:
        for connection in (self.oracle, self.tested):
            with connection, contextlib.suppress(ConnectionError):
                connection.close()


def _ask(connection: wire.Wire, request: bytes) -> wire.Answer:
    with contextlib.suppress(ConnectionError):  # a FATAL can still be read
        connection.send(request)
    return connection.answer()


def _parameter_types(answer: wire.Answer) -> tuple:
    return tuple(struct.unpack("!HI", each.body)[1] for each in answer.messages if each.kind == "t")


def _is_ready(answer: wire.Answer) -> bool:
    return answer.kinds.endswith("Z")


class Player:
    """Runs scripts. `port` belongs to a pgtorii in front of `cluster`. `counts` collects statistics on the steps."""

    def __init__(self, oracle: harness.Cluster, cluster: harness.Cluster, port: int, counts: collections.Counter):
        self._servers = (oracle.primary, cluster.primary)
        self._cluster = cluster
        self._ports = (oracle.primary.port, port)
        self._counts = counts
        for server in self._servers:
            server.run(f"ALTER DATABASE {DATABASE} RESET ALL")
        cluster.wait_for_replay()
        self._administrator = Session(*(wire.Wire(each).log_in(**ADMINISTRATOR) for each in self._ports))
        self._sessions: dict[str, Session] = {}
        self._passwords: dict[str, list[str]] = {}
        self._transcript: list[str] = []
        self._runs = 0

    def close(self) -> None:
        self._administrator.close()

    def play(self, script: list[Step]) -> Difference | None:
        self._set_up()
        actions = {Login: self._log_in, Query: self._query, Execute: self._execute, Change: self._change}
        try:
            for count, step in enumerate(script, 1):
                try:
                    actions[type(step)](step)
                except NoSession:
                    continue
                except (Mismatch, TimeoutError) as mismatch:
                    return Difference(script[:count], [*self._transcript, str(mismatch)])
            return None
        finally:
            while self._sessions:
                self._sessions.popitem()[1].close()

    def _set_up(self) -> None:
        self._runs += 1
        self._passwords = {user: ["wrong", FIRST_PASSWORD] for user in USERS}
        self._transcript = []
        for connection in (self._administrator.oracle, self._administrator.tested):
            old = connection.query(r"SELECT string_agg(rolname, ',') FROM pg_roles WHERE rolname ~ '_\d+$'").one
            error = connection.query(f"DROP ROLE {old};" * bool(old) + self._with_suffix(SET_UP)).error
            assert error is None, error
        if self._runs % SCRIPTS_PER_VACUUM == 0:
            for server in self._servers:
                server.run("VACUUM", dbname=DATABASE)

    def _with_suffix(self, text: str) -> str:
        return text.replace(SUFFIX, f"_{self._runs}")

    def _compare(self, shown: str, session: Session, wanted: wire.Answer, got: wire.Answer) -> None:
        expected, actual = Outcome.of(wanted), Outcome.of(got)
        self._transcript.append(f"    {shown}    -- {expected}")
        if expected.parts != actual.parts:
            raise Mismatch(f"  wanted: {expected}\n  got:    {actual}")
        expected, actual = ((_parameter_types(answer), [connection.parameters.get(name) for name in REPORTED_SETTINGS])
                            for answer, connection in ((wanted, session.oracle), (got, session.tested)))
        if expected != actual:
            raise Mismatch(f"  wanted parameter types and reported settings: {expected}\n  got: {actual}")

    def _exchange(self, client: str, shown: str, request: bytes) -> wire.Answer:
        """Sends the request to pgtorii and to the reference server, compares the responses, and returns the latter."""
        session = self._session(client)
        got = _ask(session.tested, request)
        is_ended = session.may_end and got.kinds.endswith("E") and got.messages[-1].fields()["S"] == "FATAL"
        # A revoked role cannot be set on another server connection, so the client gets an error and nothing runs.
        lacks_role = session.may_lack_role and got.kinds == "EZ" and "no longer use this role" in got.error.get("H", "")
        if is_ended or lacks_role:
            self._transcript.append(f"    {client}: {shown}    -- pgtorii ends the session: {Outcome.of(got)}")
            self._counts["sessions ended" if is_ended else "roles lost"] += 1
            self._sessions.pop(client).close()
            self._change(Change(RESTORE_ROWS))  # its last write may have been committed
            raise NoSession
        wanted = _ask(session.oracle, request)
        self._compare(f"{client}: {shown}", session, wanted, got)
        self._counts["errors" if wanted.error else "results"] += 1
        session.is_in_transaction = wanted.status != "I"
        return wanted

    def _session(self, client: str) -> Session:
        if client not in self._sessions:
            self._log_in(Login(client))
        return self._sessions[client]

    def _log_in(self, step: Login) -> None:
        if step.client in self._sessions:
            self._sessions.pop(step.client).close()
        user = CLIENTS[step.client]
        password = self._passwords[user][-2 if step.uses_old_password else -1]
        parameters = {"user": self._with_suffix(user), "database": DATABASE}
        if step.options:
            parameters["options"] = step.options
        session = self._sessions[step.client] = Session(*map(wire.Wire, self._ports))
        wanted, got = (each.prove(password, **parameters) for each in (session.oracle, session.tested))
        deadline = time.monotonic() + REVOCATION_TIMEOUT
        while _is_ready(got) and not _is_ready(wanted) and time.monotonic() < deadline:
            session.tested.abort()
            time.sleep(0.1)
            session.tested = wire.Wire(self._ports[1])
            got = session.tested.prove(password, **parameters)
        shown = f"{step.client}: log in as {parameters['user']} with '{password}' {step.options}"
        # Like PostgreSQL for an unknown user, pgtorii reports a wrong password if auth_query finds no row.
        if all(each.error and each.error["C"] in ("28000", "28P01") for each in (wanted, got)):
            self._transcript.append(f"    {shown}    -- refused")
            self._counts["logins refused"] += 1
            self._sessions.pop(step.client).close()
            raise NoSession
        self._compare(shown, session, wanted, got)
        session.had_tenant_at_login = session.oracle.query("SHOW app.tenant").error is None
        self._counts["logins"] += 1

    def _query(self, step: Query) -> None:
        request = wire.ask(step.sql) if step.is_extended else wire.query(step.sql)
        if self._exchange(step.client, "(extended) " * step.is_extended + step.sql, request).error:
            return
        session = self._sessions[step.client]
        session.has_set_role |= step.sql.startswith("SET ROLE")
        if step.sql in ("DISCARD ALL", "DEALLOCATE ALL"):
            session.statements.clear()

    def _execute(self, step: Execute) -> None:
        session = self._session(step.client)
        if step.sql not in session.statements:
            name = f"s{len(session.statements)}"
            parse, describe = wire.parse(step.sql, name), wire.describe_statement(name) + wire.SYNC
            request = {"Describe": parse + describe, "Parse": parse + wire.SYNC,
                       "PREPARE": wire.query(f"PREPARE {name} AS {step.sql}")}[step.preparation]
            if self._exchange(step.client, f"{step.preparation} {name}: {step.sql}", request).error:
                return
            session.statements[step.sql] = (name, *_parameter_types(session.oracle.ask(describe)))
        name, oid = session.statements[step.sql]
        value = str(step.value)
        if step.is_binary:
            value = struct.pack(BINARY_FORMATS[oid], step.value) if oid in BINARY_FORMATS else value.encode()
        self._exchange(step.client, f"Bind {name} to {step.value}" + f" (binary, type {oid})" * step.is_binary,
                       wire.bind(value, statement=name) + wire.execute() + wire.SYNC)

    def _change(self, step: Change) -> None:
        if not step.allows_transactions:
            while client := next((name for name, each in self._sessions.items() if each.is_in_transaction), None):
                with contextlib.suppress(NoSession):
                    self._query(Query(client, "COMMIT"))
        sql, admin = self._with_suffix(step.sql), self._administrator
        wanted = admin.oracle.query(sql)
        if step.bypasses_pgtorii:
            with wire.Wire(self._cluster.primary.port).log_in(**ADMINISTRATOR) as direct:
                got = direct.query(sql)
            self._cluster.wait_for_replay()
        else:
            got = admin.tested.query(sql)
        self._compare(f"administrator{', directly' * step.bypasses_pgtorii}: {sql}", admin, wanted, got)
        if wanted.error:
            admin.oracle.query("ROLLBACK")
            admin.tested.query("ROLLBACK")
            return
        self._counts["changes"] += 1
        if any(word in sql for word in ("staff", "DROP ROLE", "SUPERUSER", "BYPASSRLS", "INHERIT")):
            self._replan_open_statements()
        for client, session in self._sessions.items():
            session.may_end |= CLIENTS[client] in step.may_end
            session.may_lack_role |= step.may_revoke_role and session.has_set_role
            session.may_end |= CLIENTS[client] in step.defines_tenant_of and not session.had_tenant_at_login
        if step.password:
            for user in step.may_end:
                self._passwords[user].append(step.password)

    def _replan_open_statements(self) -> None:
        """Makes all servers plan again at the same step, since a pooled statement may be planned at any time."""
        if any("notes" in sql for session in self._sessions.values() for sql in session.statements):
            for server in self._servers:
                with wire.Wire(server.port).log_in(**ADMINISTRATOR) as direct:
                    error = direct.query("ALTER FOREIGN DATA WRAPPER unused NO HANDLER").error  # it takes no table lock
                assert error is None, error
            self._cluster.wait_for_replay()
