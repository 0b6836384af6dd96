-- What the long and varied statements need besides application.sql.
CREATE TABLE notes (item int, rank int, is_public boolean, body jsonb);

SELECT format('CREATE TABLE wide_table_%s (id int PRIMARY KEY, %s)', t,
              string_agg(format('attribute_%s int DEFAULT %1$s', c), ', ' ORDER BY c)),
       format('INSERT INTO wide_table_%s (id) SELECT id FROM items', t)
FROM generate_series(1, 4) t, generate_series(0, 39) c GROUP BY t \gexec

-- A generic audit trigger, which computes the name of its log table.
CREATE TABLE logged_items (LIKE items INCLUDING ALL);
INSERT INTO logged_items TABLE items;
CREATE TABLE logged_items_log (id int, at timestamptz);
CREATE FUNCTION log_dynamic() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    EXECUTE format('INSERT INTO %I (id, at) VALUES ($1, now())', TG_TABLE_NAME || '_log') USING NEW.id;
    RETURN NEW;
END$$;
CREATE TRIGGER t AFTER UPDATE ON logged_items FOR EACH ROW EXECUTE FUNCTION log_dynamic();

-- No analysis can tell what this function runs.
CREATE FUNCTION get_hidden(query text, k int) RETURNS text LANGUAGE plpgsql AS $$
DECLARE r text;
BEGIN
    EXECUTE query INTO r USING k;
    RETURN r;
END$$;

VACUUM ANALYZE items, logged_items, wide_table_1, wide_table_2, wide_table_3, wide_table_4;
