#!/usr/bin/python3
"""Checks that folders include only what the design allows, and that the repository keeps its own rules of form."""

import pathlib
import re
import sys

ROOT = pathlib.Path(__file__).resolve().parent.parent


def stack(top, names):
    """The subfolders of `top`, in the order in which they may include each other."""
    return [f"{top}/{name}" for name in names.split()]


CONFIG = stack("config", "text parameters load auth pgbouncer")
RUNTIME = stack("core/runtime", "loop log control tls net")
HA = stack("ha", "view record client monitor causal recovery vip consensus peers watchdog patroni discovery "
                 "orders failover")
SESSION = [*stack("core/session", "request worker parts startup read analyze route replies failure "
                                  "checkout local send relay finish"), "core/session"]
CORE = [*stack("core", "settings prepared commit statistics login links peers notify catalog cache"), *SESSION,
        *stack("core", "cluster options listen reload handover process"), "core"]
ADMIN = [*stack("admin", "server show problems metrics pcp rest control cli parameters commands "
                         "pcp_client route check init rejoin"),
         "admin"]
ROUTING = stack("routing", "sql catalog effects rules")
BELOW_CORE = [*CONFIG, "protocol", *RUNTIME, *HA, *ROUTING]
# Each group, and what it may include besides core/base. Within a group a folder may include those before it.
GROUPS = [
    (["core/base"], []),
    (CONFIG, []),
    (["protocol"], []),
    (RUNTIME, CONFIG),
    (HA, [*CONFIG, "protocol", *RUNTIME]),
    (ROUTING, [*CONFIG, "protocol"]),
    (CORE, BELOW_CORE),
    (ADMIN, [*BELOW_CORE, *CORE]),
]
ALLOWED = {folder: {*below, *group[:place]} for group, below in GROUPS for place, folder in enumerate(group)}
ALLOWED["core/cache"] = set(BELOW_CORE)
# Files with a wider view, by design.
EXCEPTIONS = {("core/main.cpp", folder) for folder in ADMIN}
ROUTING_MAY = "ha/view/cluster_view.hpp"  # data only
IO_FREE = (*CONFIG, "protocol", *ROUTING)
IO_HEADERS = re.compile(r"<(boost/asio|boost/beast|spdlog|openssl/ssl|sys/socket|sys/epoll)")


def folder_of(path):
    return path.rpartition("/")[0]


def circles(folder):
    """Files of a folder, by name without ending, that need each other."""
    needs = {}
    for path in (ROOT / folder).glob("*.[hc]pp"):
        included = re.findall(rf'#include "{folder}/(\w+)\.hpp"', path.read_text())
        needs.setdefault(path.stem, set()).update(set(included) - {path.stem})
    while free := [name for name, others in needs.items() if not others & needs.keys()]:
        for name in free:
            del needs[name]
    for name, others in sorted(needs.items()):
        yield f"{folder}/{name}: in a circle with {', '.join(sorted(others & needs.keys()))}"


def problems():
    for folder in SESSION:
        yield from circles(folder)
    for path in (ROOT / "test/unit").rglob("*_test.cpp"):
        if (folder := str(path.parent.relative_to(ROOT / "test/unit"))) not in ALLOWED:
            yield f"{path.relative_to(ROOT)}: test/unit mirrors the folders, and there is no {folder}"
    files = [path for top in sorted({folder.partition("/")[0] for folder in ALLOWED})
             for path in (ROOT / top).rglob("*.[hc]pp")]
    for path in files:
        name = str(path.relative_to(ROOT))
        here = folder_of(name)
        if here not in ALLOWED:
            yield f"{name}: the table of folders lacks {here}"
            continue
        text = path.read_text()
        for number, line in enumerate(text.splitlines(), 1):
            found = re.match(r'\s*#include "([^"]+)"', line)
            if found:
                there = folder_of(found[1])
                is_fine = (there in ALLOWED[here] | {here, "core/base"} or (name, there) in EXCEPTIONS or
                           (here == "routing/rules" and found[1] == ROUTING_MAY))
                if not (ROOT / found[1]).exists():
                    yield f"{name}:{number}: no such header: {found[1]}"
                elif not is_fine:
                    yield f"{name}:{number}: {here} may not include {there}"
            if here in IO_FREE and IO_HEADERS.search(line) and line.lstrip().startswith("#include"):
                yield f"{name}:{number}: {here} has no I/O"
            if here in HA and IO_HEADERS.search(line) and line.lstrip().startswith("#include") and "_io." not in name:
                yield f"{name}:{number}: I/O of ha belongs into files named *_io"
        if path.suffix == ".hpp" and "#pragma once" not in text.splitlines()[0:1]:
            yield f"{name}:1: a header begins with #pragma once"
        if re.search(r"\bco_spawn\s*\(", text) and name not in ("core/runtime/control/task_group.hpp",
                                                                "core/runtime/control/task_group.cpp"):
            yield f"{name}: only task_group calls co_spawn"
        if "asio::detached" in text:
            yield f"{name}: asio::detached is banned"


found = list(problems())
print("\n".join(found))
print(f"{len(found)} problems")
sys.exit(1 if found else 0)
