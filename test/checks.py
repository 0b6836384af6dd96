#!/usr/bin/python3
"""Static checks. Each runs one tool on all files that it applies to.

    test/checks.py format | shell | python | types | tidy [--all] [--build DIRECTORY]

`tidy` checks the files that differ from the commit in test/tidy_base; with --all, or without that commit, every file.
Untracked files are included. The exit status is 0 if the tool has checked some files and found no problem.
"""

import argparse
import concurrent.futures
import itertools
import json
import os
import re
import shlex
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
TIDY_BASE = ROOT / "test/tidy_base"  # a commit that has passed clang-tidy
TIDY_BATCH_SIZE = 20  # files that clang-tidy reads together: a gigabyte of memory at most
CPP_PATTERNS = ("*.cpp", "*.hpp")


def git(*arguments: str) -> list[str]:
    """The lines that git writes. Raises CalledProcessError."""
    return subprocess.run(["git", "-C", str(ROOT), *arguments], check=True, capture_output=True,
                          text=True).stdout.splitlines()


def is_clone() -> bool:
    """False for an unpacked archive, also one that stands inside another repository."""
    try:
        return git("rev-parse", "--show-toplevel") == [str(ROOT)]
    except (subprocess.CalledProcessError, FileNotFoundError):
        return False


def nonempty(names: list[str]) -> list[str]:
    """Fails the check if the list is empty, because a tool that gets no files would succeed."""
    if not names:
        sys.exit(f"This check found no file to look at in {ROOT}.")
    return names


def files(*patterns: str) -> list[str]:
    """Paths from the root of all files that fit one of the patterns."""
    if is_clone():
        known = git("ls-files", "--cached", "--others", "--exclude-standard", "--", *patterns)
    else:
        paths = [path.relative_to(ROOT) for pattern in patterns for path in ROOT.rglob(pattern)]
        known = [str(path) for path in paths if path.parts[0] not in ("build", ".demo", ".git")]
    return sorted({name for name in known if (ROOT / name).is_file()})


def scripts_for(interpreter: str, suffix: str) -> list[str]:
    """Files that this interpreter runs, by their names or their first lines."""
    def is_script(name: str) -> bool:
        if name.endswith(suffix):
            return True
        if "." in Path(name).name:
            return False
        with (ROOT / name).open("rb") as file:
            return re.match(rb"#!.*\b" + interpreter.encode(), file.readline(200)) is not None

    return [name for name in files("*") if is_script(name)]


def run_tool(*command: str) -> bool:
    """Runs a tool, shows its output, and returns whether it succeeded."""
    return subprocess.run(command, cwd=ROOT).returncode == 0


def check_format(_) -> bool:
    sources = nonempty(files(*CPP_PATTERNS, "*.c"))
    if run_tool("clang-format-22", "--dry-run", "-Werror", *sources):
        return True
    print("\nclang-format-22 -i FILE... lays them out.")
    return False


def check_shell(_) -> bool:
    return run_tool("shellcheck", "--external-sources", *nonempty(scripts_for("(ba)?sh", ".sh")))


def check_python(_) -> bool:
    return run_tool("/usr/bin/python3", "-m", "flake8", *nonempty(scripts_for("python3", ".py")))


def check_types(_) -> bool:
    typed = [name for name in scripts_for("python3", ".py") if not name.startswith("test/")]
    return run_tool("/usr/bin/python3", "-m", "mypy", "--scripts-are-modules", *nonempty(typed))


def changed_sources() -> list[str] | None:
    """Files to give to clang-tidy for what has changed: a header is seen with its own source.
    None if all files need the check."""
    base = is_clone() and TIDY_BASE.exists() and git("rev-list", "--max-count=1", "--ignore-missing",
                                                     TIDY_BASE.read_text().strip())
    if not base or git("diff", "--name-only", *base, "--", ".clang-tidy"):
        return None
    changed = git("diff", "--name-only", "--diff-filter=d", *base, "--", *CPP_PATTERNS)
    changed += git("ls-files", "--others", "--exclude-standard", "--", *CPP_PATTERNS)
    sources = {str(Path(name).with_suffix(".cpp")) for name in changed}
    return sorted(name if (ROOT / name).exists() else str(Path(name).with_suffix(".hpp")) for name in sources)


class Tidy:
    """Runs clang-tidy on many files. Shared headers take nearly all of its time, so the files of a library are checked
    as one translation unit. Files that fail to compile there because of name clashes are checked again."""

    def __init__(self, build: Path):
        commands = json.loads((build / "compile_commands.json").read_text())
        self._gcc_directory = subprocess.run([shlex.split(commands[0]["command"])[0], "-print-file-name="], check=True,
                                             capture_output=True, text=True).stdout.strip()
        # The longest command of a folder wins, because some files have additional definitions.
        self._flags = {str(Path(each["file"]).relative_to(ROOT).parent): self._flags_of(each["command"])
                       for each in sorted(commands, key=lambda each: len(each["command"]) - 2 * len(each["file"]))
                       if Path(each["file"]).is_relative_to(ROOT)}

    @staticmethod
    def _flags_of(command: str) -> list[str]:
        """Returns what clang needs of GCC's flags: the language, the macros and the paths of the headers."""
        words = shlex.split(command.replace(" -isystem ", " -isystem"))
        return [word for word in words if word.startswith(("-std=", "-D", "-I", "-isystem", "-fsigned-char"))]

    def check(self, names: list[str]) -> list[str]:
        """Returns the findings in these files of one library, and in the headers that they include."""
        # Folders of a unity build have no commands of their own. Catch2 3 needs our replacement for catch.hpp.
        default = [*self._flags["core"], f"-idirafter{ROOT}/test/unit/catch2_v3"]
        if names[0].startswith("routing/"):  # needs the headers of libpg_query
            default = next((flags for folder, flags in self._flags.items() if "pgtorii_routing." in folder), default)
        flags = self._flags.get(str(Path(names[0]).parent), default)
        with tempfile.NamedTemporaryFile("w", suffix=".cpp") as text:
            text.writelines(f'#include "{ROOT / name}"\n' for name in names)
            text.flush()
            done = subprocess.run(["clang-tidy-22", "--quiet", f"--config-file={ROOT}/.clang-tidy",
                                   f"--header-filter=^{re.escape(str(ROOT))}/", text.name, "--", *flags,
                                   f"--gcc-install-dir={self._gcc_directory}", "-ferror-limit=0"],
                                  capture_output=True, text=True)
        found = re.split(r"^(?=/\S+: (?:error|warning): )", done.stdout, flags=re.MULTILINE)
        found = [each.removeprefix(f"{ROOT}/") for each in found if each.startswith(f"{ROOT}/")]
        if done.returncode and not found:
            return [f"{' '.join(names)}: clang-tidy ended with {done.returncode}\n{done.stderr}"]

        uncompiled = {each.partition(":")[0] for each in found if "[clang-diagnostic-" in each}
        if not uncompiled or len(names) == 1:
            return found
        if uncompiled < set(names):
            found = [each for each in found if each.partition(":")[0] not in uncompiled]
            return found + self.check(sorted(uncompiled))
        half = len(names) // 2
        return self.check(names[:half]) + self.check(names[half:])


def library_of(source: Path) -> tuple[str, ...]:
    """Returns a key that is equal for sources that can share a translation unit."""
    if source.parts[0] == "test":
        return source.parts[:-1]
    return source.parts[:2 if source.parts[1] in ("base", "runtime", "session") else 1]


def check_tidy(options: argparse.Namespace) -> bool:
    changed = None if options.all else changed_sources()
    sources = [Path(name) for name in (nonempty(files("*.cpp")) if changed is None else changed)]
    tidy = Tidy(options.build)
    batches = []
    for _, folder in itertools.groupby(sorted(sources, key=library_of), library_of):
        names = [str(path) for path in folder]
        batches += [names[begin:begin + TIDY_BATCH_SIZE] for begin in range(0, len(names), TIDY_BATCH_SIZE)]
    printed: set[str] = set()  # a finding in a header recurs in every batch that includes it
    with concurrent.futures.ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        for found in pool.map(tidy.check, batches):
            print("".join(dict.fromkeys(each for each in found if each not in printed)), end="", flush=True)
            printed.update(found)
    print(f"clang-tidy: {len(sources)} files, {len(printed)} findings")
    return not printed


CHECKS = {"format": check_format, "shell": check_shell, "python": check_python, "types": check_types,
          "tidy": check_tidy}


def main() -> int:
    options = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    options.add_argument("check", choices=CHECKS)
    options.add_argument("--all", action="store_true", help="clang-tidy: every file")
    options.add_argument("--build", type=Path, default=ROOT / "build/release",
                         help="clang-tidy: a configured build tree, not of a sanitizer")
    chosen = options.parse_args()
    return 0 if CHECKS[chosen.check](chosen) else 1


if __name__ == "__main__":
    sys.exit(main())
