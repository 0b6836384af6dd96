"""Mounts that only this thread and the programs that it starts afterwards can see."""

import contextlib
import ctypes
import subprocess
from collections.abc import Iterator
from pathlib import Path

from harness import Skip

_CLONE_NEWNS = 0x20000


@contextlib.contextmanager
def mounted(target: Path | str, *source: Path | str) -> Iterator[None]:
    """Mounts `target` for the duration of the block. `source` has the other arguments of mount(8)."""
    if ctypes.CDLL(None).unshare(_CLONE_NEWNS) != 0:
        raise Skip("no mount namespaces here")
    subprocess.run(["mount", "--make-rprivate", "/"], check=True)
    subprocess.run(["mount", *source, target], check=True)
    try:
        yield
    finally:
        subprocess.run(["umount", "--lazy", target], check=True)
