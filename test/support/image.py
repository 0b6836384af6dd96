"""The container image, built by buildah. It needs root, but neither a container runtime nor a registry."""

import contextlib
import functools
import json
import os
import platform
import signal
import subprocess
from pathlib import Path

import harness
from gate import Gate
from installation import micromamba_files

BUILDS_IMAGE = os.environ.get("PGTORII_IMAGE") == "1"
BUILD_SCRIPT = Path(__file__).parents[2] / "packaging/container/build"


class Builder:
    """Runs buildah with a private image store."""

    def __init__(self):
        if not BUILDS_IMAGE:
            raise harness.NotApplicable("PGTORII_IMAGE=1 builds the image")
        if os.geteuid() != 0:
            raise harness.Skip("only root can make a Debian and run the image")
        self.directory = harness.make_directory()
        self._storage = ["--root", self.directory / "images", "--runroot", self.directory / "run",
                         "--storage-driver", "vfs"]
        self._program = ["buildah", *self._storage]

    def call(self, *arguments) -> str:
        print("buildah", *arguments, flush=True)
        done = subprocess.run([*self._program, *arguments], stdout=subprocess.PIPE, text=True)
        assert done.returncode == 0, f"buildah has ended with {done.returncode}"
        return done.stdout.strip()

    def make_base(self) -> None:
        """Builds the image `base`, a minimal Debian like the official image."""
        archive = self.directory / "base.tar"
        suite = platform.freedesktop_os_release()["VERSION_CODENAME"]
        subprocess.run(["mmdebstrap", "--quiet", "--variant=minbase", suite, archive], check=True)
        container = self.call("from", "scratch")
        self.call("add", "--quiet", container, archive, "/")
        self.call("commit", "--quiet", "--rm", container, "base")

    def _make_builder(self) -> str:
        """Builds an image like `base` with micromamba, and returns its name."""
        files = micromamba_files()
        container = self.call("from", "localhost/base")
        for target, source in files.items():
            self.call("copy", "--quiet", container, source, f"/{target}")
        self.call("commit", "--quiet", "--rm", container, "builder")
        return "localhost/builder"

    def make_image(self, compiles: bool = False) -> None:
        """Builds the image `pgtorii` from the program under test or, with `compiles`, from the current commit."""
        origin = ["--builder", self._make_builder()] if compiles else ["--from", Gate.program.parent]
        subprocess.run([BUILD_SCRIPT, "--engine", "buildah", "--base", "localhost/base", *origin, "--", *self._storage,
                        "--isolation", "chroot"], check=True)

    @contextlib.contextmanager
    def running(self, *options: str, **variables):
        """Runs the entry point in a new container, and yields the container's name."""
        name = self.call("from", "localhost/pgtorii")
        log = harness.LogFile(self.directory / f"{name}.log")
        env_options = [f"--env={key}={value}" for key, value in variables.items()]
        process = harness.start_process([*self._program, "run", "--isolation", "chroot", *options, *env_options, name,
                                         "--",
                                         "/usr/local/bin/entrypoint"], log.path, as_owner=False)
        try:
            log.wait_for(r"primary node is \d", alive=process)
            (pid,) = [pid for pid in harness.descendants_of(process.pid)
                      if harness.program_of(pid) == "pgtorii"]
            assert os.stat(f"/proc/{pid}").st_uid == 999
            yield name
            # Send the image's stop signal, as a container runtime does. buildah would kill the process instead.
            stop = self.call("inspect", "--format", "{{.Docker.Config.StopSignal}}", name)
            os.kill(pid, signal.Signals[stop])
            assert harness.wait_for_end(process) == 0
        except BaseException:
            print(log.since())
            harness.kill_tree(process)
            raise

    def check_health(self, name: str, *options: str) -> None:
        self.call("run", "--isolation", "chroot", *options, name, "--", "/usr/local/bin/entrypoint", "ready")


@functools.cache
def unpacked() -> tuple[Path, dict]:
    """The image's root directory and configuration."""
    builder = Builder()
    builder.make_base()
    builder.make_image()
    name = builder.call("from", "localhost/pgtorii")
    return Path(builder.call("mount", name)), json.loads(builder.call("inspect", name))["Docker"]["config"]
