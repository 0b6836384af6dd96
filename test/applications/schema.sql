-- The tables of all applications. Only events is written. The owner bypasses row security; PostGraphile's roles do not.
SET ROLE application;

CREATE TABLE categories (id int PRIMARY KEY, name text);
INSERT INTO categories SELECT n, 'category ' || n FROM generate_series(0, 9) n;
CREATE TABLE products (id int PRIMARY KEY, name text, category_id int REFERENCES categories);
INSERT INTO products SELECT n, 'product ' || n, n % 10 FROM generate_series(0, 4999) n;

CREATE FUNCTION current_tenant() RETURNS int STABLE LANGUAGE sql AS
    $$SELECT nullif(current_setting('jwt.claims.tenant', true), '')::int$$;

CREATE TABLE documents (id serial PRIMARY KEY, tenant int, language text, title text);
INSERT INTO documents (tenant, language, title)
    SELECT n, language, language || ' ' || n FROM generate_series(0, 3) n, unnest('{en,ja}'::text[]) language ORDER BY n;
ALTER TABLE documents ENABLE ROW LEVEL SECURITY;
CREATE POLICY visible ON documents USING (tenant IN (0, current_tenant()) AND language = current_setting('app.language'));
GRANT SELECT ON documents TO anonymous, member;

CREATE TABLE events (id int PRIMARY KEY, tenant int NOT NULL DEFAULT current_tenant());
ALTER TABLE events ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON events USING (tenant = current_tenant());
GRANT SELECT, INSERT ON events TO member;

ANALYZE categories, products, documents;
