\set k random(1, 10000)
DO $$BEGIN UPDATE items SET n = n + 1 WHERE id = :k; END$$;
