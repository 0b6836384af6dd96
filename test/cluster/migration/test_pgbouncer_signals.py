"""Under a pgbouncer.ini, signals and shutdowns have the meaning that PgBouncer gives them."""

import contextlib
import os
import signal
from pathlib import Path

import harness
import wire
from gate import SANITIZER_OPTIONS, Gate

STANDBYS = 0


class Proxy:
    def __init__(self, cluster, pool_mode: str):
        self.port, directory = harness.hold_port(), harness.make_directory()
        (directory / "users").write_text('"postgres" ""\n')
        self.ini = directory / "pgbouncer.ini"
        self.ini.write_text(
            f"[databases]\nshop = host=127.0.0.1 port={cluster.primary.port} dbname=postgres\n"
            f"other = host=127.0.0.1 port={cluster.primary.port} dbname=postgres pool_mode=transaction\n"
            f"[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {self.port}\nunix_socket_dir = {directory}\n"
            f"auth_type = trust\nauth_file = users\nadmin_users = postgres\npool_mode = {pool_mode}\n"
            + (f"user = {harness.OWNER}\n" if os.geteuid() == 0 else ""))
        self.process = harness.start_process([Gate.program, "-n", "-f", self.ini],
                                             directory / "output", as_owner=False, environment=SANITIZER_OPTIONS)
        self.log = harness.LogFile(directory / "output")

    def client(self, database: str = "shop") -> wire.Wire:
        return wire.Wire(self.port).log_in(user="postgres", database=database)

    def deliver(self, which: signal.Signals) -> None:
        """Returns when the process has received the signal, which it may act on later."""
        status = Path(f"/proc/{self.process.pid}/status")
        os.kill(self.process.pid, which)
        harness.wait_until(lambda: "ShdPnd:\t0000000000000000" in status.read_text(), f"{which.name} is received")

    def signal(self, which: signal.Signals, logged: str = "shutting down by signal") -> None:
        mark = self.log.mark()
        self.process.send_signal(which)
        self.log.wait_for(logged, mark)

    def wait_for_waiting_client(self) -> None:
        with self.client("pgbouncer") as console:
            harness.wait_until(lambda: any("waiting" in row for row in console.query("SHOW CLIENTS").rows),
                               "a client waits")


@contextlib.contextmanager
def running(cluster, pool_mode: str = "transaction"):
    """The test must stop the process, and close its clients."""
    proxy = Proxy(cluster, pool_mode)
    try:
        proxy.log.wait_for("successfully started", alive=proxy.process)
        yield proxy
        assert harness.wait_for_end(proxy.process) == 0
    except BaseException:
        print(proxy.log.since())
        harness.kill_tree(proxy.process)
        raise


def test_a_second_signal_ends_the_wait_of_a_shutdown(cluster):
    for first, second in ((signal.SIGTERM, signal.SIGTERM), (signal.SIGTERM, signal.SIGINT),
                          (signal.SIGINT, signal.SIGTERM), (signal.SIGINT, signal.SIGINT)):
        with running(cluster) as proxy, proxy.client() as client:
            client.query("BEGIN; SELECT 1")
            proxy.signal(first)
            assert client.query("SELECT 1").one == "1"
            proxy.signal(second)
            assert client.answer(until="E").error["C"] == "57P01", (first, second)


def test_sigint_waits_for_a_client_in_session_pooling(cluster):
    with running(cluster, "session") as proxy, proxy.client() as client, proxy.client("other") as idle:
        pid = client.query("SELECT pg_backend_pid()").one
        proxy.signal(signal.SIGINT)
        assert idle.answer(until="E").error["C"] == "57P01"
        for _ in range(10):
            assert client.query("SELECT pg_backend_pid()").one == pid


def test_sigusr1_pauses_and_sigusr2_resumes(cluster):
    with running(cluster) as proxy, proxy.client() as client:
        proxy.signal(signal.SIGUSR1, "pausing all databases")
        with proxy.client("pgbouncer") as console:
            console.query("SHOW CLIENTS")  # every worker has learned of the pause when it answers
        client.send(wire.query("SELECT 1"))
        proxy.wait_for_waiting_client()
        proxy.signal(signal.SIGUSR2, "resuming")
        assert client.answer().one == "1"
        proxy.signal(signal.SIGTERM)


def test_a_resume_right_after_sighup_comes_after_the_reload(cluster):
    cluster.primary.run("CREATE DATABASE moved")
    with running(cluster) as proxy, proxy.client() as client, proxy.client("pgbouncer") as console:
        for before, after in [("postgres", "moved"), ("moved", "postgres")] * 50:
            assert console.query("PAUSE").tags == ["PAUSE"]
            client.send(wire.query("SELECT current_database()"))
            proxy.ini.write_text(proxy.ini.read_text().replace(f"dbname={before}", f"dbname={after}"))
            os.kill(proxy.process.pid, signal.SIGHUP)
            os.kill(proxy.process.pid, signal.SIGUSR2)
            assert client.answer().one == after
        proxy.signal(signal.SIGINT)


def test_a_console_command_does_not_overtake_a_signal(cluster):
    with running(cluster) as proxy, proxy.client("pgbouncer") as console:
        with (proxy.ini.parent / "users").open("a") as users:  # for a reload that takes a while
            users.writelines(f'"user{number}" "secret"\n' for number in range(1000))
        assert console.query("PAUSE").tags == ["PAUSE"]
        for _ in range(5):
            proxy.signal(signal.SIGHUP, "reload config files")
            os.kill(proxy.process.pid, signal.SIGUSR2)
            assert console.query("PAUSE").tags == ["PAUSE"]
            assert ("paused", "yes") in console.query("SHOW STATE").rows
        proxy.signal(signal.SIGINT)


@contextlib.contextmanager
def slow_reload(proxy: Proxy):
    """The reload reads an included pipe, and so lasts until the end of the block."""
    pipe, mark, text = proxy.ini.parent / "pipe", proxy.log.mark(), proxy.ini.read_text()
    os.mkfifo(pipe)
    proxy.ini.write_text(f"{text}%include {pipe}\n")
    os.kill(proxy.process.pid, signal.SIGHUP)
    with pipe.open("w"):
        yield
    proxy.log.wait_for("reload is complete", mark)
    proxy.ini.write_text(text)
    pipe.unlink()


def test_signals_during_a_reload_keep_their_order(cluster):
    pause, resume = signal.SIGUSR1, signal.SIGUSR2
    with running(cluster) as proxy, proxy.client("pgbouncer") as console:
        for order in ((resume, pause), (resume, pause, resume), (pause, resume, pause), (pause, resume)):
            with slow_reload(proxy):
                for each in order:
                    proxy.deliver(each)
            assert ("paused", "yes" if order[-1] == pause else "no") in console.query("SHOW STATE").rows, order
        proxy.signal(signal.SIGINT)


def test_a_pause_or_a_shutdown_does_not_wait_for_a_reload(cluster):
    with running(cluster) as proxy, proxy.client() as held, proxy.client(), slow_reload(proxy):
        proxy.signal(signal.SIGUSR1, "pausing all databases")
        with proxy.client("pgbouncer") as console:
            console.query("SHOW CLIENTS")  # every worker has learned of the pause when it answers
        held.send(wire.query("SELECT 1"))
        proxy.wait_for_waiting_client()
        proxy.signal(signal.SIGTERM)
        proxy.deliver(signal.SIGUSR2)
        assert held.answer(until="E").error["C"] == "57P01"
        assert "resuming" not in proxy.log.since()


def test_a_shutdown_serves_a_client_that_has_not_sent_its_startup_message(cluster):
    with running(cluster) as proxy, wire.Wire(proxy.port) as late:
        startup = wire.start_up(user="postgres", database="shop")
        late.send(startup[:2])  # tcp_defer_accept hides a connection without any byte
        harness.wait_until_read(late.socket)
        proxy.signal(signal.SIGTERM)
        assert late.send(startup[2:]).answer().kinds.endswith("Z")
        assert late.query("SELECT 1").one == "1"
        late.close()


def test_a_shutdown_sends_no_request_to_a_paused_server(cluster):
    for which in (signal.SIGTERM, signal.SIGINT):
        with running(cluster) as proxy, proxy.client() as held, proxy.client() as later:
            with proxy.client("pgbouncer") as console:
                assert console.query("PAUSE shop").tags == ["PAUSE"]
            held.send(wire.query("CREATE TABLE unwanted ()"))
            proxy.wait_for_waiting_client()
            proxy.signal(which)
            assert held.answer(until="E").error["C"] == "57P01"
            if which == signal.SIGTERM:
                later.send(wire.query("CREATE TABLE unwanted ()"))
            assert later.answer(until="E").error["C"] == "57P01"
        assert cluster.primary.one("SELECT to_regclass('unwanted')") is None
