-- An application's tables and functions, and :tenants schemas with ten tables and five functions each.
CREATE TABLE items (id int PRIMARY KEY, name text, n int DEFAULT 0, at timestamptz);
INSERT INTO items SELECT i, 'item ' || i FROM generate_series(1, 10000) i;
CREATE TABLE audited_items (LIKE items INCLUDING ALL);
INSERT INTO audited_items TABLE items;
CREATE TABLE audit (tab text, at timestamptz, who text, id int);

CREATE FUNCTION log_definer() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER SET search_path = public AS $$
BEGIN
    INSERT INTO audit VALUES (TG_TABLE_NAME, now(), session_user, NEW.id);
    RETURN NEW;
END$$;
CREATE TRIGGER t BEFORE UPDATE ON audited_items FOR EACH ROW EXECUTE FUNCTION log_definer();

CREATE FUNCTION get_dynamic(k int) RETURNS text LANGUAGE plpgsql AS $$
DECLARE r text;
BEGIN
    EXECUTE 'SELECT name FROM items WHERE id = $1' INTO r USING k;
    RETURN r;
END$$;

CREATE FUNCTION report(k int) RETURNS bigint LANGUAGE plpgsql AS $$
BEGIN
    CREATE TEMP TABLE picked ON COMMIT DROP AS SELECT id FROM items WHERE id = k;
    RETURN (SELECT count(*) FROM picked);
END$$;

SELECT format('CREATE SCHEMA s%s', s) FROM generate_series(1, :tenants) s \gexec
SELECT format('CREATE TABLE s%s.t%s (id int PRIMARY KEY, name varchar(50), at timestamptz DEFAULT now())', s, t)
FROM generate_series(1, :tenants) s, generate_series(1, 10) t \gexec
SELECT format('CREATE FUNCTION s%s.f%s(k int) RETURNS text LANGUAGE plpgsql AS $$
DECLARE r text;
BEGIN
    SELECT name INTO r FROM s%1$s.t%2$s WHERE id = k;
    IF NOT FOUND THEN RETURN NULL; END IF;
    RETURN upper(r);
END$$', s, f)
FROM generate_series(1, :tenants) s, generate_series(1, 5) f \gexec
ANALYZE items, pg_proc, pg_namespace;
