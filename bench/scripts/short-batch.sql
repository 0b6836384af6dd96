-- A transaction in one Query.
\set k random(1, 10000)
BEGIN \; UPDATE items SET n = n + 1 WHERE id = :k \; INSERT INTO audit (tab, id) VALUES ('items', :k) \; COMMIT;
