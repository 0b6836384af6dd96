\set k random(1, 10000)
UPDATE logged_items SET n = n + 1 WHERE id = :k;
