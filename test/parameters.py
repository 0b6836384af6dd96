#!/usr/bin/python3
"""Checks that the code reads every parameter, and none that is marked .without_effect()."""

import pathlib
import re
import sys

ROOT = pathlib.Path(__file__).resolve().parent.parent
# A read in config/ does not count as an effect, except in these files, whose functions the program calls.
READERS_IN_CONFIG = ("parameters/settings.cpp", "parameters/database_names.cpp")
# Parameters that take effect while the configuration is loaded.
READ_AT_LOAD = {"replication_mode": "load/cross_checks.cpp", "heartbeat_port": "load/load.cpp"}
# These files only display parameters, so their reads do not count.
DISPLAY_ONLY_FILES = re.compile(r"admin/(check/|init/|show/pool_status)")
PARAMETER_ROW = re.compile(r"^    (?:(?:row|slot)<[^>]*?|auto_row<&settings::)(\w+)(?:, [^>]*, \d+)?>\("
                           r"(.*?)(?=^    (?:auto_row|row|slot)<|^};)", re.MULTILINE | re.DOTALL)


def without_comments(text):
    return re.sub(r'"(?:[^"\\\n]|\\.)*"|//.*', "", text)


def members_read_in(code):
    return set(re.findall(r"(?:(?<=[\w)\]])\.|->|&\w+::)(\w+)", without_comments(code)))


def find_problems(tables, read):
    rows = PARAMETER_ROW.findall(tables)
    if not rows:
        yield "no row of a parameter was found"
    for member, rest in rows:
        if ".old_name_of(" in rest:
            continue
        own = members_read_in((ROOT / "config" / READ_AT_LOAD[member]).read_text()) if member in READ_AT_LOAD else read
        is_marked = ".without_effect(" in rest
        if (member in own) == is_marked:
            yield (f"{member}: marked as without effect, but the code reads it" if is_marked else
                   f"{member}: no code reads it; give it an effect, or mark its row .without_effect()")


def main():
    paths = [path for folder in ("core", "routing", "ha", "admin") for path in (ROOT / folder).rglob("*.[hc]pp")
             if not DISPLAY_ONLY_FILES.search(str(path))] + [ROOT / "config" / name for name in READERS_IN_CONFIG]
    read = members_read_in("\n".join(path.read_text() for path in paths))
    tables = "\n".join(path.read_text() for path in sorted((ROOT / "config").rglob("parameters_*.cpp")))
    faulty_rows = ('    row<&settings::never_read>("never_read", "", ""),\n'
                   '    row<&settings::max_pool>("max_pool", "", "").without_effect(""),\n};')
    if len(list(find_problems(faulty_rows, read))) != 2:
        sys.exit("the check does not find planted faults")
    found = list(find_problems(tables, read))
    print(*found, f"{len(PARAMETER_ROW.findall(tables))} rows, {len(found)} problems", sep="\n")
    sys.exit(1 if found else 0)


main()
