"""HAProxy, three instances without configured backends, and Patroni on etcd act as one server."""

import contextlib

import harness
import wire
from balanced_load import ADDRESS, DISCONNECTED, SCHEMA, BalancedLoad
from gate import Gate
from haproxy import SOURCE, HAProxy
from patroni import PatroniCluster
from web import ACCESS, Web

TEST_LIMIT = 300  # seconds
HBA = f"local all all trust\nhost all all {ADDRESS}/32 trust\n"


def start_instance(team: PatroniCluster, port: int, rest_port: int, ports: list[int]) -> Gate:
    """Starts an instance that, like a new pod, has no state from its predecessor."""
    no_backends = {f"backend_{name}{node}": None for node in range(len(team.servers))
                   for name in ("hostname", "port", "weight", "application_name")}
    return Gate(team, files={**ACCESS["files"], "pool_hba.conf": HBA}, enable_pool_hba="on", **no_backends,
                port=port, rest_port=rest_port, proxy_protocol_networks=f"{SOURCE}/32",
                peer_hosts=",".join(f"127.0.0.1:{each}" for each in ports), cluster_manager="patroni",
                patroni_urls=",".join(f"http://127.0.0.1:{each.api_port}" for each in team.servers),
                backend_discovery="patroni", backend_discovery_period="500ms", causal_reads="cluster",
                memory_cache_enabled="on", pool_mode="transaction", statement_level_load_balance="on",
                num_init_children=6, max_pool=1, worker_threads=2, shutdown_timeout=30, failover_hold_timeout=60)


def wait_for_members(team: PatroniCluster, gates: list[Gate]) -> None:
    def backend_ports(gate: Gate) -> set[int]:
        with gate.session(host=str(gate.directory)) as conn:
            return {int(each["port"]) for each in gate.nodes(conn) if each["status"] != "unused"}
    wanted = {each.port for each in team.servers}
    harness.wait_until(lambda: all(backend_ports(each) == wanted for each in gates), "all instances know the members",
                       60)


def wait_for_synchronous_standbys(team: PatroniCluster) -> None:
    def synchronous_standby_names() -> set[str]:
        return {each["name"] for each in leader.ask("/cluster")["members"] if each["role"] == "sync_standby"}
    leader = team.servers[team.leader()]
    wanted = {each.name for each in team.servers if each is not leader}
    harness.wait_until(lambda: synchronous_standby_names() == wanted, "all standbys are synchronous")


def assert_address_is_checked(balancer: HAProxy) -> None:
    with wire.Wire(balancer.port, source="127.0.2.2") as client:
        error = client.prove("", user="postgres", database="postgres").error
    assert "127.0.2.2" in error["M"] + error.get("D", ""), error


def test_standbys_the_primary_and_the_instances_change_under_load():
    ports = [harness.hold_port() for _ in range(3)]
    # Patroni promotes only a synchronous standby. An asynchronous one could have more WAL, and then could not follow,
    # so that commits would wait forever.
    with (PatroniCluster(synchronous_mode=True, synchronous_mode_strict=True, synchronous_node_count=2) as team,
          contextlib.ExitStack() as stack):
        leaving = team.add("three")
        wait_for_synchronous_standbys(team)
        leader = team.servers[team.leader()]
        with leader.session() as conn:
            conn.run(SCHEMA)
        gates = [stack.enter_context(start_instance(team, port, harness.hold_port(), ports)) for port in ports]
        balancer = stack.enter_context(HAProxy(gates))
        with BalancedLoad(balancer.port) as load:
            load.wait_for_reads(leaving.port)
            assert load.take_failures() == set()

            added = team.add("four")
            load.wait_for_reads(added.port)
            team.remove(leaving)
            wait_for_members(team, gates)
            assert load.take_failures() == set()

            wait_for_synchronous_standbys(team)
            # The leader can have WAL that no standby has received. It then cannot follow, but streams for a moment at
            # each attempt. If Patroni 3.0 sees that, it lists the server in synchronous_standby_names for good.
            leader.set_tags(nosync=True)
            leader.kill_server()
            harness.wait_until(lambda: team.leader() not in (-1, team.servers.index(leader)), "Patroni fails over", 60)
            assert load.take_failures() <= {"08006", "08007", "40001"}
            standby, = set(team.servers) - {leader, team.servers[team.leader()]}
            load.wait_for_reads(standby.port)
            assert {each.logins for each in load.clients} == {1}

            for number, old in enumerate(gates):
                assert Web(old).post("/api/drain").status == 200
                balancer.wait_for(number, "DOWN")
                assert load.take_failures() == set()
                old.stop()
                gates[number] = stack.enter_context(start_instance(team, old.port, old.rest_port, ports))
                balancer.wait_for(number, "UP")
                assert load.take_failures() <= {"57P01", DISCONNECTED}
                assert_address_is_checked(balancer)
            assert min(each.logins for each in load.clients) > 1
            load.wait_for_reads(standby.port)

            # Prove that the readers can detect stale reads, with causal_reads = global below. Writers get another
            # instance, because each write would make the readers' instance fetch the primary's LSN.
            load.separate(gates[0].port, gates[1].port)
            assert load.take_failures() == set()
            with standby.session() as conn:
                conn.run("SELECT pg_wal_replay_pause()")
            assert load.take_failures() == set()
            print(f"{load.reads.total()} reads, {sum(each.completed for each in load.writers)} writes, "
                  f"{load.canceler.completed} cancels")
            for each in gates:
                each.reload(causal_reads="global")
            with standby.session() as conn:
                conn.run("SELECT pg_wal_replay_resume()")
            harness.wait_until(lambda: load.stale_reads, "a read is stale")
        with team.session(team.leader()) as conn:
            assert load.lost_writes(conn) == set()
