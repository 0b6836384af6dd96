"""Reports how many calls of the functions of PostGIS and pg_partman have unknown effects. No call is executed."""

import textwrap

import harness
from verdicts import judging_gate, unknown_shares, verdict_of

STANDBYS = 0

# One for each name, with the fewest arguments. Triggers and support functions cannot be called from SQL.
CALLS = """
    SELECT DISTINCT ON (proname) proname, lanname,
           format('%s %I(%s)%s', CASE prokind WHEN 'p' THEN 'CALL' ELSE 'SELECT' END, proname,
                  (SELECT string_agg('NULL::' || type::regtype, ', ') FROM unnest(proargtypes) AS type),
                  CASE prokind WHEN 'w' THEN ' OVER ()' END)
    FROM pg_proc JOIN pg_language ON pg_language.oid = prolang
    WHERE pronamespace = 'public'::regnamespace AND prorettype <> ALL ('{trigger,event_trigger,internal}'::regtype[])
          AND 'internal'::regtype <> ALL (proargtypes)
    ORDER BY proname, pronargs, pg_proc.oid"""


def report(cluster, extension: str) -> None:
    if not cluster.primary.one(f"SELECT count(*) FROM pg_available_extensions WHERE name = '{extension}'"):
        raise harness.Skip(f"{extension} is not installed for PostgreSQL {cluster.major}")
    cluster.run(f"CREATE DATABASE {extension}")
    with cluster.primary.session(dbname=extension) as direct:
        direct.run(f"CREATE EXTENSION {extension}")
        calls = direct.rows(CALLS)
    assert calls
    with judging_gate(cluster) as gate, gate.session(dbname=extension) as asker:
        verdicts = {name: verdict_of(asker, call) for name, _, call in calls}
    print(f"{extension}: {unknown_shares(list(verdicts.values()))}")
    for language in sorted({language for _, language, _ in calls}):
        print(f"  {language}: {unknown_shares([verdicts[name] for name, its, _ in calls if its == language])}")
    unknown = [name for name, verdict in verdicts.items() if verdict.is_unknown("Session state")]
    print("  unknown session state:", textwrap.shorten(" ".join(unknown), 1000))


def test_postgis(cluster):
    report(cluster, "postgis")


def test_pg_partman(cluster):
    report(cluster, "pg_partman")
