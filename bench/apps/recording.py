"""Records what an application sends to the primary, and writes a trace for test_application_traces."""

import itertools
import time
from collections.abc import Callable
from pathlib import Path
from random import Random

import harness
import traces
from apps import databases, excerpt, minimal_schema, proxies
from apps.application import Application
from relay import Relay
from tap import MessageSplitter

WARM_UP_ROUNDS = 6  # pgjdbc prepares a statement at its fifth use
READS = 2  # before the write
SETTLING_SECONDS = 0.5  # applications do some work after their response


class Recorder(Relay):
    """Appends the messages of all its clients to `messages`."""

    def __init__(self, target: int):
        super().__init__(target=target)
        self.messages: list[traces.Message] = []
        self._sessions = itertools.count(1)

    def make_observer(self) -> Callable[[bytes], None]:
        session = next(self._sessions)
        return MessageSplitter(lambda kind, body: self.messages.append(traces.decode(session, kind, body))).feed


def record(cluster: harness.Cluster, application: Application, directory: Path) -> None:
    """Writes KEY.trace and KEY.sql, from a few requests that follow each other."""
    databases.reset(cluster, application)
    random, recorder = Random(0), Recorder(cluster.primary.port)
    with recorder, application.serving(recorder.port) as web_port:
        writer, reader = application.user(web_port, 0), application.user(web_port, 1)
        for number in range(WARM_UP_ROUNDS + 1):
            time.sleep(SETTLING_SECONDS)
            start = len(recorder.messages)
            for step in range(READS):
                reader.read(step, random)
            writer.write(1, f"text{number}")
            writer.read_back(1)
        reader.read(READS + 2, random)  # of a kind that is not prepared yet
        time.sleep(SETTLING_SECONDS)
        messages, statements = excerpt.make(list(recorder.messages), start)
    directory.mkdir(parents=True, exist_ok=True)
    origin = f"{application.title} {application.version()}, written by bench/applications --record"
    (directory / f"{application.key}.trace").write_text(
        f"# Messages of {origin}.\n" + "".join(f"{message}\n" for message in messages))
    with proxies.connect(cluster.primary.port) as session:
        (directory / f"{application.key}.sql").write_text(
            f"-- What the trace needs of the schema of {origin}.\n" +
            "".join(f"{command};\n" for command in minimal_schema.commands(session, statements)))
