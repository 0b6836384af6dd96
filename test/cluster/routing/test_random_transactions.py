"""Random transaction commands, savepoints and portals, valid or not, get the replies of a direct connection although
reads run on a standby. PGTORII_SEED and PGTORII_SCRIPTS choose other scripts."""

import itertools
import os
import random
import re

import wire
from application_forms import round_trip, shown
from gate import NEVER, Gate
from test_pipelines import MODES
from wire import FLUSH, SYNC, bind, close_portal, describe_portal, execute, parse

STANDBYS = 1
FIRST_SEED = int(os.environ.get("PGTORII_SEED", 1))
SCRIPT_COUNT = int(os.environ.get("PGTORII_SCRIPTS", 600))
LEVELS = ("ISOLATION LEVEL READ COMMITTED", "ISOLATION LEVEL REPEATABLE READ", "ISOLATION LEVEL SERIALIZABLE")
TRANSACTION_MODES = ("READ ONLY", "READ ONLY", "READ WRITE", "DEFERRABLE", *LEVELS, f"{LEVELS[1]}, READ ONLY")
ROWS = "SELECT i FROM numbers ORDER BY i"
READS = (ROWS, "SELECT count(*) FROM log WHERE run = current_setting('app.run')",
         "SELECT current_setting('work_mem') FROM numbers LIMIT 1")
OTHERS = ("COMMIT", "ROLLBACK", "COMMIT AND CHAIN", "ROLLBACK AND CHAIN", "SAVEPOINT a", "SAVEPOINT a", "SAVEPOINT b",
          "RELEASE a", "ROLLBACK TO a", "ROLLBACK TO a", "ROLLBACK TO b", "SET LOCAL work_mem = '5MB'",
          "SET work_mem = '6MB'", "SELECT 1 / (i - 2) FROM numbers ORDER BY i", "FETCH p", "CLOSE p", "CLOSE ALL",
          "INSERT INTO log VALUES (current_setting('app.run'))", "SHOW transaction_isolation",
          "SET CONSTRAINTS ALL DEFERRED", "SET transaction_isolation = 'serializable'", "DO 'BEGIN END'", "SELEC")
_runs = itertools.count()


def prepare(cluster):
    cluster.run("CREATE TABLE numbers AS SELECT generate_series(1, 4) AS i; CREATE TABLE log (run text)")


def begin(rng: random.Random) -> str:
    return f"BEGIN {rng.choice(('', '', 'READ ONLY', *TRANSACTION_MODES))}"


def statement(rng: random.Random) -> str:
    kinds = (rng.choice(READS), rng.choice(OTHERS), begin(rng), f"SET TRANSACTION {rng.choice(TRANSACTION_MODES)}")
    return rng.choices(kinds, (8, 10, 1, 1))[0]


def messages(rng: random.Random, sql: str = "") -> bytes:
    if sql or rng.random() < 0.65:
        return parse(sql or statement(rng)) + bind() + FLUSH * (rng.random() < 0.1) + execute()
    portal = rng.choice("ppq")
    opening = parse(ROWS) + bind(portal=portal)
    return rng.choices((opening + execute(portal, 1), opening, execute(portal, 1), execute(portal),
                        describe_portal(portal), close_portal(portal)), (5, 1, 4, 1, 1, 1))[0]


def request(rng: random.Random, first: str = "") -> bytes:
    if rng.random() < 0.25:
        texts = [first or statement(rng), statement(rng)]
        # A Query of several statements runs on the primary, and gets 40001 for a portal on a standby.
        has_both = rng.random() < 0.15 and not any(each.endswith(" p") for each in texts)
        return wire.query("; ".join(texts) if has_both else texts[0])
    parts = [messages(rng, first), *(messages(rng) for _ in range(rng.choice((0, 0, 0, 1, 1, 2, 3))))]
    return b"".join(each + FLUSH * (rng.random() < 0.1) for each in parts) + SYNC


def script_of(seed: int) -> list[bytes]:
    rng, script = random.Random(seed), []
    for _ in range(3):
        script += [request(rng, begin(rng)), *(request(rng) for _ in range(rng.randint(1, 5)))]
        script.append(request(rng, rng.choice(("COMMIT", "ROLLBACK"))))
    return [*script, wire.query("ROLLBACK"), *map(wire.query, READS)]


def outcomes(client: wire.Wire, script: list[bytes]) -> list[tuple]:
    for each in ("ROLLBACK", "RESET work_mem", f"SET app.run = '{next(_runs)}'"):
        client.query(each)
    found, status = [], "I"
    for each in script:
        answer = round_trip(client, each)
        sqlstate = answer.error and answer.error["C"]
        if (status, sqlstate) == ("E", "34000"):  # a failed transaction may refuse an unknown portal with either
            sqlstate = "25P02"
        status = answer.status
        found.append((sqlstate, status, re.sub("[NS]", "", answer.kinds), answer.rows, answer.tags))
    return found


def difference(direct: wire.Wire, client: wire.Wire, script: list[bytes], allows_40001: bool) -> str:
    for wanted, got in zip(outcomes(direct, script), outcomes(client, script), strict=True):
        if wanted != got:
            return "" if allows_40001 and got[0] == "40001" else f"wanted {wanted}, got {got}"
    return ""


def assert_alike(direct: wire.Wire, client: wire.Wire, seed: int, allows_40001: bool) -> None:
    script = script_of(seed)
    if not (found := difference(direct, client, script, allows_40001)):
        return
    for at in reversed(range(len(script))):
        if still := difference(direct, client, script[:at] + script[at + 1:], allows_40001):
            script, found = script[:at] + script[at + 1:], still
    raise AssertionError(f"seed {seed}: {found}\n" + "\n".join(map(shown, script)))


def test_random_transactions_get_the_replies_of_a_direct_connection(cluster):
    configurations = list(itertools.product(MODES, (("off", "off"), ("on", "off"), ("on", "on"))))
    for number, (mode, (driver, repeatable)) in enumerate(configurations):
        with (Gate(cluster, pool_mode=mode, causal_reads="global", load_balance_driver_transactions=driver,
                   load_balance_repeatable_read=repeatable, limits={"idle_standby": NEVER}) as gate,
              gate.wire() as client,
              wire.Wire(cluster.primary.port).log_in(user="postgres", database=gate.parameters()["dbname"]) as direct):
            for seed in range(FIRST_SEED + number, FIRST_SEED + SCRIPT_COUNT, len(configurations)):
                assert_alike(direct, client, seed, allows_40001=repeatable == "on")
            assert int(gate.nodes()[1]["select_cnt"]) > 0
