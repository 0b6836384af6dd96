"""The modules that hold our promises: the cluster tests of earlier releases, taken from git, and the added cases."""

import ast
import dataclasses
import re
import subprocess
import tempfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
CASES = "cases"  # stands for a release: the modules of this folder, with today's harness
COMMITS = {"0.2.0": "fe0e61f5c720c577cbfedb59b6519e2031c85894", "0.3.0": "45e748df48685620416e2aa815676dcc9d1cbf96"}
LEFT_OUT = {
    "chart": "it renders the release's Helm chart",
    "container": "it tests the release's entry script and image, which are replaced together with the program",
    "documentation": "it checks the release's manual",
    "kubernetes": "it installs the release's chart, and runs only in test/run long",
    "package": "it builds packages from the release's source",
    "pods": "it builds the release's image, and runs only in test/run long",
    "quickstart": "it tests the release's script ./quickstart",
}
# Tests that always skip themselves here.
NOT_APPLICABLE = {
    "test_a_watchdog_is_upgraded_one_node_after_the_other",  # needs an earlier program; test/portability has it
}


class Unavailable(Exception):
    """This source tree does not have the history that a release needs."""


@dataclasses.dataclass(frozen=True)
class Module:
    release: str
    tree: Path  # has its harness
    file: Path

    @property
    def name(self) -> str:
        return self.file.stem

    @property
    def reason_to_leave_out(self) -> str | None:
        return LEFT_OUT.get(self.name.removeprefix("test_"))


def unpack(commit: str, directory: Path, repository: Path = ROOT) -> Path:
    """Returns the source tree of a commit below `directory`. Tests also read its manual and packaging."""
    tree = directory / commit[:12]
    if tree.exists():
        return tree
    if not (repository / ".git").exists():
        raise Unavailable(f"{repository} is not a git clone, so it lacks commit {commit[:12]}")
    archive = subprocess.run(["git", "-C", repository, "archive", commit], capture_output=True)
    if archive.returncode:
        raise Unavailable(f"git cannot read commit {commit[:12]} ({archive.stderr.decode().strip()}); "
                          "in a shallow clone, run git fetch --unshallow")
    directory.mkdir(parents=True, exist_ok=True)
    unfinished = Path(tempfile.mkdtemp(dir=directory))
    subprocess.run(["tar", "-x", "-C", unfinished], input=archive.stdout, check=True)
    unfinished.chmod(0o755)
    return unfinished.rename(tree)


def modules_of(release: str, directory: Path) -> list[Module]:
    if release == CASES:
        return [Module(release, ROOT, file) for file in sorted(HERE.glob("test_*.py"))]
    tree = unpack(COMMITS[release], directory)
    return [Module(release, tree, file) for file in sorted((tree / "test/cluster").rglob("test_*.py"))]


def sources_of(name: str, tree: Path) -> dict[str, str]:
    """The texts of a module and of all that it imports from the tests of this tree, by their names."""
    files = {file.stem: file for folder in ("cluster", "support") for file in (tree / "test" / folder).rglob("*.py")}
    sources, ahead = {}, [name]
    while ahead:
        name = ahead.pop()
        if name in files and name not in sources and name != "run":  # which only lends its exception Skip
            sources[name] = files[name].read_text()
            for node in ast.walk(ast.parse(sources[name])):
                if isinstance(node, ast.Import):
                    ahead += [each.name for each in node.names]
                elif isinstance(node, ast.ImportFrom):
                    ahead.append(node.module)
    return sources


def has_changed(module: Module, today: Path = ROOT) -> bool:
    """Whether today's cluster tests lack this module as it is, with the same helpers."""
    return module.release == CASES or sources_of(module.name, module.tree) != sources_of(module.name, today)


def longest_first(modules: list[Module]) -> list[Module]:
    """Sorts each release's modules by the durations of today's modules of the same names."""
    seconds = dict(re.findall(r"^(\w+) +(\d+)", (ROOT / "test/cluster/modules.txt").read_text(), re.MULTILINE))
    order = [CASES, *COMMITS]
    return sorted(modules, key=lambda each: (order.index(each.release),
                                             -int(seconds.get(each.name.removeprefix("test_"), 0))))
