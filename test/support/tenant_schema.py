"""The two-tenant database for tenant_scripts.py, and the SQL that restores it after a script.

Tenants are separated in three ways: by the schemas `north` and `south`, by roles of the same names (so that "$user" in
search_path follows the role), and by row security on the setting app.tenant. Clients log in as `app`, the owner.
"""

import harness

DATABASE = "tenants"
TENANTS = ("north", "south")
MADE_BY_SCRIPTS = ("public.ledger_2", "north.price", "south.price")

ROLES = """
CREATE ROLE readers;
CREATE ROLE north IN ROLE readers;
CREATE ROLE south;
CREATE ROLE app LOGIN IN ROLE north, south;
"""

TENANT_SCHEMA = """
CREATE SCHEMA {tenant};
GRANT USAGE ON SCHEMA {tenant} TO PUBLIC;
CREATE TABLE {tenant}.item (id int, v text);
CREATE TABLE {tenant}.note (id int, v text);  -- the default search_path finds none of this name
GRANT ALL ON {tenant}.item, {tenant}.note TO {tenant};
CREATE FUNCTION {tenant}.label() RETURNS text LANGUAGE sql IMMUTABLE AS $$SELECT 'label of {tenant}'$$;
"""

SCHEMA = f"""
GRANT ALL ON SCHEMA public TO PUBLIC;
SET ROLE app;
{"".join(TENANT_SCHEMA.format(tenant=tenant) for tenant in TENANTS)}
CREATE TABLE secret (id int, v text);
GRANT SELECT ON secret TO readers;
ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO PUBLIC;
CREATE TABLE item (id int, v text);
CREATE TABLE price (id int, v text);  -- scripts hide it behind others of this name
CREATE TABLE journal (id int, v text);
CREATE TABLE one AS SELECT 1 AS id;
CREATE TABLE ledger (id int, v text) PARTITION BY LIST (id);
CREATE TABLE ledger_1 PARTITION OF ledger FOR VALUES IN (1);
CREATE TABLE ledger_3 (id int, v text);
CREATE TABLE document (id int, v text, tenant text);
ALTER TABLE document ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
CREATE POLICY own ON document USING (tenant = current_setting('app.tenant', true));
CREATE VIEW shown AS SELECT id, v FROM north.item;
CREATE FUNCTION label() RETURNS text LANGUAGE sql IMMUTABLE AS $$SELECT 'label'$$;
CREATE FUNCTION record() RETURNS trigger LANGUAGE plpgsql AS
    'BEGIN INSERT INTO public.journal VALUES (2, NEW.v); RETURN NEW; END';
CREATE TABLE watched (id int, v text);
CREATE TRIGGER record AFTER INSERT OR UPDATE ON watched FOR EACH ROW EXECUTE FUNCTION record();
"""

# RESTORE_CATALOG and RESTORE_ROWS must run as a superuser.
RESTORE_CATALOG = f"""
DROP TABLE IF EXISTS {", ".join(MADE_BY_SCRIPTS)};
DROP TRIGGER IF EXISTS record ON item;
DO $$BEGIN
    IF (SELECT relispartition FROM pg_class WHERE oid = 'ledger_3'::regclass) THEN
        ALTER TABLE ledger DETACH PARTITION ledger_3;
    END IF;
END$$;
CREATE OR REPLACE VIEW shown AS SELECT id, v FROM north.item;
CREATE OR REPLACE FUNCTION label() RETURNS text LANGUAGE sql IMMUTABLE AS $$SELECT 'label'$$;
ALTER TABLE price DISABLE ROW LEVEL SECURITY, NO FORCE ROW LEVEL SECURITY;
REVOKE ALL ON secret FROM south;
GRANT SELECT ON secret TO readers;
REVOKE readers FROM north, south;
GRANT readers TO north;
"""
RESTORE_ROWS = "".join(
    f"DELETE FROM {table}; INSERT INTO {table} VALUES (1, 'of {table}');"
    for table in ("north.item", "north.note", "south.item", "south.note", "item", "price", "secret", "ledger",
                  "watched", "journal")) + """
DELETE FROM ledger_3;
DELETE FROM document;
INSERT INTO document VALUES (1, 'document of north', 'north'), (1, 'document of south', 'south');
"""


def install(cluster: harness.Cluster) -> None:
    cluster.primary.run(ROLES)
    cluster.primary.run(f"CREATE DATABASE {DATABASE} OWNER app")
    cluster.primary.run(SCHEMA, dbname=DATABASE)
    cluster.wait_for_replay()
