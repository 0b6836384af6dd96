"""A restart_command for servers that are children of the test process."""

import shlex
import threading

import harness


class Restarts:
    """Provides `command` as restart_command. It creates a request file, upon which a thread restarts the server."""

    def __init__(self, cluster: harness.Cluster):
        self.while_stopped = lambda: None
        self.starts = True  # if False, the server stays down and the command fails
        self._cluster = cluster
        self._directory = harness.make_directory()
        self.command = (f"cd {shlex.quote(str(self._directory))}; touch %d; while test -e %d; do sleep 0.02; done; "
                        "test ! -e failed")
        self._done = threading.Event()
        self._thread = threading.Thread(target=self._serve, daemon=True)

    def __enter__(self):
        self._thread.start()
        return self

    def __exit__(self, *_):
        self._done.set()
        self._thread.join()

    def _serve(self) -> None:
        while not self._done.wait(0.02):
            for node, server in enumerate(self._cluster.servers):
                request = self._directory / str(node)
                if not request.exists():
                    continue
                server.stop()
                self.while_stopped()
                if self.starts:
                    server.start()
                else:
                    (self._directory / "failed").touch()
                request.unlink()
