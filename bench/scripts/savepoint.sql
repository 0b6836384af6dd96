-- A nested atomic block of Django, whose savepoint has a new name each time.
\set k random(1, 10000)
\set n random(1, 1000000000)
BEGIN;
SAVEPOINT "s140_x:n";
UPDATE items SET n = n + 1 WHERE id = :k;
RELEASE SAVEPOINT "s140_x:n";
COMMIT;
