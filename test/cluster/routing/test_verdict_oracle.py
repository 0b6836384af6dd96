"""On generated schemas, the effects in EXPLAIN (ROUTE) cover those that a statement has on the server.

PGTORII_SEED is the first seed, PGTORII_SCHEMAS the number of schemas. A finding that its seed alone does not reproduce
comes from what pgtorii has kept of earlier schemas.
"""

import collections
import os
import textwrap

import psycopg2

import harness
from verdict_forms import CUSTOM_SETTING, DEFINER, PATH
from verdict_observer import SESSION_STATE, Observation, Observer
from verdict_schemas import Chain, Generator, script_of
from verdicts import PredictedEffects, proxy_with_effect_analysis, unknown_shares, verdict_of

STANDBYS = 0
SCHEMA_COUNT = int(os.environ.get("PGTORII_SCHEMAS", 300))
FIRST_SEED = int(os.environ.get("PGTORII_SEED", 1))
TEST_LIMIT = 180 + SCHEMA_COUNT // 4
SCHEMAS_PER_BATCH = 50  # then VACUUM runs, and new backends replace those with plans of dropped functions
USER = "app"  # no superuser, so that policies apply


def prepare(cluster):
    if cluster.major < 15:
        raise harness.NotApplicable("the schemas use MERGE, which needs PostgreSQL 15")
    cluster.primary.set("log_statement", "none")
    cluster.run(f"CREATE ROLE {DEFINER} SUPERUSER; CREATE ROLE {USER} LOGIN IN ROLE {DEFINER};"
                f"GRANT ALL ON DATABASE postgres TO {USER}; ALTER ROLE {USER} SET search_path = {PATH}")


def print_finding(seed: int, chain: Chain, verdict: PredictedEffects, seen: Observation) -> None:
    print(f"seed {seed}: missed {', '.join(verdict.misses(seen))} [{' > '.join(chain.links)}]")
    lines = [*chain.definitions, f"statement: {chain.use}", f"verdict: {verdict}"]
    if seen.error:
        lines.append(f"error: {seen.error}")
    print(textwrap.indent("\n".join(lines), "    "), flush=True)


def check_variety(observations: list[Observation]) -> None:
    """Checks that all kinds of effects occurred: statements that fail or do nothing agree with any prediction."""
    counts = collections.Counter()
    for seen in observations:
        counts.update(seen.state, writes=int(bool(seen.writes)), catalog=int(seen.changes_catalog),
                      errors=int(bool(seen.error)))
    print("observed:", ", ".join(f"{name} {count}" for name, count in counts.most_common()))
    if SCHEMA_COUNT >= 100:
        assert all(counts[name] for name in (*SESSION_STATE, "sequence values", "writes", "catalog"))
        assert counts["errors"] < len(observations) / 20


def run_batch(cluster, gate, seeds: range) -> list[tuple[PredictedEffects, Observation]]:
    results = []
    with (gate.session(user=USER) as author, gate.session(user=USER) as client,
          cluster.primary.session(user=USER) as direct, cluster.primary.session() as superuser):
        observer = Observer(direct, superuser, CUSTOM_SETTING)
        for seed in seeds:
            chains = Generator(seed).chains()
            try:
                author.run(script_of(chains))
                # Get all predictions first: pgtorii does not notice at once what the direct statements change.
                verdicts = [verdict_of(client, chain.use) for chain in chains]
            except psycopg2.Error:
                print(f"seed {seed}:", script_of(chains), *(chain.use for chain in chains), sep="\n")
                raise
            observations = observer.observe([chain.use for chain in chains])
            for chain, verdict, seen in zip(chains, verdicts, observations, strict=True):
                results.append((verdict, seen))
                if verdict.misses(seen):
                    print_finding(seed, chain, verdict, seen)
        superuser.run("VACUUM")
    return results


def test_verdicts_cover_observed_effects(cluster):
    seeds = range(FIRST_SEED, FIRST_SEED + SCHEMA_COUNT)
    with proxy_with_effect_analysis(cluster) as gate:
        results = [each for i in range(0, SCHEMA_COUNT, SCHEMAS_PER_BATCH)
                   for each in run_batch(cluster, gate, seeds[i:i + SCHEMAS_PER_BATCH])]
    print("all statements:", unknown_shares([verdict for verdict, _ in results]))
    print("those that left no session state:",
          unknown_shares([verdict for verdict, seen in results if not seen.state and not seen.error]))
    check_variety([seen for _, seen in results])
    findings = sum(bool(verdict.misses(seen)) for verdict, seen in results)
    assert not findings, f"{findings} verdicts miss an effect; replay one with PGTORII_SCHEMAS=1 and its PGTORII_SEED"
