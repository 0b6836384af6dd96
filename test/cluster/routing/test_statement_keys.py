"""Statements that differ only in their data are parsed once, and each still has its own effect."""

import re

from gate import Gate
from web import Web

STANDBYS = 1
FORMS = (
    "BEGIN; UPDATE keyed SET note = 'v{n}' WHERE id = {n}; INSERT INTO keyed (id) VALUES ({n}); COMMIT",
    "INSERT INTO keyed VALUES ({n}, '\\u00e9{n}'), ({n}, E'\\\\{n}\\n'){rows}",
    "SELECT count(*) FROM keyed WHERE id = ANY (ARRAY[{n}{items}]) /* {n} */",
    "SELECT " + ", ".join(f"k.id AS column_number_{i}" for i in range(500)) + " FROM keyed k WHERE k.id = -{n}",
    'BEGIN; SAVEPOINT "s140_x{n}"; RELEASE SAVEPOINT "s140_x{n}"; ROLLBACK',
)


def prepare(cluster):
    cluster.run("CREATE TABLE keyed (id int, note text)")


def parse_count(gate) -> int:
    return int(re.search(r"^pgtorii_parsed_statements_total (\d+)$", Web(gate).get("/metrics").text, re.M)[1])


def test_new_data_costs_no_parse(cluster):
    with Gate(cluster, worker_threads=1) as gate, gate.wire() as client:
        for form in FORMS:
            counts = [parse_count(gate)]
            for n in range(1, 12):
                rows = "".join(f", ({i}, NULL)" if (i * n) % 3 else ", (NULL, 'x')" for i in range(n))
                assert not client.query(form.format(n=n ** 3, rows=rows, items=", 7" * n)).error
                counts.append(parse_count(gate))
            assert counts[0] < counts[1] == counts[-1], (form[:80], counts)


def test_a_setting_is_found_in_a_batch_whatever_data_precedes_it(cluster):
    with Gate(cluster, weights=(0, 1)) as gate:
        for n in (1, 5000, 70):
            for setting in ("5MB", "60MB"):
                with gate.wire() as client:
                    sql = f"SELECT '{';' * n}', 1 IN (2{', 3' * n});; SET work_mem = '{setting}' /* ; */; SELECT {n}"
                    assert not client.query(sql).error
                    assert client.query("SELECT inet_server_port(), current_setting('work_mem')").rows == \
                        [(str(cluster.standbys[0].port), setting)]


def test_state_from_one_statement_of_a_new_batch_stays_with_its_client(cluster):
    cluster.run("""CREATE TABLE setting_keyed (id int);
                   CREATE FUNCTION set_keyed() RETURNS trigger LANGUAGE plpgsql
                       AS $$BEGIN SET work_mem = '77MB'; RETURN NULL; END$$;
                   CREATE TRIGGER sets AFTER DELETE ON setting_keyed EXECUTE FUNCTION set_keyed()""")
    with Gate(cluster, weights=(1, 0), pool_mode="transaction", worker_threads=1) as gate:
        for place in range(6):
            statements = ["DELETE FROM keyed WHERE false", "TABLE setting_keyed"] * 3
            with gate.wire() as client, gate.wire() as other:
                assert not client.query("; ".join(statements)).error
                statements.insert(place, "DELETE FROM setting_keyed")
                assert not client.query("; ".join(statements)).error
                assert other.query("SHOW work_mem").rows != [("77MB",)]
                assert client.query("SHOW work_mem").rows == [("77MB",)]


def test_the_statistics_have_each_statement_of_a_batch_that_another_text_has_cached(cluster):
    with Gate(cluster, worker_threads=1) as gate, gate.wire() as client:
        for value in ("a" * 50, "b"):
            assert not client.query("PGPOOL RESET POOL_QUERIES").error
            client.query(f"UPDATE keyed SET note = '{value}' WHERE false; DELETE FROM keyed WHERE note = '{value}'")
            shown = {column for row in client.query("SHOW POOL_QUERIES").rows for column in row}
            assert {"UPDATE keyed SET note = $1 WHERE $2", "DELETE FROM keyed WHERE note = $1"} <= shown, shown
