-- The :tables tables of a tenant that has a database of its own.
SELECT format('CREATE TABLE t%s (id int PRIMARY KEY, name varchar(50), n int DEFAULT 0)', t),
       format($$INSERT INTO t%s SELECT i, 'item ' || i FROM generate_series(1, 10) i$$, t)
FROM generate_series(0, :tables - 1) t \gexec
VACUUM ANALYZE;
