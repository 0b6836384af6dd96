"""Reports how many calls of the functions of PostGIS and pg_partman have unknown effects. No call is executed."""

import textwrap

import harness
from verdicts import proxy_with_effect_analysis, unknown_shares, verdict_of

STANDBYS = 0

# Builds one call for each function name, with the fewest arguments. Omits triggers and support functions, which
# cannot be called from SQL.
SAMPLE_CALLS_QUERY = """
    SELECT DISTINCT ON (proname) proname, lanname,
           format('%s %I(%s)%s', CASE prokind WHEN 'p' THEN 'CALL' ELSE 'SELECT' END, proname,
                  (SELECT string_agg('NULL::' || type::regtype, ', ') FROM unnest(proargtypes) AS type),
                  CASE prokind WHEN 'w' THEN ' OVER ()' END)
    FROM pg_proc JOIN pg_language ON pg_language.oid = prolang
    WHERE pronamespace = 'public'::regnamespace AND prorettype <> ALL ('{trigger,event_trigger,internal}'::regtype[])
          AND 'internal'::regtype <> ALL (proargtypes)
    ORDER BY proname, pronargs, pg_proc.oid"""


def require_extension(cluster, extension: str) -> None:
    if not cluster.primary.one(f"SELECT count(*) FROM pg_available_extensions WHERE name = '{extension}'"):
        raise harness.Skip(f"{extension} is not installed for PostgreSQL {cluster.major}")


def report_unknown_effects(cluster, extension: str) -> None:
    require_extension(cluster, extension)
    cluster.run(f"CREATE DATABASE {extension}")
    with cluster.primary.session(dbname=extension) as direct:
        direct.run(f"CREATE EXTENSION {extension}")
        calls = direct.rows(SAMPLE_CALLS_QUERY)
    assert calls
    with proxy_with_effect_analysis(cluster) as gate, gate.session(dbname=extension) as client:
        verdicts = {name: verdict_of(client, call) for name, _, call in calls}
    print(f"{extension}: {unknown_shares(list(verdicts.values()))}")
    for language in sorted({language for _, language, _ in calls}):
        print(f"  {language}: {unknown_shares([verdicts[name] for name, lang, _ in calls if lang == language])}")
    unknown = [name for name, verdict in verdicts.items() if verdict.is_unknown("Session state")]
    print("  unknown session state:", textwrap.shorten(" ".join(unknown), 1000))


def test_postgis(cluster):
    report_unknown_effects(cluster, "postgis")


def test_pg_partman(cluster):
    report_unknown_effects(cluster, "pg_partman")


def test_everyday_statements_beside_topology_and_raster_have_known_effects(cluster):
    require_extension(cluster, "postgis_topology")
    cluster.run("CREATE DATABASE places")
    with cluster.primary.session(dbname="places") as direct:
        for extension in ("postgis", "postgis_topology", "postgis_raster", "citext", "hstore", "ltree", "pg_trgm"):
            direct.run(f"CREATE EXTENSION {extension}")
        direct.run("CREATE TABLE places (id int, g geometry, name citext, tags hstore, path ltree)")
    point = "ST_SetSRID(ST_MakePoint(1, 2), 4326)"
    statements = [
        "SELECT 1 FROM pg_class WHERE relpages = 1", f"INSERT INTO places VALUES (1, {point})",
        "UPDATE places SET id = 2",
        *(f"SELECT {each} FROM places" for each in (
            "*", "id = 1", "name % 'a'", "tags -> 'a'", "path <@ 'a'", "ST_AsGeoJSON(g)", "ST_AsText(g)",
            f"g && {point}", f"g <-> {point}", f"ST_Intersects(g, {point})", f"ST_Contains(g, {point})",
            f"ST_DWithin(g::geography, {point}, 10)", "ST_Area(ST_Transform(g, 3857))", "ST_Collect(g)",
            "ST_SRID(g)", "ST_Simplify(g, 1)", "GeometryType(g)", "ST_Intersection(g, g)"))]
    with proxy_with_effect_analysis(cluster) as gate, gate.session(dbname="places") as client:
        unknown = [each for each in statements if verdict_of(client, each).is_unknown("Session state")]
        assert verdict_of(client, "SELECT ST_Simplify(NULL::topogeometry, 1)").is_unknown("Session state")
    assert not unknown, unknown
