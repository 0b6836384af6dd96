"""Puts pgtorii, Patroni or Pgpool-II in charge of running servers, with corresponding settings."""

import functools
import importlib
import json
import subprocess
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

import harness
from failover_servers import DETECTION, Cluster, Server
from gate import Gate

# Test modules are imported dynamically, because they have no type annotations.
pcp: Any = importlib.import_module("pcp")
pgpool: Any = importlib.import_module("pgpool")
sample_scripts: Any = importlib.import_module("sample_scripts")


class Running(NamedTuple):
    """A proxy that has been started in front of the servers."""

    port: int
    switch_over: Callable[[], object]  # makes standby1 the primary
    logs: list[Path]  # besides those in the directory of the cluster


class _Pgtorii(Gate):
    cluster: Cluster

    def launcher(self) -> list[Any]:
        return [*self.cluster.proxy.launcher(as_owner=False), self.program]


def has_synchronous_mode() -> bool:
    return "synchronous_mode =" in subprocess.check_output([Gate.program, "--print-sample-config"], text=True)


def _pgpool_conf(cluster: Cluster, connections: int) -> dict[str, Any]:
    values = {"health_check_period": 1, "health_check_timeout": DETECTION - 1, "health_check_max_retries": 0,
              "connect_timeout": (DETECTION - 1) * 1000, "health_check_user": "postgres", "sr_check_period": 1,
              "failover_on_backend_error": "on", "num_init_children": connections, "max_pool": 1,
              "load_balance_mode": "off", "log_line_prefix": "%m ", "files": {"pcp.conf": pcp.CONF}}
    for node, server in enumerate(cluster.nodes):
        values |= {f"backend_flag{node}": "ALLOW_TO_FAILOVER", f"backend_application_name{node}": server.name}
    return values


def _promote_node(pcp_port: int) -> None:
    with pcp.Pcp(pcp_port) as connection:
        answer = connection.log_in().ask("J", "1 ", "s")
        assert answer[0] == "d", answer


def start_pgtorii(cluster: Cluster, connections: int) -> Running:
    cluster.set_synchronous_standby_names()
    is_owned = bool(cluster.layout.synchronous_standby_names) and has_synchronous_mode()
    proxy = _Pgtorii(cluster, auto_promote="on", synchronous_mode="on" if is_owned else None,
                     **_pgpool_conf(cluster, connections))

    def is_synchronous() -> bool:
        with proxy.session() as session:
            return not any({"blocked", "in progress"} & set(row) for row in session.rows("SHOW POOL_FAILOVERS"))
    if is_owned:
        harness.wait_until(is_synchronous, "pgtorii has chosen the synchronous standbys")
    return Running(proxy.port, functools.partial(_promote_node, proxy.pcp_port), [proxy.output])


def _start_with_scripts(cluster: Cluster, connections: int, program: Callable[..., Any]) -> Running:
    scripts = sample_scripts.SampleScripts(cluster, slots=False)
    cluster.set_synchronous_standby_names()
    settings = _pgpool_conf(cluster, connections) | scripts.settings()
    proxy = program(cluster, **settings)
    return Running(proxy.port, functools.partial(_promote_node, settings["pcp_port"]),
                   [proxy.log.path, scripts.log.path])


def start_pgtorii_with_scripts(cluster: Cluster, connections: int) -> Running:
    return _start_with_scripts(cluster, connections, _Pgtorii)


def start_pgpool(cluster: Cluster, connections: int) -> Running:
    return _start_with_scripts(cluster, connections,
                               functools.partial(pgpool.Pgpool, launcher=cluster.proxy.launcher(as_owner=True)))


def start_patroni(cluster: Cluster, _: int) -> Running:
    """Starts etcd, Patroni and HAProxy. The members join in order, so that standby1 is the synchronous standby."""
    etcd_port = _start_etcd(cluster)
    api_ports = [harness.hold_port() for _ in cluster.nodes]
    roles = ("primary", "sync" if cluster.layout.synchronous_standby_names else "replica", "replica")
    for server, api_port, role in zip(cluster.nodes, api_ports, roles):
        server.party.ports.append(api_port)
        path = cluster.directory / f"patroni-{server.name}.yml"
        path.write_text(json.dumps(_patroni_configuration(cluster, server, api_port, etcd_port)))
        process = harness.start_process([*server.party.launcher(as_owner=True), "/usr/bin/patroni", path],
                                        path.with_suffix(".log"), as_owner=False)
        harness.wait_until(functools.partial(_ask_patroni, api_port, role), f"{server.name} is {role}", alive=process)

    def switch_over() -> None:
        assert _ask_patroni(api_ports[0], "switchover", {"leader": "primary", "candidate": "standby1"})
    return Running(_start_haproxy(cluster, api_ports), switch_over, [])


def _ask_patroni(port: int, path: str, body: dict[str, str] | None = None) -> bool:
    try:
        with urllib.request.urlopen(f"http://127.0.0.1:{port}/{path}", json.dumps(body).encode() if body else None,
                                    harness.WAIT_LIMIT):
            return True
    except OSError:
        return False


def _start_etcd(cluster: Cluster) -> int:
    port = harness.hold_port()
    cluster.parties.append(cluster.links.party(port))
    clients, peers = f"http://127.0.0.1:{port}", f"http://127.0.0.1:{harness.hold_port()}"
    harness.start_process(
        ["etcd", "--data-dir", cluster.directory / "etcd", "--listen-client-urls", clients, "--advertise-client-urls",
         clients, "--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers, "--initial-cluster",
         f"default={peers}"], cluster.directory / "etcd.log", as_owner=True)
    harness.wait_for_port(port)
    return port


def _start_haproxy(cluster: Cluster, api_ports: list[int]) -> int:
    port, path = harness.hold_port(), cluster.directory / "haproxy.cfg"
    path.write_text("\n".join((
        "global", "maxconn 200", "listen primary", f"bind 127.0.0.1:{port}", "option httpchk GET /primary",
        "timeout client 1h", "timeout server 1h", "timeout connect 1s", f"timeout check {DETECTION - 1}s", "retries 0",
        "default-server inter 1s downinter 250ms fall 1 rise 1 on-marked-down shutdown-sessions",
        *(f"server {server.name} 127.0.0.1:{server.port} check port {api_port}"
          for server, api_port in zip(cluster.nodes, api_ports)), "")))
    log = harness.LogFile(path.with_suffix(".log"))
    process = harness.start_process([*cluster.proxy.launcher(as_owner=True), "haproxy", "-db", "-f", path], log.path,
                                    as_owner=False)
    for server in cluster.standbys:
        log.wait_for(f"{server.name} is DOWN", alive=process)
    return port


def _patroni_programs(server: Server) -> Path:
    """PostgreSQL's programs, with a `postgres` that fails once the server has been killed."""
    directory = harness.make_directory()
    for program in server.cluster.programs.iterdir():
        if program.name != "postgres":
            (directory / program.name).symlink_to(program)
    (directory / "postgres").write_text(
        f'#!/bin/sh\ntest ! -e {server.killed_marker} && exec {server.cluster.programs}/postgres "$@"\n')
    (directory / "postgres").chmod(0o755)
    return directory


def _patroni_configuration(cluster: Cluster, server: Server, api_port: int, etcd_port: int) -> dict[str, Any]:
    user = {"username": "postgres"}
    return {
        "scope": "bench", "name": server.name, "etcd3": {"host": f"127.0.0.1:{etcd_port}"},
        "restapi": dict.fromkeys(("listen", "connect_address"), f"127.0.0.1:{api_port}"), "watchdog": {"mode": "off"},
        "tags": {"replicatefrom": "standby1"} if cluster.layout.cascade and server.name == "standby2" else {},
        "bootstrap": {"dcs": {
            "ttl": DETECTION, "loop_wait": 1, "retry_timeout": 5, "primary_start_timeout": 0,
            "synchronous_mode": bool(cluster.layout.synchronous_standby_names),
            "postgresql": {"use_slots": False, "use_pg_rewind": True, "parameters": {
                name: harness.SERVER_SETTINGS[name] for name in ("max_prepared_transactions", "wal_keep_size")}}}},
        "postgresql": {
            **dict.fromkeys(("listen", "connect_address"), f"127.0.0.1:{server.port}"),
            "data_dir": str(server.directory), "bin_dir": str(_patroni_programs(server)),
            "pgpass": str(cluster.directory / f"{server.name}.pgpass"),
            "authentication": {"superuser": user, "replication": user},
            "parameters": {"unix_socket_directories": str(cluster.directory)}}}


class Target(NamedTuple):
    """A failover setup that the benchmark measures."""

    title: str
    start: Callable[[Cluster, int], Running]  # takes the number of client connections
    programs: tuple[str, ...] = ()
    peers: tuple[str, ...] = ()  # This target must recover without loss wherever these targets do.


TARGETS = {
    "pgtorii": Target("pgtorii", start_pgtorii, peers=("patroni", "pgpool")),
    "patroni": Target("Patroni", start_patroni, ("patroni", "etcd", "haproxy")),
    "pgtorii-scripts": Target("pgtorii with scripts", start_pgtorii_with_scripts, ("pcp_attach_node",), ("pgpool",)),
    "pgpool": Target("Pgpool-II", start_pgpool, ("pgpool",)),
}
